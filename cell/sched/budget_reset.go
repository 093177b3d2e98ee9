package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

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
