package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// This file tells large tenants from the others, whose slots and load make up the floor.

// updateLarge decides whether a tenant is large. Its lanes must be up to date.
func (s *Scheduler) updateLarge(t *tenant) {
	var slots int64
	large, backlogged := false, false
	for _, l := range t.lanes {
		if l != nil {
			slots = max(slots, s.slotsOf(l))
			large = large || l.floods()

			// Two leases of instant jobs often share a slot, because one is prefetched.
			backlogged = backlogged || l.backlogged() && !s.instant(t, l.queues[0].operation)
		}
	}

	if h := t.holder; h != nil {
		if slots > 0 {
			h.slots = slots
		}
		large = large || headroom.IsLarge(t.slotsHeld(), h.slots) ||
			backlogged && headroom.IsLargeBacklog(t.slotsHeld(), h.slots)
	}
	if large == t.large {
		return
	}

	t.large = large
	s.headroom.stale = true
	if !large {
		t.loads.move(s.now, s.headroomSettings(), 1)
		return
	}
	t.loads.move(s.now, s.headroomSettings(), -1)
	s.markLarge(t.holder)
}

// markLarge stops a tenant's leases from counting toward the floor. h may be nil.
func (s *Scheduler) markLarge(h *holder) {
	if h == nil {
		return
	}

	for _, le := range h.small {
		s.countInPool(le, -1)
		le.large = true
		s.countInPool(le, 1)
		s.dismissLarge(le)
	}
	clear(h.small)
	h.small = h.small[:0]
}

// aboveFloor returns how many more slots of the offer sets' workers large tenants may take before
// they reach the floor, and its core. The numbers are negative while they hold such slots.
func (s *Scheduler) aboveFloor(sets uint64) (floor, core int64) {
	floor, core = headroom.Unlimited, headroom.Unlimited
	for _, d := range s.headroom.demands {
		if (d.who.both|d.who.one)&sets != 0 {
			above := d.Limits.AboveFloor(s.useOfWorkers(d.who))
			floor = min(floor, above)
			core = min(core, above+d.Margin)
		}
	}
	return floor, core
}

// keptFor returns the most unreserved slots that any of a lane's workers hold back.
func (s *Scheduler) keptFor(l *lane) (kept int64) {
	for _, d := range s.headroom.demands {
		if (d.who.both|d.who.one)&l.active != 0 {
			kept = max(kept, d.Held.Short+d.Held.Quiet)
		}
	}
	return kept
}

// addLoad records a tenant's finished job in a sum. The sum leaves out the tenant's part while it is
// large, or the tenant would be held back for its own sake.
func (s *Scheduler) addLoad(sum *headroom.Load, t *tenant, slots int64, ran time.Duration) {
	settings := s.headroomSettings()
	t.loads.of(sum).Finish(s.now, settings, slots, ran)
	if !t.large {
		sum.Finish(s.now, settings, slots, ran)
	}
}

// loadBeside returns a sum without a tenant's part.
func (s *Scheduler) loadBeside(sum *headroom.Load, t *tenant) headroom.Load {
	load := *sum
	for part := t.loads.first; part != nil && !t.large; part = part.next {
		if part.sum == sum {
			load.Add(s.now, s.headroomSettings(), part.own, -1)
		}
	}
	return load
}
