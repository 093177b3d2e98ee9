package trial

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// This file settles quotas of tokens as a cell does. The recorder has the tokens of each outcome,
// but no other resource, and not the resources that a job declared.

// recorded reports whether the recorder has the amounts that a quota counts.
func recorded(q tenancy.Quota) bool {
	r, reported := q.Unit.Resource()
	return !reported || r == cell.ResourceTokens
}

// expectTokens adds an arriving job's estimate to its demand.
func (t *Trial) expectTokens(x *tenant, d *admit.Demand, e *flight.Event) {
	x.allowance.Expect(d, func(r cell.Resource) budget.Expectation {
		var buf [budget.NeedsMax]budget.Need
		needs := t.budgets.table.Needs(&buf, e.Operation, e.Budgets)
		return budget.Expect(r, nil, needs, t.budgets.shares, x.tokens[e.Operation])
	})
}

// settleTokens counts the tokens of an attempt that has ended, and returns the job after that.
func (x *tenant) settleTokens(j job, end *flight.Event) job {
	used, final := max(0, end.Amount), end.Is(flight.Final)
	by := engine.Correction{Resource: cell.ResourceTokens, Used: used, Returned: min(used, j.held)}
	if final {
		by.Returned = j.held
	}
	if end.Is(flight.Private) {
		by.Used = max(used, by.Returned)
	}

	x.allowance.Advance(end.At)
	x.allowance.Correct(j.accepted, end.Lane.Class, j.operation, by)
	j.held, j.tokens = j.held-by.Returned, min(j.tokens+used, cell.BudgetUnitsMax)

	state := engine.JobState(end.State)
	ranToEnd := state == engine.Succeeded || state == engine.Failed
	if ranToEnd && j.tokens > 0 && !end.Is(flight.Private) {
		if x.tokens == nil {
			x.tokens = map[cell.Operation]cell.Estimate{}
		}
		sample := cell.Cost(j.tokens * budget.MeanScale)
		x.tokens[j.operation] = x.tokens[j.operation].Observe(sample)
	}
	return j
}

// returnTokens returns the estimates of a lane's jobs, whose ends may be missing.
func (x *tenant) returnTokens(class cell.Class) {
	for _, j := range x.lanes[class.Index()].jobs { // order-free: a sum
		by := engine.Correction{Resource: cell.ResourceTokens, Returned: j.held}
		x.allowance.Correct(j.accepted, class, j.operation, by)
	}
}
