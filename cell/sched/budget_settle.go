package sched

import (
	"cmp"
	"iter"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

// A rate budget that names a resource is settled by use. A grant takes an estimate, and the usage
// that the worker reports replaces it in the window, the pace and the tenant's waitlist turn.

// FixUnits turns settling off or on. It is off while the cell's log cannot store the results.
func (bs Budgets) FixUnits(fixed bool) { bs.s.budgets.fixed = fixed }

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
	for _, t := range le.budgetHolds {
		if t.budget.settled {
			units = units.With(string(t.budget.ID), t.units)
		}
	}
	return units
}

// holdTaken is the reverse of taken, for a lease that an earlier leader granted.
func (bm *budgetMeters) holdTaken(le *lease, taken cell.Units) {
	for id, units := range taken.All() {
		if b := bm.find(cell.BudgetID(id)); b != nil && b.settled {
			le.budgetHolds = append(le.budgetHolds, budgetHold{need: need{budget: b, units: units}})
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

// Spend settles a lease's budgets by the total that its attempt has used, which is nil if unknown.
// It returns the lease's units of those budgets, and the usage from which the tenant's means have
// learned, or nil. A zero is a report only for the unused resources. Call it before Drop.
//
// An attempt that finishes without reporting a resource counts at least its operation's units, so
// that a submitter cannot undercut them. The report of a tenant's own worker can only add units, up
// to the limit that its job could have declared.
func (bs Budgets) Spend(
	id cell.JobID, used *cell.Resources, stage Stage, unused ...cell.Resource,
) (units cell.Units, learned *cell.Resources) {
	s := bs.s
	le := s.store.leaseOf(id)
	if le == nil || len(le.budgetHolds) == 0 {
		return "", nil
	}
	s.upkeep.beginCall()
	j := le.job
	for i := range le.budgetHolds {
		t := &le.budgetHolds[i]
		b := s.budgets.find(t.budget.ID) // the budget may have changed since the grant
		if !t.budget.settled || b == nil || !b.settled || b.resource != t.budget.resource {
			continue
		}
		total := budget.UnitsOf(used, b.resource)
		reported := total > 0 || slices.Contains(unused, b.resource)
		switch trusted := reported && !le.private; {
		case trusted && stage == StageFinished && total > 0: // a zero is not typical of the work
			learned = cmp.Or(learned, &cell.Resources{})
			learned[b.resource] = used[b.resource]
		case trusted && stage == StageRunning:
			total = max(total, t.units)
		case trusted:
		case stage == StageFinished:
			least := b.Operations.Of(string(j.operation.name))
			total = max(min(total, b.Limit.Units), t.units, least)
		default:
			total = max(min(total, b.Limit.Units), t.units)
		}
		if t.reset {
			total = max(total, t.units) // a refund would cancel the usage of later jobs
		}
		if total != t.units {
			s.leasing.correctUnits(le, t, b, total-t.units)
			t.units = total
		}
	}
	for _, r := range cell.AllResources() {
		if n := budget.UnitsOf(learned, r); n > 0 {
			name := budget.MeanName(j.operation.name, r)
			s.Observe(j.owner.node.ID(), name, cell.Cost(n*budget.MeanScale))
		}
	}
	return le.taken(), learned
}

// Stops yields the shared rate budgets of a leased job, each with the result of
// [budget.Meter.StoppedUntil].
func (bs Budgets) Stops(id cell.JobID) iter.Seq2[cell.BudgetID, cell.Instant] {
	return func(yield func(cell.BudgetID, cell.Instant) bool) {
		le := bs.s.store.leaseOf(id)
		if le == nil {
			return
		}
		takes := bs.s.budgets.takes(le.job)
		for _, n := range takes.all() {
			if b := n.budget; b.shared() && b.Limit.Per > 0 && !yield(b.ID, b.meter.StoppedUntil()) {
				return
			}
		}
	}
}
