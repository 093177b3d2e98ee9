package policy

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// resolve computes each entry's effective policy. A policy must define the plans and organizations
// that it names, because the simulator has no control plane to ask.
func (r *reader) resolve(f *File) {
	f.Objects = r.objects()
	byDefault := slices.IndexFunc(r.entries, func(e *entry) bool {
		return e.Fields[FieldDefault] == "true"
	})

	for _, e := range r.entries {
		r.refer(e, KindOrganization)
		p := e.policy
		p.Epoch = 1

		if plan := r.refer(e, KindPlan); plan != nil && !r.hasEntryFaults() {
			p = p.Inherit(&plan.policy, e.given)
			r.faultsOf(e.Line, e.prefix(), p.Check())
		}

		switch {
		case e.Kind == KindTenant:
			if byDefault >= 0 {
				p = e.withDefault(p, r.entries[byDefault])
			}
			p.Tenant = cell.TenantID(e.ID)
			f.Tenants = append(f.Tenants, p)
		case e.Kind == KindOrganization:
			o := tenancy.OrganizationPolicy{Organization: cell.OrganizationID(e.ID), Epoch: 1}
			f.Organizations = append(f.Organizations, o.Inherit(&p, 0))
		case e.Kind == KindBudget && !r.hasEntryFaults():
			b, err := e.Budget()
			r.faultsOf(e.Line, e.prefix(), err)
			f.Budgets = append(f.Budgets, b)
		case e.Fields[FieldDefault] == "true":
			f.Default = p
		}
	}
}

// withDefault applies the default plan to p if the tenant names no plan. A conflict is not a fault,
// because a server may have the tenant from before that plan, and must still start.
func (e *entry) withDefault(p tenancy.TenantPolicy, plan *entry) tenancy.TenantPolicy {
	enrolled := p.Inherit(&plan.policy, e.given)
	if _, named := e.Fields[FieldPlan]; named || enrolled.Check() != nil {
		return p
	}
	return enrolled
}

// refer returns the entry of the given kind that e refers to, or nil.
func (r *reader) refer(e *entry, kind string) *entry {
	id := e.Fields[kind]
	if id == "" {
		return nil
	}
	other := r.named[name{kind, id}]
	if other == nil {
		r.faultsOf(e.Line, e.prefix(), cell.Invalidf(kind, "add it to "+kind+"s",
			"is %.140q, but this policy has no such %s", id, kind))
	}
	return other
}
