package engine

import (
	"cmp"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// dueQueue holds a lane's objects of one kind that have a due time. State.due holds the queues of
// open lanes, so opening or closing a lane moves all of its objects at once.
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
	s.due[kind].Place(q, o.Lane.isOpen() && len(q.objects) > 0)
}

// placeDueQueues adds a lane's queues to State.due, or removes them.
func (s *State) placeDueQueues(l *Lane, in bool) {
	if l.objects == nil {
		return
	}
	for kind := range l.objects.due {
		q := &l.objects.due[kind]
		s.due[kind].Place(q, in && len(q.objects) > 0)
	}
}

// NextDue returns when the first object of a kind is due in an open lane, and 0 for never.
func (s *State) NextDue(kind ObjectKind) cell.Instant {
	if len(s.due[kind]) == 0 {
		return 0
	}
	return s.due[kind][0].objects[0].Due
}

// DueObjects calls yield for the objects of a kind in open lanes that are due by until, until yield
// returns false. Every lane's earliest object comes before any lane's second, so a busy lane delays
// no other. Otherwise the order is only roughly by time.
func (s *State) DueObjects(kind ObjectKind, until cell.Instant, yield func(*Object) bool) {
	// Each lane's heap is walked from the root, skipping subtrees whose root is not due.
	type walk struct {
		objects []*Object
		next    []int
	}
	step := func(w *walk) bool {
		at := w.next[0]
		w.next = w.next[1:]
		for child := 2*at + 1; child <= 2*at+2 && child < len(w.objects); child++ {
			if w.objects[child].Due <= until {
				w.next = append(w.next, child)
			}
		}
		return yield(w.objects[at])
	}
	var walks []*walk
	lanes := s.due[kind]
	for next := []int{0}; len(next) > 0; next = next[1:] {
		at := next[0]
		if at >= len(lanes) || lanes[at].objects[0].Due > until {
			continue
		}
		w := &walk{objects: lanes[at].objects, next: []int{0}}
		if !step(w) {
			return
		}
		walks, next = append(walks, w), append(next, 2*at+1, 2*at+2)
	}
	for ; len(walks) > 0; walks = walks[1:] {
		if w := walks[0]; len(w.next) > 0 {
			if !step(w) {
				return
			}
			walks = append(walks, w)
		}
	}
}
