package sched

import "slices"

// checkBudgets verifies that the taken units match the leases, and that every queue outside the
// slot order is reachable from its budget.
func (chk checker) checkBudgets(f *violations) {
	for _, b := range slices.Concat(chk.budgets.all, chk.waitlists.retired) {
		if b.Limit.Per == 0 && slices.Contains(chk.budgets.all, b) &&
			chk.budgets.unitsTaken(b) != b.meter.Used() {
			f.add("leases hold %d of budget %s, and %d are counted",
				chk.budgets.unitsTaken(b), b.ID, b.meter.Used())
		}

		chk.checkUsers(f, b)
		var jobs int64
		var standing [2][OffersMax]int32
		queues, members := 0, map[*member]bool{}
		for _, c := range slices.Concat(b.claims[:]...) {
			chk.checkClaim(f, b, c)
			jobs += int64(c.queue.size)
			if c.state != inWaitlist {
				continue
			}
			queues, members[c.member] = queues+1, true
			for sets := c.sets; sets != 0; sets &= sets - 1 {
				standing[c.class()][first(sets)]++
			}
		}

		list := &b.waitlist
		if jobs != b.jobs || queues != list.queues || int64(len(members)) != list.tenants ||
			standing != list.runnable {
			f.add("budget %s has %d jobs and %d queues of %d tenants in line; %d, %d and %d are counted",
				b.ID, jobs, queues, len(members), b.jobs, list.queues, list.tenants)
		}
		if c := b.gatherer; c != nil && c.state != gathering {
			f.add("budget %s keeps units for a job that does not gather", b.ID)
		}
		if list.tree != nil {
			f.err(list.tree.Check())
		}
	}
}

func (chk checker) checkUsers(f *violations, b *localBudget) {
	var taken, kept int64
	for _, u := range b.users { // order-free: sums
		taken, kept = taken+u.taken, kept+max(0, u.local-u.used())
	}
	if b.keeps() && (taken != chk.budgets.unitsTaken(b) || kept != b.meter.Kept()) {
		f.add("the tenants of budget %s hold %d and have %d kept; %d and %d are counted",
			b.ID, taken, kept, chk.budgets.unitsTaken(b), b.meter.Kept())
	}
}

func (chk checker) checkClaim(f *violations, b *localBudget, c *claim) {
	q := c.queue
	switch {
	case q.claim != c || c.budget != b || b.claims[c.attributed][c.at] != c:
		f.add("budget %s has lost a queue", b.ID)
	case c.state == inSlotOrder:
	case q.top == nil || q.lane.suspended() || c.sets&^chk.offersOf(q) != 0:
		f.add("a queue that cannot run waits for budget %s", b.ID)
	case c.state == gathering && b.gatherer != c:
		f.add("a queue gathers, and budget %s keeps nothing for it", b.ID)
	case c.state == inWaitlist &&
		(!slices.Contains(c.member.claims, c) || !c.member.node.Active(allMembers)):
		f.add("a queue in the line of budget %s has no turn", b.ID)
	}
}
