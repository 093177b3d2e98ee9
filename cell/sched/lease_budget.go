package sched

// spendUnits takes a starting job's units from all its budgets.
func (ls *leasing) spendUnits(le *lease) {
	j, from := le.job, ls.waitlists.turn
	ls.waitlists.turn, ls.waitlists.streak = waitlistTurn{}, 0
	takes, needs := ls.budgets.takes(j), ls.budgets.needs(j, ls.now)
	for _, n := range takes.all() {
		b, t := n.budget, budgetHold{need: n, beyond: needs.of(n.budget)}
		b.start(ls.now, j.owner.node.ID(), n.units)
		ls.stats.noteBudgetStart(j, n)
		ls.budgets.beginBudgetNeed(j, &t)
		if b == from.budget || b.tight(ls.now) && t.beyond > 0 {
			t.charged = b.cost(t.beyond, ls.budgets.runOf(j))
			t.member, t.tier = ls.waitlists.chargeWaitlist(b, j, from, t.charged)
		}
		if b.Limit.Per == 0 || b.settled && !ls.budgets.fixed {
			le.budgetHolds = append(le.budgetHolds, t)
		}
	}
}

// refundUnits releases the units of an ending lease, and settles its charges by its actual run
// time.
func (ls *leasing) refundUnits(le *lease) {
	for _, t := range le.budgetHolds {
		if t.budget.Limit.Per > 0 {
			continue
		}
		ls.budgets.endBudgetNeed(le, t)
		t.budget.hold(le.job.owner.node.ID(), t.units, -1)
		ls.stats.noteBudgetRelease(le, t.need)
		if t.member != nil {
			delta := t.budget.cost(t.beyond, ls.now.Sub(le.granted)) - t.charged
			t.budget.waitlist.tree.Settle(t.member.node, allMembers, t.tier, delta)
		}
	}
}

// correctUnits adds units to what a lease has taken from b, or returns them if the number is
// negative.
func (ls *leasing) correctUnits(le *lease, t *budgetHold, b *localBudget, units int64) {
	j := le.job
	id := j.owner.node.ID()
	b.meter.Correct(le.granted, units)
	ls.stats.noteBudgetCorrection(b, j.owner, units)
	if u := b.users[id]; u != nil && units < 0 {
		u.window.Return(ls.now, le.granted, b.Limit.Per, -units)
		b.refresh(u)
	} else if b.keeps() && units > 0 {
		b.addUsage(ls.now, id, units)
	}
	if !b.shared() {
		if m := ls.gates.openAccount(j, b); m != nil {
			m.Correct(le.granted, units)
			if m.DebtUntil() != 0 {
				ls.gates.noteStop(j.owner, accountOf(j, b), j.operation.name)
			}
			ls.queues.openKeys(&le.keys)
			ls.queues.updateGates(j.owner)
		}
		return
	}
	if b.meter.DebtUntil() != 0 {
		b.throttle.operation = j.operation.name // so that resuming the operation ends the debt
	}
	cost := b.cost(max(units, -units), 0)
	if units < 0 {
		cost = -min(cost, t.charged)
	}
	switch {
	case t.member != nil && t.budget == b:
		b.waitlist.tree.Settle(t.member.node, allMembers, t.tier, cost)
		t.charged += cost
	case units > 0 && (b.tight(ls.now) || ls.budgets.capacityAt(b, nil, 1) > ls.now):
		t.member, t.tier = ls.waitlists.chargeWaitlist(b, j, waitlistTurn{}, cost)
		t.budget, t.charged = b, cost
	}
}
