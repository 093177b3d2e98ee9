package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sched/tree"
)

// leaseCharge says what a lease has cost so far, and which accounts pay for it.
type leaseCharge struct {
	charged cell.Cost
	turn    cell.Cost // taken from its tenant's turn; see lease_turncost.go
	tier    tree.Tier
	offer   OfferID // valid only if offered is set
	offered bool
}

// leaseOrigin says how a lease's lane stood when it was granted, which decides whether the lease
// counts as demand for held slots.
type leaseOrigin struct {
	laneRank headroom.Rank
	ofFlood  bool // the lane was a large flood or an overflow queue
	reserved bool // the lane was below its reservation
	passed   bool // the job passed the lane's backlog
	large    bool // it does not count toward the floor; also set when its tenant becomes large
}

// grant charges a picked job and leases it to the worker.
func (ls *leasing) grant(j *job, ask Ask, pick tree.Pick[*tenant], turns drr.SetID) Grant {
	j = ls.gates.probeFor(j)

	// These steps need the job in its queue, and its lane in the rotation.
	charge := ls.chargeTurn(j, ask.Offer, pick, turns)
	origin := ls.originOf(j.group.queue)
	ls.order.noteTurn(j, drr.SetID(ask.Offer))

	le := ls.start(j)
	le.leaseCharge, le.leaseOrigin = charge, origin
	ls.beginMeasuring(le)
	ls.placeOnWorker(le, ask)
	ls.countLease(le)

	// The new lease may bring its operation, its tenant or its concurrency keys to a limit.
	ls.watchLease(le, ask.Prefetch)
	limit := ls.beginLimit(le, ask)
	ls.queues.blockFullKeys(&le.keys)

	return Grant{
		Item: j.item(), Cost: charge.charged, Offer: ask.Offer, Tier: pick.Tier,
		Wait: &ls.stats.granted, Units: le.taken(), TenantSlotsMax: limit,
	}
}

// chargeTurn charges a job's expected cost. Its lane must still be in the rotation, or it would
// leave with a deficit that it has already spent.
func (ls *leasing) chargeTurn(
	j *job, offer OfferID, pick tree.Pick[*tenant], turns drr.SetID,
) leaseCharge {
	cost := ls.expected(j)
	turn := ls.expectedTurn(j, cost)
	ls.turns.ChargeTurn(pick, turns, cost, turn)
	return leaseCharge{charged: cost, turn: turn, tier: pick.Tier, offer: offer, offered: true}
}

// expected returns a job's charge at dispatch.
func (ls *leasing) expected(j *job) cell.Cost {
	seed := j.extra().cost
	if seed < 1 {
		seed = ls.cfg.CostDefault
	}
	return min(j.owner.estimate(j.operation.name).Of(seed), cell.CostMax)
}

// originOf returns the origin of a queue's next lease.
func (ls *leasing) originOf(q *queue) leaseOrigin {
	l := q.lane
	o := leaseOrigin{
		laneRank: l.rankOfRest(), ofFlood: l.floods() || l.overflow, reserved: l.access.Reserved,
		passed: l.access.LetsPass && l.access.Passes(ls.ranks.describeQueue(q)),
	}

	if o.passed {
		o.laneRank, o.ofFlood = headroom.Burst, false
	}
	if q.rank == rankLimited {
		o.laneRank = headroom.Bulk
	}
	o.large = o.ofFlood || o.reserved
	return o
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

// placeOnWorker counts a new lease against the asking worker and its pool.
func (ls *leasing) placeOnWorker(le *lease, ask Ask) {
	// A kept slot is not borrowed. If it were revoked, the job would get it back at once, in an
	// endless loop.
	le.spared, le.worker = ask.keptSlot, ask.Worker

	pool := ls.workerPoolOf(ask.Offer, ask.Classes)
	ls.assignLease(le, pool)
	if pool == nil {
		return
	}

	pool.latest = le.class()
	if le.ofFlood && le.demand != nil {
		pool.floodReach = le.demand.slots
	}
	ls.noteHeldSlotUse(pool, le)
	ls.noteSlowFlood(pool, le)
}
