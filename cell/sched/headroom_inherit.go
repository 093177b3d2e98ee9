package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// A new leader does not know the needs that its predecessor had learned, but the leases show their
// effect: the floods had taken every slot except the headroom. It keeps the floods at that size until
// it has had time to learn for itself.

// inheritance is what a new leader found in a cell's slots or in a budget.
type inheritance struct {
	flooded int64 // the slots that floods held
	until   cell.Instant
}

// InheritHeadroom infers the previous leader's headroom. Call it once at the end of a rebuild.
func (s *Scheduler) InheritHeadroom() {
	if !s.headroomEnabled() || s.tree.Len() < 2 {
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
			s.inheritUnits(&le.budgetHolds[i], until)
		}
	}
	s.headroom.stale = true
}

func (x *inheritance) add(slots int64, until cell.Instant) {
	x.flooded += slots
	x.until = until
}

// spared returns how many of the slots the floods had left to others, and when that lapses.
func (x *inheritance) spared(now cell.Instant, slots int64) (int64, cell.Instant) {
	if x.until <= now || slots <= x.flooded {
		return 0, 0
	}
	return slots - x.flooded, x.until
}

// forInheritance returns the inherited headroom of workers that have the given slots, without the
// part that is held for reservations.
func (s *Scheduler) forInheritance(slots int64) int64 {
	k := &s.headroom
	spared, until := k.inherited.spared(s.now, s.bulkheads.slots-k.reservations.slots())
	k.falls = sooner(k.falls, until)

	// The limit is not scaled to the fleet, or every slot that the fleet adds would be held too.
	return min(spared, slots*s.cfg.KeptMaxPercent/100)
}
