package engine

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// applyPolicy stores a tenant's policy. The first policy creates the tenant.
func (s *State) applyPolicy(f *PolicyFact, a *Applied) Result {
	if o := f.Policy.Organization; o != "" && s.directory.organizations[o] == nil {
		return Result{Err: ErrOrganizationUnknown}
	}

	t := s.directory.tenants[f.Policy.Tenant]
	if t == nil {
		t = s.newTenant(f.Policy.Tenant, cell.ModeOpen)
	}
	if f.Policy.Epoch < t.Policy.Epoch {
		return Result{Err: ErrPolicyStale}
	}
	s.setPolicy(t, &f.Policy)

	returned := t.away() && f.Policy.Epoch > max(t.lanes[0].Epoch, t.lanes[1].Epoch)
	if returned {
		for _, l := range t.lanes {
			s.setMode(l, cell.ModeOpen, l.Epoch, cell.Move{})
			s.resetLane(l)
			l.Fence = 0
			a.Lanes = append(a.Lanes, l.ID)
		}
	}
	return Result{}
}

// away reports whether both of the tenant's lanes are empty tombstones. A new policy then means
// that the tenant is assigned to this cell again. While one lane is here or arriving, a policy
// implies nothing about the other.
func (t *Tenant) away() bool {
	for _, l := range t.lanes {
		if l.Mode != cell.ModeTombstone || l.Left() > 0 {
			return false
		}
	}
	return true
}

// setPolicy replaces the tenant's policy. p must not be older than the current one.
func (s *State) setPolicy(t *Tenant, p *tenancy.TenantPolicy) {
	for _, l := range t.lanes {
		s.touchLane(l)
	}
	if p.Starts.Jobs != t.Policy.Starts.Jobs {
		s.touchTenant(t)
	}
	for _, id := range p.QuotaResets.BudgetsSince(t.Policy.QuotaResets) {
		s.resetSpending(t, id)
	}

	t.Policy = *p
	t.Policy.PlanSchedules = s.directory.internPlanSchedules(p.PlanSchedules)
	s.enroll(t)
	s.followHold(t)
	if kept := s.startsKept(t); kept != len(t.starts.at) {
		t.starts.keep(kept)
	}
}

func (s *State) applyLimits(f *LimitsFact) Result {
	if err := f.Limits.Validate(); err != nil {
		return Result{Err: err}
	}

	resized := s.limits.KeepStarts != f.Limits.KeepStarts
	s.limits = f.Limits
	if resized {
		for _, t := range s.directory.tenants { // order-free: tenants are independent
			if len(t.starts.at) > 0 {
				s.touchTenant(t)
				t.starts.keep(s.startsKept(t))
			}
		}
	}
	return Result{}
}
