package sched

import (
	"iter"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// OfferSets returns the offer sets that include an operation, with bit i for OfferID i.
func (s *Scheduler) OfferSets(op cell.Operation) uint64 {
	if known := s.offers.operations[op]; known != nil {
		return known.sets
	}
	return 0
}

// Overlaps returns the offer sets that share an operation with an open one.
func (s *Scheduler) Overlaps(id OfferID) (sets uint64) {
	for _, op := range s.offers.sets[id].operations {
		sets |= op.sets
	}
	return sets
}

// WaitingSets returns the OfferSets of the operation that has waited longest in a lane, or false if
// none of its jobs could start.
func (s *Scheduler) WaitingSets(id cell.Lane) (sets uint64, waits bool) {
	var oldest cell.Instant
	for _, q := range s.someQueues(id) {
		if group := q.awake.First(); group != nil && !q.paused &&
			(!waits || group.head().since() < oldest) {
			sets, waits, oldest = q.operation.sets, true, group.head().since()
		}
	}
	return sets, waits
}

// Unserved describes a lane's waiting jobs of one operation.
type Unserved struct {
	Operation cell.Operation
	Jobs      int64
	Waited    time.Duration // by the next job
}

// Unserved yields the lane's queues that none of the given offer sets can run. It skips paused
// queues, and changes nothing.
func (s *Scheduler) Unserved(now cell.Instant, id cell.Lane, sets uint64) iter.Seq[Unserved] {
	return func(yield func(Unserved) bool) {
		for _, q := range s.someQueues(id) {
			if q.paused || q.operation.sets&s.offers.of(q.lane.shuffleShard())&sets != 0 {
				continue
			}
			u := Unserved{Operation: q.operation.name, Jobs: int64(q.size)}
			if group := q.awake.First(); group != nil {
				u.Waited = now.Sub(group.head().since())
			}
			if !yield(u) {
				return
			}
		}
	}
}

// BudgetBacklog returns a budget's units in use and the jobs that wait for it. Unlike BudgetUse, it
// changes nothing.
func (s *Scheduler) BudgetBacklog(id cell.BudgetID) (used, jobs int64) {
	b := s.budgets.find(id)
	if b == nil {
		return 0, 0
	}
	if b.exhausted || b.tight(s.now) || !b.shared() {
		jobs = b.jobs
	}
	return b.meter.Used(), jobs
}
