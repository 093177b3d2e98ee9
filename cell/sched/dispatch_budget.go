package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sched/tree"
)

// divertAll diverts jobs in both classes before either gets the slot. Otherwise the first class
// would take every unit as soon as it is freed. It returns false if the request must get no job.
func (dp *dispatcher) divertAll(ask Ask, highest headroom.Rank) bool {
	set, ready := drr.SetID(ask.Offer), false
	for i, class := range cell.Classes() {
		if !ask.Classes[i] || !dp.mayTake(i, set) {
			continue
		}

		ready = ready || dp.waitlists.ready[i]>>set&1 == 1
		for moved := true; moved; {
			pick, _, j := dp.turn(class, ask, highest)
			moved = j != nil
			if moved {
				_, moved = dp.divert(j, dp.slotTurn(j, pick, highest))
			}
		}
	}

	// A prefetched job would start later than its units were counted. So jobs with budgets are
	// never prefetched, and neither are other jobs while one with a budget needs a free slot.
	return !ask.Prefetch || !ready
}

// decision is the outcome of applying budgets to a slot turn.
type decision uint8

const (
	proceed  decision = iota // grant the picked job, if there is one
	askAgain                 // queues have moved
	granted                  // a waitlisted job got the slot
	rejected                 // the class gets nothing
)

// applyBudgets decides between the job that has the class's slot turn, which may be nil, and the
// waitlists.
func (dp *dispatcher) applyBudgets(
	class cell.Class, ask Ask, highest headroom.Rank, pick tree.Pick[*tenant], j *job,
) (Grant, decision) {
	stuck, free := false, true
	if j != nil {
		must, moved := dp.divert(j, dp.slotTurn(j, pick, highest))
		if moved {
			return Grant{}, askAgain
		}
		stuck, free = must, dp.budgets.takes(j).n == 0
	}

	if ask.Prefetch && !free {
		return Grant{}, rejected
	}

	precedes := j != nil && !stuck &&
		(pick.Tier.IsReservation() ||
			(free && j.owner.leases == 0 && dp.waitlists.streaks[ask.Offer] >= streakMax))
	if !ask.Prefetch && !precedes {
		moves := dp.waitlists.moves
		if g, ok := dp.nextFromWaitlist(class, ask, highest, j == nil); ok {
			return g, granted
		}
		if moves != dp.waitlists.moves {
			return Grant{}, askAgain
		}
	}

	if stuck {
		return Grant{}, rejected
	}
	return Grant{}, proceed
}

// divert moves the queue of a job that has its slot turn to a budget's waitlist, if the job must
// wait there. It reports whether the job must wait, and whether this call had a move left for it.
func (dp *dispatcher) divert(j *job, turn claim) (must, moved bool) {
	if dp.gates.sharedPause(j) {
		moved = dp.waitlists.move()
		if moved {
			dp.queues.updateTop(j.group.queue) // closes its gate
		}
		return true, moved
	}

	needs := dp.budgets.needs(j, dp.now)
	n := dp.budgets.obstacle(&needs, j)
	if n == nil || !dp.waitlists.move() {
		return n != nil, false
	}

	q := j.group.queue
	c := dp.waitlists.registerClaim(q, n.budget)
	c.sets, c.tier, c.exempt, c.asked = turn.sets, turn.tier, turn.exempt, turn.asked

	if wide := widest(&needs); wide != nil {
		dp.waitlists.setAside(q, wide, tooWide)
		return true, true
	}

	dp.waitlists.setAside(q, n.budget, inWaitlist)
	if dp.budgets.capacityAt(n.budget, nil, n.units) > dp.now {
		n.budget.noteExhausted(dp.now, n.units)
	}
	return true, true
}

// slotTurn returns a claim that records a pick from the slot order.
func (dp *dispatcher) slotTurn(j *job, pick tree.Pick[*tenant], highest headroom.Rank) claim {
	q := j.group.queue
	return claim{sets: dp.offersOf(q), tier: pick.Tier, exempt: q.rank > highest}
}

// nextFromWaitlist grants a job from one of the waitlists, in round-robin order. idle is set if the
// class has no other job for the slot.
func (dp *dispatcher) nextFromWaitlist(
	class cell.Class, ask Ask, highest headroom.Rank, idle bool,
) (Grant, bool) {
	other := 1 - class.Index()
	slot := slot{class: class.Index(), set: drr.SetID(ask.Offer), highest: highest}
	slot.either = idle && dp.openTo(other, ask)

	for i := range dp.budgets.all {
		at := (dp.waitlists.from + i) % len(dp.budgets.all)
		t, ok := dp.waitlists.serve(dp.budgets.all[at], slot)
		if ok && !t.job().late(dp.now) {
			dp.waitlists.from = at + 1
			return dp.grantFromWaitlist(t, ask, highest), true
		}

		if ok && dp.waitlists.move() {
			dp.queues.removeWaiting(t.job()) // its queue keeps its turn for the next job
			break
		}
	}
	return Grant{}, false
}

// grantFromWaitlist gives a slot to the job that a waitlist has picked.
func (dp *dispatcher) grantFromWaitlist(t waitlistTurn, ask Ask, highest headroom.Rank) Grant {
	j, q := t.job(), t.queue
	class, set := q.lane.class, drr.SetID(ask.Offer)
	pick := tree.Pick[*tenant]{Lane: dp.nodeOf(j), Tier: t.tier}
	dp.waitlists.finishTurn(t)
	dp.waitlists.streaks[set]++
	dp.lending.tiers[class.Index()][set] = pick.Tier
	dp.waitlists.turn = t
	g := dp.leasing.grant(j, ask, pick, set)
	g.Reclaim = dp.stats.reclaimed(class)
	return g
}

// bestPrivate replaces bestNamed in a cell with budgets. A tenant's own workers call the same
// providers, so their jobs join the same waitlists, but without a slot turn first.
func (dp *dispatcher) bestPrivate(l *lane, operations []cell.Operation) *job {
	offered := func(op *operation) bool { return op.among(operations) }
	if l.overflow {
		return dp.waitlists.bestSidelined(l, offered)
	}

	j, must := dp.bestNamed(l, operations), false
	for moved := true; moved && j != nil; {
		must, moved = dp.divert(j, claim{asked: dp.now})
		if moved {
			j = dp.bestNamed(l, operations)
		}
	}

	for q := range dp.namedQueues(l, operations) {
		if t, ok := dp.waitlists.privateTurn(q); ok {
			j = t.job()
			dp.waitlists.finishTurn(t)
			dp.waitlists.turn = t
			return j
		}
	}

	if must {
		return nil
	}
	return j
}
