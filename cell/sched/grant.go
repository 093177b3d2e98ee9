package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sched/tree"
)

// grant charges a picked job and leases it to the worker.
func (s *Scheduler) grant(j *job, ask Ask, pick tree.Pick[*tenant], turns drr.SetID) Grant {
	j = s.throttles.probeFor(j)
	cost := s.expected(j)
	// Charge while the lane is still in the rotation, so that it does not leave with a deficit that
	// it has already spent.
	turn := s.expectedTurn(j, cost)
	s.turns.ChargeTurn(pick, turns, cost, turn)

	l := j.group.queue.lane
	rank, ofFlood, reserved := l.rankOfRest(), l.floods() || l.overflow, l.access.Reserved
	passed := l.access.LetsPass && l.access.Passes(s.describeQueue(j.group.queue))
	if passed {
		rank, ofFlood = headroom.Burst, false
	}

	if j.group.queue.rank == rankLimited {
		rank = headroom.Bulk
	}

	s.noteTurn(j, drr.SetID(ask.Offer))
	le := s.start(j)
	le.laneRank, le.ofFlood, le.reserved, le.passed = rank, ofFlood, reserved, passed
	le.large = ofFlood || reserved
	le.turn = turn

	le.tier, le.offer, le.offered, le.charged = pick.Tier, ask.Offer, true, cost
	// A kept slot is not borrowed. If it were revoked, the job would get it back at once, in an
	// endless loop.
	le.spared, le.worker = ask.keptSlot, ask.Worker
	s.beginMeasuring(le)

	pool := s.workerPoolOf(ask.Offer, ask.Classes)
	s.assignLease(le, pool)
	if pool != nil {
		pool.latest = le.class()
		if ofFlood && le.demand != nil {
			pool.floodReach = le.demand.slots
		}
		s.noteHeldSlotUse(pool, le)
		s.noteSlowFlood(pool, le)
	}

	s.countLease(le)
	s.watchLease(le, ask.Prefetch)
	limit := s.beginLimit(le, ask)
	s.blockFullKeys(&le.keys)
	return Grant{
		Item: j.item(), Cost: cost, Offer: ask.Offer, Tier: pick.Tier, Wait: &s.stats.granted,
		Units: le.taken(), TenantSlotsMax: limit,
	}
}

// expected returns a job's charge at dispatch.
func (s *Scheduler) expected(j *job) cell.Cost {
	seed := j.extra().cost
	if seed < 1 {
		seed = s.cfg.CostDefault
	}
	return min(j.owner.estimate(j.operation.name).Of(seed), cell.CostMax)
}

// start turns a waiting job into a lease, which the caller fills in and passes to countLease.
func (s *Scheduler) start(j *job) *lease {
	s.stats.endWait(j)
	j.group.queue.pace.start(s.now)

	ks := j.group.keys
	for _, k := range ks.all() {
		k.refs++
	}
	le := s.lease(j, ks)
	le.granted = s.now
	if s.budgets.on() {
		s.budgets.spend(le)
	}

	gated := s.gates.passGates(j)
	s.waiting--
	s.unqueue(j)
	if gated {
		s.gates.updateGates(j.owner)
	}
	if c := j.owner.caps; c != nil && s.fifoTenant == nil {
		c.starts.add(s.now, c.rate)
	}
	return le
}
