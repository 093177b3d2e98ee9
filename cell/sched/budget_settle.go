package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

// A rate budget that names a resource is settled by use. A grant takes an estimate, and the usage
// that the worker reports replaces it in the window, the pace and the tenant's waitlist turn.

// estimate returns the units that a job takes at its start: those that it declares, or else its
// tenant's mean, or else those of its operation. A single unit is no declaration, since a job that
// only names the budget has that.
func (b *localBudget) estimate(j *job, n budget.Need) int64 {
	if n.Declared > 1 {
		return n.Declared
	}

	units := budget.UnitsOf(j.extra().resources, b.resource)
	if units == 0 {
		mean := j.owner.estimate(budget.MeanName(j.operation.name, b.resource))
		if mean.Samples == 0 {
			return n.Units
		}
		units = (int64(mean.Mean) + budget.MeanScale/2) / budget.MeanScale
	}

	// A job with a larger estimate than its tenant can have in this cell would never start.
	most, share := b.Limit.Units-b.reserved, b.meter.Share()-b.meter.Kept()
	if u := b.users[j.owner.node.ID()]; u != nil {
		most, share = most+u.reserved, share+u.kept
	}
	return max(1, min(units, most, share))
}

// taken returns a lease's units of the budgets that are settled by use.
func (le *lease) taken() (units cell.Units) {
	for _, hold := range le.budgetHolds {
		if hold.budget.settled {
			units = units.With(string(hold.budget.ID), hold.units)
		}
	}
	return units
}

// holdTaken is the reverse of taken, for a lease that an earlier leader granted.
func (bm *budgetMeters) holdTaken(le *lease, taken cell.Units) {
	for id, units := range taken.All() {
		if b := bm.find(cell.BudgetID(id)); b != nil && b.settled {
			le.budgetHolds = append(le.budgetHolds, budgetHold{budget: b, units: units})
		}
	}
}

// Stage is the state of an attempt whose usage is reported.
type Stage uint8

// The stages.
const (
	StageRunning     Stage = iota // it may use more, so only an excess counts
	StageInterrupted              // it has ended, and its usage is not typical of its operation
	StageFinished                 // its handler ran to completion
)

// A budget delays only the start of an attempt. A job that works in steps therefore reports its
// usage as it goes, and is asked to yield once it has spent the budget.

// reportsPerLimit is how often a job reports while it uses a whole limit.
const reportsPerLimit = 10

// reportEvery returns the units that a job may use between two reports.
func (b *localBudget) reportEvery() int64 { return max(1, b.Limit.Units/reportsPerLimit) }
