package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

// ResetSpending sets a tenant's usage of a budget that is not shared to zero, for all of its keys.
func (s *Scheduler) ResetSpending(tenant cell.TenantID, id cell.BudgetID) {
	t, b := s.tenantOf(tenant), s.budgets.find(id)
	if t == nil || t.gates() == nil || b == nil || b.shared() {
		return
	}

	for account, meter := range t.gates().accounts.All {
		if account.Budget != id {
			continue
		}
		s.syncMeter(t, b, meter)
		for _, start := range meter.Starts() {
			b.meter.Correct(start.At, -start.Units)
		}
		meter.Forgive()
	}
	if u := b.users[tenant]; u != nil {
		b.resetUser(u)
	}

	t.gates().sweepAt = 0 // the emptied keys make way for new ones
	s.beginCall()
	s.reopenGates(t)
}

// ResetBudget sets the usage of a shared rate to zero, and reports whether there is such a budget.
func (s *Scheduler) ResetBudget(id cell.BudgetID) bool {
	b := s.budgets.find(id)
	if b == nil || !b.shared() || b.Limit.Per == 0 {
		return false
	}

	b.meter.Advance(s.now)
	b.meter.Forgive()
	for _, u := range b.users { // order-free: entries are independent
		b.resetUser(u)
	}
	return true
}

func (b *localBudget) resetUser(u *budgetUser) {
	u.window = budget.Window{}
	b.refresh(u)
}
