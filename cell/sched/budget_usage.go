package sched

import (
	"cmp"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

// A budget delays only the start of an attempt. A job that works in steps therefore reports its
// usage as it goes, and is asked to yield once it has spent the budget.

// reportsPerLimit is how often a job reports while it uses a whole limit.
const reportsPerLimit = 10

// reportEvery returns the units that a job may use between two reports.
func (b *localBudget) reportEvery() int64 { return max(1, b.Limit.Units/reportsPerLimit) }

// ReportEvery returns how much of each resource a leased job may use before it should report its
// usage. It returns nil if the job has no budget that is settled by use.
func (bs Budgets) ReportEvery(id cell.JobID) (amounts *cell.Resources) {
	if !bs.s.budgets.on() {
		return nil
	}
	le := bs.s.store.leaseOf(id)
	if le == nil {
		return nil
	}

	for _, t := range le.budgetHolds {
		if b := t.budget; b.settled {
			amounts = cmp.Or(amounts, &cell.Resources{})
			amount := b.reportEvery() * cell.Unit
			amounts[b.resource] = min(amount, cmp.Or(amounts[b.resource], amount))
		}
	}
	return amounts
}

// Spent reports whether a running job has used all that it took from a budget that has nothing
// more for it now. Call it after [Budgets.Spend], with the same usage.
func (bs Budgets) Spent(now cell.Instant, id cell.JobID, used *cell.Resources) bool {
	s := bs.s
	le := s.store.leaseOf(id)
	if le == nil {
		return false
	}

	for _, t := range le.budgetHolds {
		b := s.budgets.find(t.budget.ID) // the budget may have changed since the grant
		if b == nil || !b.settled || budget.UnitsOf(used, b.resource) < t.units {
			continue
		}
		if s.gates.continuesAt(le.job, b) > now {
			return true
		}
	}
	return false
}
