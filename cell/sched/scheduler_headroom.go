package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// Headroom returns one entry for each set of workers that holds slots, as of the last
// decision. It changes nothing.
func (s *Scheduler) Headroom() []Headroom {
	var all []Headroom
	for _, d := range s.headroom.demands {
		if d.Held.Total() > 0 {
			all = append(all, s.headroom.describeHeadroom(d))
		}
	}
	return all
}

// SlotsBySet holds a number of slots for each offer set.
type SlotsBySet [OffersMax]int64

// In returns the sum for a bitmap of offer sets.
func (by *SlotsBySet) In(sets uint64) (slots int64) {
	for ; sets != 0; sets &= sets - 1 {
		slots += by[first(sets)]
	}
	return slots
}

// HeldBySet returns the held slots of each offer set, as of the last decision. It changes nothing.
//
// Offer sets that share an operation hold slots together, so those are divided by the sets' free
// slots. A set that serves several demands holds what the strictest needs.
func (s *Scheduler) HeldBySet() (held SlotsBySet) {
	for _, d := range s.headroom.demands {
		var free SlotsBySet
		var allFree int64
		s.headroom.eachWorkerPool(d.workers, func(set drr.SetID, pool *workerPool) {
			slots := max(0, pool.slots-pool.occupied.busy-pool.away.Busy)
			free[set] += slots
			allFree += slots
		})

		left := min(d.Held.Total(), allFree)
		for set := 0; left > 0; set++ {
			part := left * free[set] / allFree
			held[set] = max(held[set], part)
			left, allFree = left-part, allFree-free[set]
		}
	}
	return held
}

// ShortMax returns the longest run time of a short job, or 0 if no slots are held.
func (s *Scheduler) ShortMax() time.Duration { return s.shortMax() }

// ReservedIdle returns the slots that recently active tenants have reserved and not taken.
func (s *Scheduler) ReservedIdle() int64 {
	reservations := &s.headroom.reservations
	before := reservations.slots()
	s.headroom.expireReservations()
	if reservations.slots() != before {
		s.headroom.invalidate()
	}
	return reservations.slots()
}

// JoinFleet tells the scheduler that its workers are part of a fleet that has the given slots and
// serves several cells. The limits on headroom are then fractions of the fleet, because the cell
// was given its slots in order to hold them. arriving is the load of short jobs, in slots, that a
// migration is about to bring.
func (s *Scheduler) JoinFleet(now cell.Instant, slots int64, arriving float64) {
	if !s.headroomEnabled() {
		return
	}
	s.Advance(now)
	f := &s.headroom.fleet
	f.slots = slots
	if arriving > 0 {
		f.arriving, f.announced = arriving, s.now
	} else if float64(s.now.Sub(f.announced)) > arrivalWindows*s.headroom.arrivalWindow() {
		f.arriving = 0
	}
	s.headroom.invalidate()
}

// InheritHeadroom infers the previous leader's headroom. Call it once at the end of a rebuild.
func (s *Scheduler) InheritHeadroom() {
	if !s.headroomEnabled() {
		return
	}
	s.headroom.inheritLoad()
	if s.tree.Len() < 2 {
		return
	}

	until := s.now.Add(s.cfg.KeepFor)
	for _, le := range s.leases.all {
		// No worker has polled yet, so a flood cannot be told by the number of slots.
		if s.queuedLike(le.job) <= headroom.QuietJobs {
			continue
		}
		if !le.private {
			s.headroom.inherited.add(1, until)
		}
		for i := range le.budgetHolds {
			s.budgets.inheritUnits(&le.budgetHolds[i], until)
		}
	}
	s.headroom.invalidate()
}
