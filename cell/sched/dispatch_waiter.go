package sched

import (
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/tree"
)

// nextOfWaiters implements [Scheduler.NextOf]. It adds the worker's free slots to a pool of its
// peers for a moment, so that the usual review decides which of them are held.
func (dp *dispatcher) nextOfWaiters(waiters []Waiter, ask Ask, free int64) (Grant, *Waiter) {
	own := dp.workerPoolOf(ask.Offer, ask.Classes)
	if own == nil || len(waiters) == 0 {
		return Grant{}, nil
	}

	sets := waiters[0].queue.operation.sets & dp.offers.live &^ dp.offers.opening
	for pool := range dp.livePools {
		sameGroup := dp.offers.sets[pool.offer].group == dp.offers.sets[own.offer].group
		hasClasses := own.classes&^pool.classes == 0
		if sets>>pool.offer&1 == 0 || pool.slots == 0 || !sameGroup || !hasClasses {
			continue
		}

		pool.slots += free
		dp.headroom.invalidate()
		dp.upkeep.observe()
		defer func() { pool.slots -= free; dp.headroom.invalidate() }()

		asPeer := ask
		asPeer.Offer, asPeer.Barred = pool.offer, [2]bool{!ask.Classes[0], !ask.Classes[1]}
		asPeer.Classes = [2]bool{pool.takes(0), pool.takes(1)}
		for i, w := range waiters {
			if g, ok := dp.nextOfQueue(w.queue, asPeer, ask); ok {
				return g, &waiters[i]
			}
		}
		break
	}
	return Grant{}, nil
}

// nextOfQueue grants a queue's next job, unless anything but its tenant's turn stops it.
//
// The worker's own request decides which classes may have the slot. The peers' backlog in one class
// would otherwise keep that class from lending a slot that it cannot use.
func (dp *dispatcher) nextOfQueue(q *queue, ask, own Ask) (Grant, bool) {
	set, l := drr.SetID(ask.Offer), q.lane
	if q.top == nil || l.overflow || dp.offersOf(q)>>set&1 == 0 || ask.Barred[l.class.Index()] {
		return Grant{}, false
	}

	j := q.top.head()
	dp.confirmPick(j, ask, set)
	highest, _ := dp.highestRankForAsk(ask)
	highest, open := dp.highestOpenTo(l.class, own, highest)
	reserved := dp.rotations.hasReservedTurn(j, set)
	admitted := reserved || (q.rank <= highest && !dp.reachesBulkhead(j, ask))
	inOrder := dp.order.mayPass(j, func(other *queue) bool { return dp.order.competes(other, q) })
	if !open || !admitted || !inOrder || j.late(dp.now) || dp.turns.LimitedUntil(l.node()) > dp.now {
		return Grant{}, false
	}

	pick := tree.Pick[*tenant]{Lane: dp.nodeOf(j), Tier: tree.TierShared}
	if !q.aside() {
		if !dp.budgets.on() || dp.gates.mayStart(q) {
			return dp.leasing.grant(j, ask, pick, set), true
		}
		dp.divert(j, dp.slotTurn(j, pick, highest))
	}

	// Like a job on its tenant's own worker, it may pass those in a waitlist that lack a slot.
	if t, ok := dp.waitlists.privateTurn(q); ok {
		return dp.grantFromWaitlist(t, ask, highest), true
	}
	return Grant{}, false
}
