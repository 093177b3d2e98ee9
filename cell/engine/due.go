package engine

import (
	"cmp"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// dueQueue holds a lane's objects of one kind that have a due time. State.agenda.objects holds the
// queues of open lanes, so opening or closing a lane moves all of its objects at once.
type dueQueue struct {
	objects cell.Heap[*Object, objectsByDue]
	index   int32
}

type objectsByDue struct{}

func (objectsByDue) Index(o *Object) *int32 { return &o.due }

func (objectsByDue) Before(a, b *Object) bool {
	return cmp.Or(cmp.Compare(a.Due, b.Due), cmp.Compare(a.seq, b.seq)) < 0
}

type queuesByDue struct{}

func (queuesByDue) Index(q *dueQueue) *int32 { return &q.index }

func (queuesByDue) Before(p, q *dueQueue) bool {
	return objectsByDue{}.Before(p.objects[0], q.objects[0])
}

// DuePlanSchedule takes the place of ObjectSchedule when asking which schedules of plans are due.
// They have their own queues, so that a tenant's own schedule is found without visiting every
// tenant of a plan. No object has this kind.
const DuePlanSchedule ObjectKind = 0

// dueKind returns the queue that the object is in while it has a due time.
func (o *Object) dueKind() ObjectKind {
	if o.Kind == ObjectSchedule && strings.HasPrefix(o.ID, cell.PlanSchedulePrefix) {
		return DuePlanSchedule
	}
	return o.Kind
}

func (s *State) placeDue(o *Object, in bool) {
	kind := o.dueKind()
	q := &o.Lane.objects.due[kind]
	q.objects.Place(o, in)
	s.agenda.objects[kind].Place(q, o.Lane.isOnAgenda(kind) && len(q.objects) > 0)
}

// placeDueQueues adds a lane's queues to State.agenda.objects, or removes them.
func (s *State) placeDueQueues(l *Lane, in bool) {
	if l.objects == nil {
		return
	}
	for kind := range l.objects.due {
		q := &l.objects.due[kind]
		s.agenda.objects[kind].Place(q, in && l.isOnAgenda(ObjectKind(kind)) && len(q.objects) > 0)
	}
}

// NextDue returns when the first object of a kind is due in an open lane, and 0 for never.
func (s *State) NextDue(kind ObjectKind) cell.Instant {
	if len(s.agenda.objects[kind]) == 0 {
		return 0
	}
	return s.agenda.objects[kind][0].objects[0].Due
}

// DueLanes calls yield for every open lane that has an object of a kind due by until, roughly in
// the order of their times, until it returns false. Unless it was stopped, it returns when the
// first object of any other lane is due, and 0 for never.
func (s *State) DueLanes(kind ObjectKind, until cell.Instant, yield func(*Lane) bool) cell.Instant {
	queues := s.agenda.objects[kind]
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
