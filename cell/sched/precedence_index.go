package sched

import (
	"math"

	"github.com/fairlead/fairlead/cell"
)

// This file keeps the heaps that precedence.go searches: a queue's jobs by deadline, and a
// concurrency key's groups by their first jobs.

// deadlineOrder orders the jobs of a queue that have a deadline.
type deadlineOrder struct{}

func (deadlineOrder) Before(a, b *job) bool {
	return a.due() < b.due() || a.due() == b.due() && a.before(b)
}
func (deadlineOrder) Index(j *job) *int32 { return &j.extras.deadlineAt }

func (j *job) hasDeadline() bool { return j.extras != nil && j.extras.deadline != 0 }

// soonest returns the soonest deadline of the queue's jobs. Like job.due, it sorts last for none.
func (q *queue) soonest() cell.Instant {
	if q.deadlines.Len() == 0 {
		return math.MaxInt64
	}
	return q.deadlines.First().due()
}

// addDeadline indexes the deadline of a job that joins the queue, if it has one.
func (q *queue) addDeadline(j *job) {
	if j.hasDeadline() {
		q.deadlines.Push(j)
		q.lane.deadlines++
		q.reindexDeadline()
	}
}

// removeDeadline undoes addDeadline.
func (q *queue) removeDeadline(j *job) {
	if j.hasDeadline() {
		q.deadlines.Remove(j)
		q.lane.deadlines--
		q.reindexDeadline()
	}
}

// keyPlace is a key group's place among the groups of one of its keys.
type keyPlace struct {
	group *keyGroup
	at    int32
}

type keyPlaceOrder struct{}

func (keyPlaceOrder) Before(a, b *keyPlace) bool { return a.group.head().before(b.group.head()) }
func (keyPlaceOrder) Index(p *keyPlace) *int32   { return &p.at }

// placeInKeys updates the heaps of a group's keys after its first job has changed. Sidelined jobs
// are in no such heap, because they neither take turns nor delay their tenant's other jobs.
func (st *keyGroup) placeInKeys() {
	l, keys := st.queue.lane, st.keys.all()
	if len(keys) == 0 || l.overflow {
		return
	}

	joins, leaves := len(st.places) == 0, st.jobs.Len() == 0
	if joins {
		for range keys {
			st.places = append(st.places, keyPlace{group: st})
		}
	}

	for i, k := range keys {
		switch groups := &k.groups[l.class.Index()]; {
		case joins:
			groups.Push(&st.places[i])
		case leaves:
			groups.Remove(&st.places[i])
		default:
			groups.Fix(&st.places[i])
		}
	}
}

// checkPrecedence verifies the heaps of the lane's deadlines, and its groups' places in their keys.
func (l *lane) checkPrecedence(f *violations) {
	deadlines := 0
	for _, q := range l.queues {
		f.err(q.deadlines.Check("deadlines of a queue"))
		deadlines += q.deadlines.Len()
		for _, st := range q.groups() {
			st.checkPlaces(f)
		}
	}
	if deadlines != int(l.deadlines) {
		f.add("a lane has %d deadlines, and %d are counted", deadlines, l.deadlines)
	}
}

func (st *keyGroup) checkPlaces(f *violations) {
	q := st.queue
	for _, j := range st.jobs.All() {
		if !j.hasDeadline() {
			continue
		}
		if at := int(j.extras.deadlineAt); at >= q.deadlines.Len() || q.deadlines.At(at) != j {
			f.add("the deadline of %v is not indexed", j.ID)
		}
	}
	if q.lane.overflow {
		return
	}

	keys := st.keys.all()
	if len(keys) != len(st.places) {
		f.add("a key group has %d keys, and a place in %d", len(keys), len(st.places))
		return
	}
	for i, k := range keys {
		groups, at := &k.groups[q.lane.class.Index()], int(st.places[i].at)
		if at >= groups.Len() || groups.At(at) != &st.places[i] ||
			st.head().before(groups.At(max(0, at-1)/2).group.head()) {
			f.add("a key group is out of place among those of key %s", k.name)
		}
	}
}
