package controlserver

import (
	"iter"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
)

// newMember parses the plan fields of a request that creates a tenant or an organization. An
// explicit setting overrides the plan even if it has the base value, such as a weight of 1.
func (p *parser) newMember(
	of tenancy.Settings, plan string, overrides []string, weight *float64, given tenancy.Settings,
) command.PlanChange {
	named, err := of.Named("overrides", overrides...)
	p.keep(err)
	if plan == "" {
		return command.PlanChange{}
	}
	if weight != nil {
		given = given.With(tenancy.SettingWeight)
	}
	return command.PlanChange{ID: new(tenancy.PlanID(plan)), Override: named | given}
}

// member parses the plan fields of an update request. given holds the settings that the request
// sets.
func (p *parser) member(
	of tenancy.Settings, plan *string, inherit []string, given tenancy.Settings,
) command.PlanChange {
	named, err := of.Named("inherit", inherit...)
	p.keep(err)
	if both := named & given; both != 0 && named != of {
		p.keep(&cell.FieldError{
			Field: "inherit", Remedy: "override it or inherit it",
			Problem: "has " + strings.Join(both.Names(), ", ") + ", which the request also sets",
		})
	}
	return command.PlanChange{ID: (*tenancy.PlanID)(plan), Inherit: named}
}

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

// planWarnings returns a warning for a caller who may have expected the default plan to apply.
func (s tenantService) planWarnings(t state.Tenant) []string {
	p, ok := s.machine.View().DefaultPlan()
	if !ok || t.Plan != "" {
		return nil
	}
	return []string{"the tenant has no plan: the default plan, " + string(p.ID) +
		", only applies to tenants that are created on first use"}
}
