package sched

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

// ResetSpending sets a tenant's usage of a budget that is not shared to zero, for all of its keys.
func (bs Budgets) ResetSpending(tenant cell.TenantID, id cell.BudgetID) {
	s := bs.s
	t, b := s.tenantOf(tenant), s.budgets.find(id)
	if t == nil || b == nil || b.shared() {
		return
	}

	// After a runaway job, the tenant's mean would make each job wait for the whole limit.
	t.estimates = slices.DeleteFunc(t.estimates, func(e estimate) bool {
		return b.settled && budget.IsMeanName(e.operation, b.resource)
	})
	s.budgets.markHoldsReset(id, t)
	if t.gates() == nil {
		return
	}

	for account, meter := range t.gates().accounts.All {
		if account.Budget != id {
			continue
		}
		s.gates.syncMeter(t, b, meter)
		for _, start := range meter.Starts() {
			b.meter.Correct(start.At, -start.Units)
		}
		meter.Forgive()
	}
	if u := b.users[tenant]; u != nil {
		b.resetUser(u)
	}

	t.gates().sweepAt = 0 // the emptied keys make way for new ones
	s.upkeep.beginCall()
	s.queues.reopenGates(t)
}

// Reset sets the usage of a shared rate to zero, and reports whether there is such a budget.
func (bs Budgets) Reset(id cell.BudgetID) bool {
	s := bs.s
	b := s.budgets.find(id)
	if b == nil || !b.shared() || b.Limit.Per == 0 {
		return false
	}

	b.meter.Advance(s.now)
	b.meter.Forgive()
	s.budgets.markHoldsReset(id, nil)
	for _, u := range b.users { // order-free: entries are independent
		b.resetUser(u)
	}
	return true
}

// markHoldsReset records that a reset has returned the units of running jobs: those of one tenant,
// or of all if t is nil.
func (bm *budgetMeters) markHoldsReset(id cell.BudgetID, t *tenant) {
	for _, le := range bm.leases.all {
		if t != nil && le.job.owner != t {
			continue
		}
		for i := range le.budgetHolds {
			if hold := &le.budgetHolds[i]; hold.budget.ID == id {
				hold.reset = true
			}
		}
	}
}

func (b *localBudget) resetUser(u *budgetUser) {
	u.window = budget.Window{}
	b.refresh(u)
}
