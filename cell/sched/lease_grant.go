package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sched/tree"
)

// grant charges a picked job and leases it to the worker.
func (ls *leasing) grant(j *job, ask Ask, pick tree.Pick[*tenant], turns drr.SetID) Grant {
	j = ls.gates.probeFor(j)
	cost := ls.expected(j)
	// Charge while the lane is still in the rotation, so that it does not leave with a deficit that
	// it has already spent.
	turn := ls.expectedTurn(j, cost)
	ls.turns.ChargeTurn(pick, turns, cost, turn)

	l := j.group.queue.lane
	rank, ofFlood, reserved := l.rankOfRest(), l.floods() || l.overflow, l.access.Reserved
	passed := l.access.LetsPass && l.access.Passes(ls.ranks.describeQueue(j.group.queue))
	if passed {
		rank, ofFlood = headroom.Burst, false
	}

	if j.group.queue.rank == rankLimited {
		rank = headroom.Bulk
	}

	ls.order.noteTurn(j, drr.SetID(ask.Offer))
	le := ls.start(j)
	le.laneRank, le.ofFlood, le.reserved, le.passed = rank, ofFlood, reserved, passed
	le.large = ofFlood || reserved
	le.turn = turn

	le.tier, le.offer, le.offered, le.charged = pick.Tier, ask.Offer, true, cost
	// A kept slot is not borrowed. If it were revoked, the job would get it back at once, in an
	// endless loop.
	le.spared, le.worker = ask.keptSlot, ask.Worker
	ls.beginMeasuring(le)

	pool := ls.workerPoolOf(ask.Offer, ask.Classes)
	ls.assignLease(le, pool)
	if pool != nil {
		pool.latest = le.class()
		if ofFlood && le.demand != nil {
			pool.floodReach = le.demand.slots
		}
		ls.noteHeldSlotUse(pool, le)
		ls.noteSlowFlood(pool, le)
	}

	ls.countLease(le)
	ls.watchLease(le, ask.Prefetch)
	limit := ls.beginLimit(le, ask)
	ls.queues.blockFullKeys(&le.keys)
	return Grant{
		Item: j.item(), Cost: cost, Offer: ask.Offer, Tier: pick.Tier, Wait: &ls.stats.granted,
		Units: le.taken(), TenantSlotsMax: limit,
	}
}

// expected returns a job's charge at dispatch.
func (ls *leasing) expected(j *job) cell.Cost {
	seed := j.extra().cost
	if seed < 1 {
		seed = ls.cfg.CostDefault
	}
	return min(j.owner.estimate(j.operation.name).Of(seed), cell.CostMax)
}

// start turns a waiting job into a lease, which the caller fills in and passes to countLease.
func (ls *leasing) start(j *job) *lease {
	ls.stats.endWait(j)
	j.group.queue.pace.start(ls.now)

	ks := j.group.keys
	for _, k := range ks.all() {
		k.refs++
	}
	le := ls.lease(j, ks)
	le.granted = ls.now
	if ls.budgets.on() {
		ls.spendUnits(le)
	}

	gated := ls.gates.passGates(j)
	ls.waiting--
	ls.queues.unqueue(j)
	if gated {
		ls.queues.updateGates(j.owner)
	}
	if c := j.owner.caps; c != nil && ls.fifoTenant == nil {
		c.starts.add(ls.now, c.rate)
	}
	return le
}
