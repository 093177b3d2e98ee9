package controlserver

import (
	"iter"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
)

// valueSources splits a plan member's values into overridden and inherited ones, as in the API's
// Tenant.
func valueSources(m state.Membership, p tenancy.TenantPolicy) (overrides, inherited map[string]string) {
	weight := tenancy.Settings(0).With(tenancy.SettingWeight)
	switch {
	case m.Plan != "":
		own := m.Overrides(p)
		return own.Format(p), ((p.Custom() | weight) &^ own).Format(p)
	case p.Weight == 0:
		return weight.Format(p), nil
	}
	return nil, nil
}

func withPlan(tenants iter.Seq[state.Tenant], id tenancy.PlanID) iter.Seq[state.Tenant] {
	return func(yield func(state.Tenant) bool) {
		tenants(func(t state.Tenant) bool { return t.Plan != id || yield(t) })
	}
}

// defaultTenant returns the command that creates a tenant with default settings and the default
// plan, if there is one.
func (s *Server) defaultTenant(id cell.TenantID) command.CreateTenant {
	c := command.CreateTenant{
		Tenant: id, DisplayName: string(id), Values: tenancy.BasePolicy(),
		Time: s.instant(), Capacity: s.cfg.Capacity,
	}
	if p, ok := s.machine.View().DefaultPlan(); ok {
		c.Plan.ID, c.Organization = &p.ID, p.Policy.Organization
	}
	return c
}
