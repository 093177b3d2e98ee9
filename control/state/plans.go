package state

import (
	"fmt"
	"iter"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/internal/codec"
)

// PlansMax limits the number of plans. Settings for a single tenant belong in overrides.
const PlansMax = 1_000

// Plan is a row of the table of plans.
type Plan struct {
	command.PlanSpec
	Created, Updated cell.Instant
	// Schedules is the only copy of the definitions: the rows of tenants do not have them.
	Schedules tenancy.PlanSchedules
}

func (p *Plan) fields(w *codec.Wire) {
	w.Part(1, func() { p.Fields(w) })
	codec.Number(w, 2, &p.Created)
	codec.Number(w, 3, &p.Updated)
	codec.Text(w, 120, &p.Schedules)
}

// Membership records the source of a tenant's or an organization's settings. Rows hold the
// effective values, so readers need not know about plans.
type Membership struct {
	Plan tenancy.PlanID
	// overrides is empty without a plan, because every value is then the member's own.
	overrides tenancy.Settings
}

func membershipField(w *codec.Wire, num int, m *Membership) {
	codec.Text(w, num, &m.Plan)
	codec.Number(w, num+1, &m.overrides)
}

// Overrides returns the settings that the member does not inherit from its plan.
func (m Membership) Overrides(values tenancy.TenantPolicy) tenancy.Settings {
	if m.Plan == "" {
		return values.Custom()
	}
	return m.overrides
}

// Plan returns the plan, if there is one.
func (v View) Plan(id tenancy.PlanID) (Plan, bool) { return v.plans.Get(string(id)) }

// Plans returns the plans whose id is above after, ordered by id.
func (v View) Plans(after tenancy.PlanID) iter.Seq[Plan] { return v.plans.After(string(after)) }

// DefaultPlan returns the plan of new tenants that name none, if there is one.
func (v View) DefaultPlan() (Plan, bool) { return v.plans.First(byDefault, "") }

// Members counts the members of a plan.
type Members struct{ Tenants, Organizations int }

// Members counts the members of every plan. It scans all tenants, because an index would
// permanently cost memory for an occasional operator query.
func (v View) Members() map[tenancy.PlanID]Members {
	all := make(map[tenancy.PlanID]Members)
	for t := range v.tenants.All() {
		plan := t.values.membership.Plan
		all[plan] = Members{Tenants: all[plan].Tenants + 1}
	}
	for o := range v.Organizations("") {
		all[o.Plan] = Members{all[o.Plan].Tenants, all[o.Plan].Organizations + 1}
	}
	return all
}

// Reserved returns the total reservation of organizations and tenants across both classes.
func (v View) Reserved() cell.Rate { return v.head.reserved[0] + v.head.reserved[1] }

// ReservedByClass is like [View.Reserved], by Class.Index.
func (v View) ReservedByClass() [2]cell.Rate { return v.head.reserved }

// enroll changes a member's plan and overrides, and inherits all other settings from the plan.
// given names the settings that were just set in values.
func (s *State) enroll(
	m *Membership, values *tenancy.TenantPolicy, c command.PlanChange, given tenancy.Settings,
) error {
	m.overrides = m.Overrides(*values)&^c.Inherit | c.Override | given
	set(&m.Plan, c.ID)
	if m.Plan == "" {
		*values, m.overrides = values.Inherit(new(tenancy.BasePolicy()), m.overrides), 0
		return values.Check()
	}

	plan, ok := s.plans.Get(string(m.Plan))
	if !ok {
		return &NotFoundError{KindPlan, string(m.Plan)}
	}

	m.Plan = plan.ID // all members share the one string
	*values = values.Inherit(&plan.Policy, m.overrides)
	if m.overrides == 0 {
		return nil // the plan was checked
	}
	return values.Check()
}

func (s *State) enrollOrganization(
	o *Organization, c command.PlanChange, given tenancy.Settings,
) error {
	values := o.Policy.Values()
	err := s.enroll(&o.Membership, &values, c, given)
	o.Policy = o.Policy.Inherit(&values, 0)
	return err
}

func (s *State) setPlan(spec command.PlanSpec) error {
	p, ok := s.View().Plan(spec.ID)
	if !ok && s.plans.Len() >= PlansMax {
		return full("plans_max",
			s.plans.Len(), PlansMax, "use overrides for individual tenants").Refused
	}
	if err := s.checkBudgetList(p.Policy.Budgets, spec.Policy.Budgets); err != nil {
		return err
	}
	if !ok {
		p.Created = s.head.clock
	}

	if old, ok := s.View().DefaultPlan(); ok && spec.Default {
		old.Default, old.Updated = false, s.head.clock
		s.plans.Put(old)
	}

	p.PlanSpec, p.Updated = spec, s.head.clock
	s.plans.Put(p)
	return nil
}

func (s *State) deletePlans(ids []tenancy.PlanID) error {
	if len(ids) == 0 {
		return nil
	}

	members := s.View().Members()
	for _, id := range ids {
		p, ok := s.View().Plan(id)
		if !ok {
			return &NotFoundError{KindPlan, string(id)}
		}
		if m, used := members[id]; used {
			by := fmt.Sprintf("tenants (%d) or organizations (%d)", m.Tenants, m.Organizations)
			return &InUseError{KindPlan, string(id), by, "give them another plan first"}
		}
		s.plans.Drop(p)
	}
	return nil
}

func (s *State) restorePlan(p Plan) error {
	_, other := s.View().DefaultPlan()
	if p.ID == "" || s.plans.Has(string(p.ID)) || (other && p.Default) {
		return badSnapshot("plan %q appears twice, has no id or is a second default", p.ID)
	}
	s.plans.Put(p)
	return nil
}

func (s *State) restoreMembership(m Membership) error {
	if m.Plan != "" && !s.plans.Has(string(m.Plan)) {
		return badSnapshot("plan %q is missing", m.Plan)
	}
	return nil
}
