package leader

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// sealPolicy adds a call's remaining policies to the entry, up to part bytes.
func (cs *callSealer) sealPolicy(c *Call, p *Policy, part int) sealResult {
	d := &cs.core.draft
	if p.Results == nil {
		p.Results = make([]engine.Result, p.len())
	}

	limit := d.bytes + part
	for ; p.next < p.len(); p.next++ {
		if d.bytes >= limit {
			return partly
		}
		f, result, done := cs.prepareNextPolicy(p)
		p.Results[p.next] = result
		if !done {
			return deferred
		}
		if f != nil {
			d.add(f, policyBytes, ref{call: c, item: p.next})
		}
	}
	return cs.core.finishIdle(c)
}

// prepareNextPolicy prepares a call's next policy. Organizations come before their tenants.
func (cs *callSealer) prepareNextPolicy(p *Policy) (engine.Fact, engine.Result, bool) {
	n := len(p.Organizations)
	if p.next < n {
		return cs.prepareOrganizationPolicy(&p.Organizations[p.next])
	}
	return cs.prepareTenantPolicy(&p.Policies[p.next-n])
}

// prepareOrganizationPolicy applies an organization's policy to the scheduler ahead of the commit.
// It returns the fact to seal, or else a result. It returns false if the policy must wait for the
// next entry.
func (cs *callSealer) prepareOrganizationPolicy(
	p *tenancy.OrganizationPolicy,
) (engine.Fact, engine.Result, bool) {
	d := &cs.core.draft
	if _, taken := d.organizations[p.Organization]; taken {
		return nil, engine.Result{}, false
	}
	if o := cs.core.state.Organization(p.Organization); o != nil {
		switch {
		case o.Policy == *p:
			return nil, engine.Result{Duplicate: true}, true
		case p.Epoch < o.Policy.Epoch:
			return nil, engine.Result{Err: engine.ErrPolicyStale}, true
		}
	}

	if err := cs.core.sched.SetOrganization(*p); err != nil {
		return nil, engine.Result{Err: err}, true
	}
	d.organizations[p.Organization] = struct{}{}
	return &engine.OrganizationFact{Policy: *p}, engine.Result{}, true
}

// prepareTenantPolicy is prepareOrganizationPolicy for a tenant.
func (cs *callSealer) prepareTenantPolicy(
	p *tenancy.TenantPolicy,
) (engine.Fact, engine.Result, bool) {
	d := &cs.core.draft
	if _, taken := d.tenants[p.Tenant]; taken {
		return nil, engine.Result{}, false
	}
	if t := cs.core.state.Tenant(p.Tenant); t != nil {
		switch {
		case t.Policy == *p && !policyReopens(t):
			return nil, engine.Result{Duplicate: true}, true
		case p.Epoch < t.Policy.Epoch:
			return nil, engine.Result{Err: engine.ErrPolicyStale}, true
		case cs.reviewed[p.Tenant] > 0 && !p.HeldForRestore():
			return nil, engine.Result{}, false // the review of its restore needs the hold
		}
	}

	if err := cs.core.sched.SetTenant(*p); err != nil {
		return nil, engine.Result{Err: err}, true
	}

	// The scheduler keeps only as many start times as the old rate needed.
	if t := cs.core.state.Tenant(p.Tenant); t != nil && p.Starts.Jobs > t.Policy.Starts.Jobs {
		cs.core.sched.Restore(sched.Saved{Tenant: p.Tenant, Starts: slices.Values(t.Starts())})
	}

	cs.noteResumption(p)
	cs.budgets.prepareResets(p)
	d.tenants[p.Tenant] = struct{}{}
	return &engine.PolicyFact{Policy: *p}, engine.Result{}, true
}

// policyReopens reports whether reapplying the tenant's current policy would reopen its lanes: both
// are empty tombstones at an epoch below the policy's.
func policyReopens(t *engine.Tenant) bool {
	for _, c := range cell.Classes() {
		lane := t.Lane(c)
		if lane.Mode != cell.ModeTombstone || lane.Left() > 0 || t.Policy.Epoch <= lane.Epoch {
			return false
		}
	}
	return true
}

// settlePolicy delivers the result of one policy of a call.
func (cs *callSealer) settlePolicy(c *Call, item int, result *engine.Result) error {
	p := c.Policy
	p.Results[item] = *result
	if c.pending == 0 && p.next == p.len() {
		cs.core.finish(c)
	}
	return result.Err
}
