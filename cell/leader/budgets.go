package leader

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
)

// Budgets gives the cell its shares of all budgets, and asks what it uses of them. It needs
// cell.Level4. When it is done, Version and Shares are what the log has, which may be later.
type Budgets struct {
	engine.BudgetsFact
	Uses []budget.Use // one for each share
}

func (l *Leader) sealBudgets(c *Call, x *Budgets) verdict {
	d := &l.draft
	if d.budgets {
		return deferred
	}
	if known, _ := l.state.Budgets(); !x.Version.After(known) {
		l.answerBudgets(c)
		return sealed
	}
	d.budgets = true
	l.sched.SetBudgets(x.Shares)
	d.add(new(x.BudgetsFact), factBytes*(1+len(x.Shares)), ref{call: c})
	return sealed
}

// answerBudgets finishes a call whose shares, or later ones, are in the state. Control may give
// other cells whatever this answer says is neither shared nor used here.
func (l *Leader) answerBudgets(c *Call) {
	x := c.Budgets
	x.Version, x.Shares = l.state.Budgets()
	for _, share := range x.Shares {
		x.Uses = append(x.Uses, l.sched.BudgetUse(l.draft.entry.Time, share.ID))
	}
	l.finish(c)
}

// fillBudgets tells a new scheduler of the budgets, before any job.
func (l *Leader) fillBudgets() {
	_, shares := l.state.Budgets()
	l.sched.SetBudgets(shares)
	for i, share := range shares {
		l.sched.RestoreBudget(share.ID, l.state.BudgetStarts(i))
	}
}

func (l *Leader) refuseBudgets(f *engine.SubmitFact) error {
	return CheckBudgets(l.state, f.Spec.Budgets)
}

// CheckBudgets returns a *cell.FieldError for a new job that names a budget which there is not, or
// more of one than it has: that job would never start.
func CheckBudgets(state *engine.State, budgets cell.Units) error {
	for id, units := range budgets.All() {
		b, ok := state.Budget(id)
		if !ok {
			return &cell.FieldError{
				Field: "budgets", Problem: fmt.Sprintf("has %s, which is no budget", id),
				Remedy: "check the id, or have an operator run: fairlead budget create " + id,
			}
		}
		if units > b.Limit.Units {
			return &cell.FieldError{
				Field: "budgets", Remedy: "split the job, or have an operator raise the limit",
				Problem: fmt.Sprintf("has %d units of %s, whose limit is %v", units, id, b.Limit),
			}
		}
	}
	return nil
}

// budgetMessage says why a budget has no room for a job.
func budgetMessage(w *sched.Why, now cell.Instant) string {
	b := &w.Budget
	text := fmt.Sprintf("it takes %d of budget %s (%v), which all tenants share", b.Units, b.ID, b.Limit)
	if b.Units > b.Limit.Units {
		return text + ": it cannot start until the limit is raised, and holds up the jobs behind it"
	}
	if b.Limit.Per > 0 {
		text += fmt.Sprintf(": %d started within the last %s", w.Value, cell.FormatDuration(b.Limit.Per))
	} else {
		text += fmt.Sprintf(": running jobs hold %d", w.Value)
	}
	if w.Bound < b.Limit.Units {
		text += fmt.Sprintf(" in this cell, whose share is %d at the moment", w.Bound)
	}
	if b.PacePercent < 100 {
		text += fmt.Sprintf("; the provider has throttled it to %d%% of its pace", b.PacePercent)
	}
	if b.Tenants > 1 {
		text += fmt.Sprintf("; %d tenants take turns", b.Tenants)
	}
	if ahead := w.Place.Position - 1; ahead > 0 {
		text += fmt.Sprintf("; it is behind %s of the tenant's own", jobs(ahead))
	}
	return text + until(w.Next, now)
}
