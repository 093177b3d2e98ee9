package trial

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cell/sim"
	"github.com/fairlead/fairlead/cell/sim/trace"
	"github.com/fairlead/fairlead/cell/tenancy"
)

const (
	// budgetJobsMax limits the jobs that are simulated under budgets.
	budgetJobsMax = 500_000
	// delayMin is the shortest wait that counts as a delay.
	delayMin = time.Second
)

// Delay describes how long a tenant's jobs would have waited for budgets.
type Delay struct {
	Tenant cell.TenantID `json:"tenant"`
	// Jobs used a budget. Delayed of them waited for at least a second, and Stuck never started.
	Jobs           int64   `json:"jobs"`
	Delayed        int64   `json:"delayed"`
	Stuck          int64   `json:"stuck"`
	LongestSeconds float64 `json:"longestSeconds"`
}

// budgetTrial collects the last attempt of each job that uses a budget, and then simulates them in
// one cell with ample slots, so that only the budgets delay them.
type budgetTrial struct {
	budgets []cell.Budget
	shares  []budget.Share
	table   budget.Table
	traits  trace.Catalogue
	jobs    []sim.Job
}

func newBudgetTrial(budgets []cell.Budget) budgetTrial {
	shares := make([]budget.Share, len(budgets))
	for i, b := range budgets {
		shares[i].Budget = b
	}
	return budgetTrial{budgets: budgets, shares: shares, table: budget.NewTable(shares)}
}

// add takes a job that the event finished.
func (b *budgetTrial) add(j job, end *flight.Event) {
	var buf [budget.NeedsMax]budget.Need
	if len(b.jobs) == budgetJobsMax || len(b.table.Needs(&buf, end.Operation, j.budgets)) == 0 {
		return
	}
	traits := b.traits.Traits(trace.Traits{
		Budgets: j.budgets, Tenant: string(end.Lane.Tenant),
		Organization: string(end.Organization), Class: end.Lane.Class, Operation: end.Operation,
	})
	b.jobs = append(b.jobs, sim.Job{
		Traits: traits, ID: len(b.jobs), Arrival: time.Duration(j.accepted), Service: end.Ran,
		Actual: cell.Cost(min(end.Amount*cell.Unit, int64(cell.CostMax))),
	})
}

// delays simulates the jobs. It also describes what it could not test.
func (b *budgetTrial) delays(
	policies map[cell.TenantID]tenancy.TenantPolicy,
) (all []Delay, untried []string) {
	if len(b.jobs) == 0 {
		return nil, nil
	}
	if len(b.jobs) == budgetJobsMax {
		untried = append(untried, "budgets beyond their first 500,000 jobs")
	}

	trace.Sort(b.jobs)
	file, first := policy.Default(), b.jobs[0].Arrival
	file.Budgets = b.budgets
	byTenant := map[cell.TenantID]Delay{}
	for i := range b.jobs {
		b.jobs[i].Arrival -= first
		byTenant[cell.TenantID(b.jobs[i].Tenant)] = Delay{}
	}

	for _, id := range slices.Sorted(maps.Keys(byTenant)) {
		if p, ok := policies[id]; ok && p.Organization == "" {
			p = tenancy.TenantPolicy{Tenant: id, Weight: p.Weight, Epoch: 1}
			file.Tenants = append(file.Tenants, p)
		}
	}

	run, err := sim.Simulate(&sim.Scenario{
		Name: "budgets", Workers: []sim.Workers{{Slots: sim.SlotsMax}}, Jobs: b.jobs, Slice: true,
		Unit: cell.ResourceTokens.String(), // the only usage that is recorded
	}, sim.PolicyOf("proposed", file), nil)
	if err != nil {
		return nil, append(untried, "budgets ("+err.Error()+")")
	}

	for _, r := range run.Records {
		d := byTenant[cell.TenantID(r.Job.Tenant)]
		d.Tenant, d.Jobs = cell.TenantID(r.Job.Tenant), d.Jobs+1
		if r.State == sim.StateWaiting {
			d.Stuck++
		} else if r.Wait() >= delayMin {
			d.Delayed, d.LongestSeconds = d.Delayed+1, max(d.LongestSeconds, r.Wait().Seconds())
		}
		byTenant[d.Tenant] = d
	}

	all = slices.SortedFunc(maps.Values(byTenant), func(a, b Delay) int {
		return cmp.Or(cmp.Compare(b.LongestSeconds, a.LongestSeconds),
			cmp.Compare(a.Tenant, b.Tenant))
	})
	return slices.DeleteFunc(all, func(d Delay) bool { return d.Delayed+d.Stuck == 0 }), untried
}
