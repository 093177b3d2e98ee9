package cause

import (
	"math"
	"slices"
)

// This file finds the circumstances in which a rise in a lane's demand is not its tenant's doing: a
// slow operation, failing or faulty workers, and the slots that the scheduler holds. They only decide
// the side of a wait, and are never reported as its cause.

// slowedMin is the part of the busy slots from which a slowdown holds up a whole pool.
const slowedMin = 0.25

// Changes holds what has changed among a pool's workers. Amounts are the slots that jobs hold now.
type Changes struct {
	// Failing is set if many attempts of several tenants fail, whose retries look like demand.
	Failing bool
	// WorkersHeld is held on the faulty workers, and on those that are only suspected.
	WorkersHeld float64
	// SmallHeld is held on the workers that are slow without being faulty.
	SmallHeld float64
}

// HoldsUp reports whether faulty or suspected workers take much of some slots.
func (c *Changes) HoldsUp(slots float64) bool {
	return c.WorkersHeld > 0 && c.WorkersHeld >= lostMax*slots
}

func (v *Verdict) workerHoldsUp() bool { return v.pool.Changes.HoldsUp(v.held) }

// mayRunOnSmallMachines reports whether chance explains a lane's longer runs, because the slots that
// it holds beyond its share could all be on slow machines.
func (v *Verdict) mayRunOnSmallMachines(l *Lane) bool {
	small := v.pool.Changes.SmallHeld
	return small > 0 && l.held() <= l.Share+small && v.grewWithOthers(l)
}

// Slowed reports whether the lanes with a slow operation hold much of the pool.
func (v *Verdict) Slowed() bool { return v.slowHeld > 0 && v.slowHeld >= slowedMin*v.held }

// withheld reports whether slots are idle because they are held, and all demand would fit with them.
func (v *Verdict) withheld(l *Lane) bool {
	p, slots := v.pool, l.Reach*v.pool.Slots
	if l.Was.Cause == TooFewWorkers { // both figures fluctuate
		return p.Held.Total() > 0 && v.all.demand <= slots+float64(p.Held.Total())
	}

	// Slots that have just come back from another cell exceed the average use without being idle.
	idle := p.Slots - max(v.used, v.held)
	return p.Held.Explains(idle) && v.all.demand <= slots && !l.Was.Cause.tenants()
}

// excuses reports whether a shared cause explains a lane's demand.
func (v *Verdict) excuses(l *Lane) bool {
	stuck := l.hangs() && l.Run > growthMax*l.Ran
	switch {
	case l.Bulkhead.holdsMost(l.Ready):
		return true
	case v.slowsWithOthers(l) && !stuck:
		return true // hung jobs last so long that unrelated ones overlap
	case (v.pool.Changes.Failing || v.workerHoldsUp()) && !l.Load.Surged(0):
		return true
	case v.mayRunOnSmallMachines(l):
		return true
	case len(l.Slow) > 0 || l.WasSlowed || l.Was.Cause.LimitsOperation():
		return !l.Load.Surged(v.pool.Installed) || v.grewWithOthers(l)
	case l.MayBeSlow && !l.Was.Cause.Own() && l.Load.known() && !l.Load.Surged(0):
		return true
	}

	// A moderate rise is excused only if it would clearly fit, because demand is an estimate.
	tripled := l.Load.known() && l.demand() >= steepRiseMin*l.Load.usualDemand()
	moderate := !tripled && v.all.demand <= v.pool.Slots-float64(v.pool.Held.Total())/2
	shrank := v.pool.Installed < math.Round(v.earlierSlots)
	return v.withheld(l) && !l.hangs() && (moderate || shrank || v.fitsWithoutReservations())
}

// fitsWithoutReservations reports whether idle reservations are all that the demand lacks. Unlike the
// other held slots, they are no response to a tenant's volume.
func (v *Verdict) fitsWithoutReservations() bool {
	held := v.pool.Held
	return held.Reserved > 0 && v.all.demand <= v.pool.Slots-float64(held.Total()-held.Reserved)
}

// grewWithOthers reports whether a lane's submissions have not risen far more than the others'. A
// burst that was blamed when it arrived is no growth.
func (v *Verdict) grewWithOthers(l *Lane) bool {
	rate, usual := float64(l.Load.rate), float64(l.Load.usualRate.value)
	if !l.Load.known() || v.usualArrivals <= usual || l.Was.Cause.Row().Party == Tenant {
		return false
	}

	others := (v.arrivals - rate) / (v.usualArrivals - usual)
	return rate <= steepRiseMin*max(growthMin, others)*usual
}

// slowdownFills reports whether a lane waits at a limit on running jobs because an operation is slow
// for most tenants.
func (v *Verdict) slowdownFills(l *Lane, limit Reason) bool {
	if len(l.Slow) == 0 || limit == StartRate || !v.excuses(l) {
		return false
	}
	return limit != Budget || slices.ContainsFunc(l.Slow, func(s *Slowdown) bool { return s.Budgeted })
}
