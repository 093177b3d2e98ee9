package leader

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// allowance is a tenant's rate limit and quota state in the entry being sealed. Each entry starts
// from the state's usage and logs the new usage with the jobs, so both commit or neither does.
type allowance struct {
	*admit.Allowance

	seal uint64 // the value of sealTurns.entry when it was last resumed
	fact int    // index in the entry's Usages; -1 until something is spent
}

// usageBytes approximates the size of a tenant's usage in the log.
const usageBytes = 80

// allowanceOf returns nil for a tenant without rates and quotas.
func (ad *admission) allowanceOf(t *engine.Tenant) *allowance {
	if t == nil || !admit.Metered(&t.Policy) {
		return nil
	}

	// The batch lane holds it for both classes.
	lane := ad.core.laneState(t.Lane(cell.ClassBatch).ID)
	a := lane.allowance
	if a != nil && a.seal == ad.core.turns.entry {
		return a
	}

	if a == nil || !a.Follows(&t.Policy) {
		a = &allowance{Allowance: admit.NewAllowance(&t.Policy, ad.core.cfg.Zones)}
		lane.allowance = a
	}

	a.seal, a.fact, a.Ahead = ad.core.turns.entry, -1, ad.core.clock.Ahead
	a.Resume(ad.core.draft.entry.Time, t.Usage, t.Apart())
	return a
}

// ExpectedCost returns a job's cost for rate limits and quotas. It is the declared cost, but at
// least the operation's estimate, so under-declaring does not pay for long.
func (c *Config) ExpectedCost(t *engine.Tenant, spec *engine.Spec) cell.Cost {
	declared := min(c.declaredCost(spec), cell.CostMax)
	return max(declared, t.Estimate(spec.Operation).Of(cmp.Or(declared, c.Sched.CostDefault)))
}

func (c *Config) declaredCost(spec *engine.Spec) cell.Cost {
	if spec.Cost == 0 && spec.Resources != nil {
		return c.Costing.Of(0, *spec.Resources)
	}
	return spec.Cost
}

func (ad *admission) demandOf(s *Submit, t *engine.Tenant, f *engine.SubmitFact) admit.Demand {
	d := admit.Demand{
		Class: f.Class, Operation: f.Spec.Operation, Cost: ad.core.cfg.ExpectedCost(t, &f.Spec),
		Bytes:     int64(f.Spec.Content.PayloadBytes()),
		Overdraws: s.firstFollower != nil && s.firstFollower != f,
	}
	if t.Policy.Quotas.CountResources() {
		d.Awaited = ad.runningParent(f) != nil
		ad.allowanceOf(t).Expect(&d, func(r cell.Resource) budget.Expectation {
			return ad.core.state.ExpectedUse(t, &f.Spec, r)
		})
	}
	return d
}

// checkAllowance returns an error if the tenant's rate limits or quotas reject a new job. It may
// move the job to the overflow queue instead.
func (ad *admission) checkAllowance(s *Submit, lane *laneState, f *engine.SubmitFact) error {
	t := ad.core.state.Tenant(f.Tenant)
	a := ad.allowanceOf(t)
	if a == nil {
		return nil
	}

	switch worst := admit.Worst(a.Check(nil, ad.demandOf(s, t, f))); worst.Action {
	case admit.Refused:
		return worst.Err
	case admit.Sidelined:
		return ad.sideline(lane, f, worst.Err)
	case admit.Observed:
	}
	return nil
}

// spendAllowance counts an accepted job and records the limits that it exceeded.
func (ad *admission) spendAllowance(s *Submit, lane *laneState, f *engine.SubmitFact) {
	t := ad.core.state.Tenant(f.Tenant)
	if t.Policy.Terms.Of(tenancy.TermObserve) != 0 {
		held := holds(t.Lane(f.Class))
		held.add(lane.growth)
		held.keys = ad.competingKeys(held, growthOf(&f.Spec))
		if f.Spec.Key == "" {
			held.keys = 0
		}

		s.Hits = admit.Sizes{
			Jobs: held.jobs, Bytes: held.bytes, Keys: held.keys,
			Payload: int64(f.Spec.Content.PayloadBytes()),
		}.Check(s.Hits, &t.Policy)
	}

	a := ad.allowanceOf(t)
	if a == nil {
		return
	}

	demand := ad.demandOf(s, t, f)
	s.Hits = a.Check(s.Hits, demand)
	a.Spend(demand, f.Spec.Sidelined)
	f.Estimate = demand.Estimate
	ad.logUsage(f.Tenant, a)
}

// beginPeriods logs the counts of a tenant whose periods have ended or were reset since its last
// submission. The state cannot begin a period itself, because it does not know the time zones.
func (ad *admission) beginPeriods(t *engine.Tenant, a *allowance) {
	stateIsBehind := ad.core.draft.ahead > 0 // its usage would undo the entry in flight
	if !stateIsBehind && (t.Usage == nil || !slices.Equal(t.Usage.Counts, a.Usage().Counts)) {
		ad.logUsage(t.Policy.Tenant, a)
	}
}

// logUsage puts a tenant's current usage in the entry.
func (ad *admission) logUsage(tenant cell.TenantID, a *allowance) {
	d := &ad.core.draft
	if a.fact < 0 {
		a.fact = len(d.entry.Usages)
		d.entry.Usages = append(d.entry.Usages, engine.UsageFact{Tenant: tenant})
		d.bytes += usageBytes
	}
	d.entry.Usages[a.fact].Usage = a.Usage()
}

// standingsOf returns the status of a tenant's rate limits and quotas in the entry being sealed.
func (ad *admission) standingsOf(tenant cell.TenantID) []admit.Standing {
	if a := ad.allowanceOf(ad.core.state.Tenant(tenant)); a != nil {
		return a.Standings()
	}
	return nil
}
