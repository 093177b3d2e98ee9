package sched

import (
	"maps"
	"slices"

	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// queuesSized is the number of a lane's queues that are checked for workers. Further ones count as
// having some, so that dispatch takes constant time.
const queuesSized = 16

// noteArrival updates a lane after a job has joined one of its queues.
func (s *Scheduler) noteArrival(q *queue) {
	l := q.lane
	if l.overflow || !s.headroomEnabled() {
		return
	}
	if l.deep && s.eligibleJobs(l) == 1 && !q.paused && q.sets&s.offers.live != 0 {
		s.endBacklog(l) // its workers have left, which updates no lane
	}
	s.renewReservation(l.owner.node)
	s.classifyTenant(l.owner)
}

// eligibleJobs returns the number of a lane's waiting jobs that compete for slots: those that are not
// paused and that some worker can run. While the cell has no worker, any job may find one.
func (s *Scheduler) eligibleJobs(l *lane) int64 {
	jobs := int64(l.ready) - int64(l.paused)
	if s.offers.live == 0 {
		return jobs
	}

	for _, q := range l.queues[:min(len(l.queues), queuesSized)] {
		if !q.paused && q.sets&s.offers.live == 0 {
			jobs -= int64(q.size)
		}
	}
	return jobs
}

// updateSize begins, extends or ends a lane's backlog.
func (s *Scheduler) updateSize(l *lane) {
	waiting := s.eligibleJobs(l)
	jobs := waiting + l.held()
	if waiting == 0 || !l.deep && jobs <= headroom.QuietJobs {
		s.endBacklog(l)
		return
	}

	if !l.backlogged {
		l.backlogged = true
		s.headroom.backlogs++
	}
	l.peak = max(l.peak, jobs)
	l.deep = l.deep || waiting > headroom.QuietJobs
}

// endBacklog marks a lane as no longer backlogged.
func (s *Scheduler) endBacklog(l *lane) {
	if k := &s.headroom; l.backlogged {
		k.backlogs--
		l.backlogged, l.deep, l.peak = false, false, 0
		s.updateFlood(l)
	}
}

// size returns the rank of the lane's next lease. It differs from the lane's rank
// for a backlog's first job, which may start like a quiet one.
func (l *lane) size() headroom.Rank {
	switch {
	case l.overflow || l.large:
		return headroom.Bulk
	case l.backlogged:
		return max(headroom.Burst, l.rank)
	}
	return headroom.Quiet
}

// sizeOfHeld is like lane.size for a lease that an earlier leader granted.
func sizeOfHeld(t *tenant, class int) headroom.Rank {
	if l := t.lanes[class]; t.taken()[class] < headroom.QuietJobs && (l == nil || !l.backlogged) {
		return headroom.Quiet
	}
	return headroom.Bulk
}

// classifyTenant reclassifies the queues of a tenant's lanes whose standing has changed, or that
// have crossed their reservations.
func (s *Scheduler) classifyTenant(t *tenant) {
	for _, l := range t.lanes {
		if l != nil && s.headroomEnabled() {
			s.updateSize(l)
			s.updateFlood(l)
		}
	}
	wasLarge := t.large
	if s.headroomEnabled() {
		s.updateLarge(t)
	}

	for _, l := range t.lanes {
		if l == nil {
			continue
		}
		rank, ahead := s.standingOf(l)
		if l.ahead != ahead {
			l.ahead = ahead
			for sets := l.active; sets != 0; sets &= sets - 1 {
				s.refresh(l, first(sets))
			}
		}

		below := s.unheld(t.node, l.class.Index()) > 0
		letsPass := s.letsPass(l)
		if l.rank != rank || l.belowReservation != below || l.letsPass != letsPass ||
			t.large != wasLarge {
			l.rank, l.belowReservation, l.letsPass = rank, below, letsPass
			for _, q := range l.queues {
				s.setRank(q, s.classifyQueue(q))
			}
		}
	}
}

// heldChanged must be called after the number of slots that a tenant holds has changed.
func (s *Scheduler) heldChanged(t *tenant) {
	if !s.headroomEnabled() {
		return
	}
	s.countInOrganization(t)
	s.classifyTenant(t)
	s.updateReservation(t.node)
}

// crowding says whose first jobs may use held slots. Any backlog gets its first slot at once,
// unless there are enough backlogs to fill the headroom that way.
type crowding uint8

const (
	uncrowded crowding = iota // there is at most one backlog for every two slots
	crowded                   // there are more, so they all wait for their turns
	// squeezed is like crowded, but large tenants hold half of the slots. The others may be
	// backlogged only because of that, and must not be kept out of the floor.
	squeezed
)

// admits reports whether a tenant's backlog gets its first slot at once.
func (c crowding) admits(t *tenant) bool { return c == uncrowded || c == squeezed && !t.large }

// updateCrowding recomputes the crowding, including other cells' use of the same workers.
func (s *Scheduler) updateCrowding() {
	k, slots, now := &s.headroom, max(1, s.bulkheads.slots), uncrowded
	if 2*(k.backlogs+s.backlogsAway()) > slots {
		var large int64
		for c := range s.livePools {
			large += c.occupied.large + c.away.Large
		}

		now = crowded
		if 2*large >= slots {
			now = squeezed
		}
	}
	if now == k.crowding {
		return
	}

	k.crowding = now
	s.reclassifyOperations()
}

// reclassifyOperations reclassifies the queues of every operation.
func (s *Scheduler) reclassifyOperations() {
	for _, name := range slices.Sorted(maps.Keys(s.offers.operations)) {
		s.reclassifyAll(s.offers.operations[name])
	}
	s.catchUp() // at once, because no poll would be woken for a job that a later call releases
}
