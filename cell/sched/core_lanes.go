package sched

import "github.com/fairlead/fairlead/cell"

// findLane returns a tenant's own lane, or nil if it is empty.
func (co *core) findLane(id cell.Lane) *lane {
	if t := co.tenantOf(id.Tenant); t != nil {
		return t.lanes[id.Class.Index()]
	}
	return nil
}

// lanesOf returns a tenant's regular lanes and then its overflow lanes. Empty lanes are nil.
func (co *core) lanesOf(t *tenant) [4]*lane {
	return [...]*lane{t.lanes[0], t.lanes[1], co.overflow.of(t, 0), co.overflow.of(t, 1)}
}

// eachQueue calls do for each of a tenant's queues, including those of its overflow lanes.
func (co *core) eachQueue(t *tenant, do func(*queue)) {
	for _, l := range co.lanesOf(t) {
		if l == nil {
			continue
		}
		for _, q := range l.queues {
			do(q)
		}
	}
}

// queuedLike returns the number of waiting jobs with the lane and the operation of j.
func (co *core) queuedLike(j *job) int64 {
	l := j.owner.lanes[j.class.Index()]
	if l == nil {
		return 0
	}
	return l.waitingFor(co.offers.latest(j.operation))
}

// sidelinedSets returns the offer sets that may find a sidelined job of a class.
func (co *core) sidelinedSets(class int) uint64 {
	if len(co.overflow.order.lanes[class]) == 0 {
		return 0
	}
	return co.offers.live
}

func (co *core) retryOverflow(at cell.Instant) { co.overflow.retry = sooner(co.overflowWake(), at) }

// overflowWake returns when to search the overflow lanes again, or 0 for never.
func (co *core) overflowWake() cell.Instant {
	if co.overflow.retry <= co.now {
		return 0
	}
	return co.overflow.retry
}
