package sched

import (
	"maps"
	"math/bits"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// quietJobs is how many jobs, waiting or running, a lane may have without being backlogged. A lane
// that had more than this many waiting stays backlogged until its queue is empty, so that the last
// jobs of many floods do not take the headroom.
const quietJobs = 2

// noteArrival updates a lane whose ready count has just grown.
func (s *Scheduler) noteArrival(l *lane) {
	if l.overflow || !s.headroomEnabled() {
		return
	}
	t := l.owner
	if !l.backlogged && l.ready+int(t.taken()[l.class.Index()]) > quietJobs {
		l.backlogged = true
		s.headroom.backlogs++
	}
	l.deep = l.deep || l.ready > quietJobs
	s.renewReservation(t.node)
	s.updateQuiet(t)
}

// endBacklog marks a lane as no longer backlogged.
func (s *Scheduler) endBacklog(l *lane) {
	if k := &s.headroom; l.backlogged {
		k.backlogs--
		k.longWeight -= l.longWeight
		k.stale = k.stale || l.longWeight > 0
		l.backlogged, l.longWeight = false, 0
	}
}

// isQuiet reports whether a lane's next job may use the headroom for quiet tenants. A backlog that
// holds no slot may too, unless there are enough backlogs to fill the headroom.
func (s *Scheduler) isQuiet(l *lane) bool {
	class := l.class.Index()
	return !l.backlogged || l.owner.taken()[class] == 0 && s.headroom.crowding == 0 ||
		s.unheld(l.owner.node, class) > 0
}

// updateQuiet reclassifies the queues of a tenant's lanes that became or ceased to be quiet, or
// below their reservations.
func (s *Scheduler) updateQuiet(t *tenant) {
	for _, l := range t.lanes {
		if l == nil {
			continue
		}
		isQuiet, below := s.isQuiet(l), s.unheld(t.node, l.class.Index()) > 0
		if l.quiet != isQuiet || l.belowReservation != below {
			l.quiet, l.belowReservation = isQuiet, below
			for _, q := range l.queues {
				s.setLength(q, s.classifyLength(q))
			}
		}
	}
}

// heldChanged must be called after the number of slots that a tenant holds has changed.
func (s *Scheduler) heldChanged(t *tenant) {
	if !s.headroomEnabled() {
		return
	}
	for class, l := range t.lanes {
		if l != nil && !l.deep && l.ready+int(t.taken()[class]) <= quietJobs {
			s.endBacklog(l)
		}
	}
	s.updateQuiet(t)
	s.updateReservation(t.node)
}

// updateCrowding recomputes the backlogs per slot. The result is rounded down to a power of two,
// because a change reclassifies every queue.
func (s *Scheduler) updateCrowding() {
	k, slots, crowding := &s.headroom, max(1, s.bulkheads.slots), int64(0)
	if 2*k.backlogs > slots {
		crowding = 1 << (bits.Len64(uint64(max(1, k.backlogs/slots))) - 1) //nolint:gosec // positive
	}
	if crowding == k.crowding {
		return
	}
	k.crowding = crowding
	s.reclassifyOperations()
}

// reclassifyOperations reclassifies the queues of every operation.
func (s *Scheduler) reclassifyOperations() {
	for _, name := range slices.Sorted(maps.Keys(s.offers.operations)) {
		s.reclassifyAll(s.offers.operations[name])
	}
	s.catchUp() // at once, because no poll would be woken for a job that a later call releases
}

// flow tracks a tenant's jobs of an operation while any of them waits or runs. Its queues and
// leases point to it. Sidelined jobs belong to it only while they run.
type flow struct {
	operation cell.Operation
	jobs      int32 // waiting or leased
	held      int32
	overdue   int32 // leases that were expected to be short and are not
	// proven counts consecutive short completions, up to the number of jobs left.
	proven int32
	// burstProven is like proven, for completions of any length.
	burstProven int32
	// burstLeft is the number of jobs that it may still start as a burst; see headroom_turnover.go.
	burstLeft int16
	// leavesSlot is copied from the latest lease; see headroom_slow.go.
	leavesSlot bool
	// trusted holds the leases that count as short only because the flow is small.
	trusted []*lease
}

// flowOf returns a tenant's flow of an operation, creating it if needed.
func (s *Scheduler) flowOf(t *tenant, op *operation) *flow {
	for _, l := range t.lanes {
		if l == nil {
			continue
		}
		if q := l.queue(op); q != nil {
			return q.flow
		}
	}
	if t.holder != nil {
		for _, f := range t.holder.flows {
			if f.operation == op.name {
				return f
			}
		}
	}
	f := s.spareFlows.get()
	f.operation = op.name
	return f
}

// joinFlow counts a new job. If the flow becomes a backlog without a short completion, its leases
// are no longer expected to finish soon.
func (s *Scheduler) joinFlow(t *tenant, f *flow) {
	f.jobs++
	s.updateBurst(t, f)
	if f.jobs != quietJobs+1 {
		return
	}
	if f.proven == 0 {
		for _, le := range f.trusted {
			s.setLeaseLength(le, long)
		}
		clear(f.trusted)
		f.trusted = f.trusted[:0]
	}
	s.reclassify(t, f.operation)
}

// leaveFlow undoes joinFlow.
func (s *Scheduler) leaveFlow(t *tenant, f *flow) {
	f.jobs--
	f.proven = min(f.proven, f.jobs)
	if f.jobs > 0 {
		s.reclassify(t, f.operation)
		return
	}
	*f = flow{trusted: f.trusted}
	s.spareFlows.put(f)
}
