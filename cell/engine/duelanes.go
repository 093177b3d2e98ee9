package engine

import (
	"cmp"

	"github.com/fairlead/fairlead/cell"
)

// DueLanes calls yield for every open lane that has an object of a kind due by until, roughly in
// the order of their times, until it returns false. Unless it was stopped, it returns when the
// first object of any other lane is due, and 0 for never.
func (s *State) DueLanes(kind ObjectKind, until cell.Instant, yield func(*Lane) bool) cell.Instant {
	queues := s.due[kind]
	return walkDue(len(queues), until,
		func(i int) cell.Instant { return queues[i].objects[0].Due },
		func(i int) bool { return yield(queues[i].objects[0].Lane) })
}

// DueObjects calls yield for the lane's objects of a kind that are due by until, roughly in the
// order of their times, until it returns false.
func (l *Lane) DueObjects(kind ObjectKind, until cell.Instant, yield func(*Object) bool) {
	if l.objects == nil {
		return
	}
	objects := l.objects.due[kind].objects
	walkDue(len(objects), until,
		func(i int) cell.Instant { return objects[i].Due },
		func(i int) bool { return yield(objects[i]) })
}

// walkDue visits the due entries of a binary heap breadth first, until visit returns false. It
// returns the earliest time that it saw after until.
func walkDue(
	size int, until cell.Instant, due func(int) cell.Instant, visit func(int) bool,
) (next cell.Instant) {
	for queue := []int{0}; len(queue) > 0 && queue[0] < size; queue = queue[1:] {
		switch i := queue[0]; {
		case due(i) > until:
			next = min(cmp.Or(next, due(i)), due(i))
		case !visit(i):
			return next
		default:
			queue = append(queue, 2*i+1, 2*i+2)
		}
	}
	return next
}
