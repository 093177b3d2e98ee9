package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/internal/codec"
	"github.com/fairlead/fairlead/placement"
)

// Tenant is a tenant's record.
type Tenant struct {
	// Policy is the part that cells need, including the id. It lacks the plan's schedules, which
	// [View.PolicyIn] adds.
	Policy      tenancy.TenantPolicy
	DisplayName string
	Created     cell.Instant
	Updated     cell.Instant
	// Rules constrain the tenant's placement. Their labels are shared and must not be modified.
	Rules placement.Rules
	Membership
}

func (t *Tenant) fields(w *codec.Wire) {
	codec.Text(w, 1, &t.Policy.Tenant)
	codec.Text(w, 2, &t.DisplayName)
	codec.Number(w, 3, &t.Policy.Weight)
	codec.Number(w, 4, &t.Policy.BacklogJobsMax)
	codec.Number(w, 5, &t.Policy.BacklogBytesMax)
	codec.Number(w, 6, &t.Policy.Epoch)
	codec.Number(w, 7, &t.Created)
	codec.Number(w, 8, &t.Updated)
	codec.Text(w, 9, &t.Policy.Organization)
	codec.Pair(w, 10, &t.Policy.Reservation, codec.Number)
	codec.Number(w, 12, &t.Policy.Limit)
	codec.Credit(w, 13, &t.Policy.Credit)
	codec.Number(w, 16, &t.Policy.RunningMax)
	codec.Starts(w, 17, &t.Policy.Starts)
	codec.Rules(w, 19, &t.Rules)
	codec.Number(w, 23, &t.Policy.Groups)
	codec.Terms(w, 24, &t.Policy.Terms)
	codec.Text(w, 25, &t.Policy.Pauses)
	codec.Text(w, 26, &t.Policy.Quotas)
	membershipField(w, 27, &t.Membership)
	codec.Text(w, 40, &t.Policy.DataKey)
	codec.Text(w, 50, &t.Policy.QuotaResets)
	codec.TextSettings(w, &t.Policy)
	codec.Number(w, 122, &t.Policy.PlanJoined)
	codec.Restore(w, &t.Policy.Restore)
}

// ID returns the tenant's id.
func (t Tenant) ID() cell.TenantID { return t.Policy.Tenant }

// Equal reports whether t and o are the same.
func (t Tenant) Equal(o Tenant) bool {
	return t.Policy == o.Policy && t.DisplayName == o.DisplayName && t.Created == o.Created &&
		t.Updated == o.Updated &&
		t.Rules.Apart == o.Rules.Apart && t.Rules.ComputeMin == o.Rules.ComputeMin &&
		t.Rules.Cell == o.Rules.Cell &&
		slices.Equal(t.Rules.Require, o.Rules.Require) && t.Membership == o.Membership
}

// Tenant returns the tenant, if there is one.
func (v View) Tenant(id cell.TenantID) (Tenant, bool) {
	return v.tenant(id)
}

// Tenants returns the tenants whose id is above after, ordered by id.
func (v View) Tenants(after cell.TenantID) iter.Seq[Tenant] {
	return tenantsOf(v.tenants.After(string(after)))
}

// TenantsOf returns the tenants of the organization whose id is above after, ordered by id.
func (v View) TenantsOf(id cell.OrganizationID, after cell.TenantID) iter.Seq[Tenant] {
	return tenantsOf(v.tenants.Under(byOrganization, string(id), string(after)))
}

// TenantsLen returns how many tenants there are.
func (v View) TenantsLen() int { return v.tenants.Len() }

// TenantsAlike returns the tenants whose ids equal id ignoring case, including an exact match,
// ordered by id.
func (v View) TenantsAlike(id cell.TenantID) iter.Seq[Tenant] {
	folded := cell.FoldID(string(id))
	rows := slices.Collect(v.tenants.Under(byFold, folded, ""))
	lower := strings.ToLower(folded)
	if row, ok := v.tenants.Get(lower); ok && lowerCase(row.id) && cell.FoldID(lower) == folded {
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b tenantRow) int { return cmp.Compare(a.id, b.id) })
	return tenantsOf(slices.Values(rows))
}

func (s *State) createTenant(c command.CreateTenant) Result {
	t := Tenant{
		Policy: c.Policy(), DisplayName: c.DisplayName, Created: s.head.clock, Updated: s.head.clock,
		Rules: c.Rules,
	}
	t.Policy.Epoch = s.firstEpoch()
	if err := s.enrollTenant(&t, c.Plan, 0); err != nil {
		return Result{Refused: err}
	}

	if old, ok := s.View().Tenant(c.Tenant); ok {
		// Detect a retry by a proposer that did not learn the outcome. The identical timestamp
		// distinguishes it from another caller's command. A retry whose timestamp was behind the
		// log's clock is rejected, which is safe. Placement and pauses since creation are ignored.
		t.Policy.Epoch, t.Policy.Groups, t.Policy.Pauses = old.Policy.Epoch, old.Policy.Groups, old.Policy.Pauses
		t.Policy.DataKey, t.Policy.QuotaResets = old.Policy.DataKey, old.Policy.QuotaResets
		t.Policy.PlanJoined = old.Policy.PlanJoined
		t.Created, t.Updated = old.Created, old.Updated
		if t.Equal(old) && c.Time == old.Created {
			return Result{Tenant: old, Repeated: true}
		}
		return Result{Refused: &ExistsError{KindTenant, string(c.Tenant)}}
	}

	err := cmp.Or(
		s.checkTenantLimit(c.Tenant),
		s.checkBudgetList("", c.Values.Budgets),
		s.fits(tenancy.TenantPolicy{}, t.Policy, c.Capacity),
	)
	if err != nil {
		return Result{Refused: err}
	}
	if err := s.chargeFirstUse(c.FirstUse); err != nil {
		return Result{Refused: err}
	}

	s.putTenant(tenancy.TenantPolicy{}, t)
	s.unplaced.Put(t.ID())
	return Result{Tenant: t}
}

func (s *State) checkTenantLimit(id cell.TenantID) error {
	if s.tenants.Len() >= TenantsMax {
		return full(limitTenants, s.tenants.Len(), TenantsMax,
			"run a second cluster for more tenants").Refused
	}
	return cmp.Or(s.checkNotDeleting(id), s.checkRecovered(id))
}

func (s *State) updateTenant(c command.UpdateTenant) Result {
	old, ok := s.View().Tenant(c.Tenant)
	if !ok {
		return notFound(KindTenant, c.Tenant)
	}

	t := old
	t.Policy = c.Onto(t.Policy)
	if err := s.checkBudgetList(old.Policy.Budgets, t.Policy.Budgets); err != nil {
		return Result{Refused: err}
	}

	set(&t.DisplayName, c.DisplayName)
	set(&t.Rules, c.Rules)
	if err := s.enrollTenant(&t, c.Plan, c.Given()); err != nil {
		return Result{Refused: err}
	}
	if err := s.fits(old.Policy, t.Policy, c.Capacity); err != nil {
		return Result{Refused: err}
	}

	t.Updated = s.head.clock
	s.putTenant(old.Policy, t)
	return Result{Tenant: t}
}

func (s *State) resetQuota(c command.ResetQuota) Result {
	if c.Shared() {
		return Result{}
	}
	t, ok := s.View().Tenant(c.Tenant)
	if !ok {
		return notFound(KindTenant, c.Tenant)
	}

	exists := func(id cell.BudgetID) bool {
		_, found := s.View().Budget(id)
		return found
	}
	switch resets := t.Policy.QuotaResets; {
	case c.Budget == "":
		t.Policy.QuotaResets = resets.With(s.head.clock, t.Policy.Quotas, c.Filter)
	case exists(c.Budget):
		t.Policy.QuotaResets = resets.WithBudget(s.head.clock, c.Budget, exists)
	default:
		return notFound(KindBudget, c.Budget)
	}

	t.Updated = s.head.clock
	s.storeTenant(t)
	return Result{Tenant: t}
}

func (s *State) pauseTenant(c command.PauseTenant) Result {
	return s.updatePauses(c.Tenant, func(ps tenancy.Pauses) (tenancy.Pauses, error) { return c.Onto(ps, s.head.clock) })
}

func (s *State) resumeTenant(c command.ResumeTenant) Result {
	return s.updatePauses(c.Tenant, func(ps tenancy.Pauses) (tenancy.Pauses, error) { return c.Onto(ps), nil })
}

// updatePauses changes a tenant's pauses. A change without effect counts as a repeat, not an error,
// so pausing is idempotent.
func (s *State) updatePauses(id cell.TenantID, change func(tenancy.Pauses) (tenancy.Pauses, error)) Result {
	t, ok := s.View().Tenant(id)
	if !ok {
		return notFound(KindTenant, id)
	}

	pauses, err := change(t.Policy.Pauses)
	switch {
	case err != nil:
		return Result{Refused: err}
	case pauses == t.Policy.Pauses:
		return Result{Tenant: t, Repeated: true}
	}

	t.Policy.Pauses, t.Updated = pauses, s.head.clock
	s.storeTenant(t)
	return Result{Tenant: t}
}

// fits returns an error if a tenant's policy does not fit alongside the others. old is the tenant's
// previous policy.
func (s *State) fits(old, policy tenancy.TenantPolicy, capacity [2]cell.Rate) error {
	if policy.Organization != "" {
		o, ok := s.View().Organization(policy.Organization)
		if !ok {
			return &NotFoundError{KindOrganization, string(policy.Organization)}
		}

		others := o.Reserved
		if old.Organization == policy.Organization {
			others = [2]cell.Rate{others[0] - old.Reservation[0], others[1] - old.Reservation[1]}
		}
		if err := policy.CheckWithin(o.Policy, others); err != nil {
			return err
		}
	}

	_, reserved := s.reservationsAfter(old, policy)
	return s.checkCapacity(reserved, capacity)
}

// putTenant stores t and updates the reservation sums. old is the previous policy, or zero for a
// new tenant.
func (s *State) putTenant(old tenancy.TenantPolicy, t Tenant) {
	changed, reserved := s.reservationsAfter(old, t.Policy)
	for _, o := range changed {
		s.organizations.Put(o)
	}
	s.head.reserved = reserved
	s.storeTenant(t)
}

// reservationsAfter returns the changed organizations and the total reservations that result from
// replacing a tenant's old policy.
func (s *State) reservationsAfter(
	old, policy tenancy.TenantPolicy,
) (changed []Organization, reserved [2]cell.Rate) {
	reserved = s.head.reserved
	if old.Organization == policy.Organization && old.Reservation == policy.Reservation {
		return nil, reserved
	}

	add := func(id cell.OrganizationID, rates [2]cell.Rate, sign cell.Rate) {
		if id == "" {
			for i, r := range rates {
				reserved[i] += sign * r
			}
			return
		}

		at := slices.IndexFunc(changed, func(o Organization) bool { return o.ID() == id })
		if at < 0 {
			o, ok := s.View().Organization(id)
			if !ok {
				panic("state: a tenant's organization is missing: " + string(id))
			}
			at, changed = len(changed), append(changed, o)
		}

		o := &changed[at]
		before := o.reserves()
		for i, r := range rates {
			o.Reserved[i] += sign * r
			reserved[i] += o.reserves()[i] - before[i]
		}
	}
	add(old.Organization, old.Reservation, -1)
	add(policy.Organization, policy.Reservation, 1)
	return changed, reserved
}

// checkCapacity returns a *[cell.FieldError] if a class's reservations would grow and exceed its
// capacity. A class that is already over capacity may be lowered in steps.
func (s *State) checkCapacity(reserved, capacity [2]cell.Rate) error {
	for i, r := range reserved {
		if capacity[i] == 0 || r <= capacity[i] || r <= s.head.reserved[i] {
			continue
		}
		class := cell.Classes()[i].String()
		return cell.Invalidf("reservation_"+class,
			fmt.Sprintf("reserve at most %v more, or give the class more capacity",
				max(0, capacity[i]-s.head.reserved[i])),
			"brings the class's reservations to %v, but the limit is %v", r, capacity[i])
	}
	return nil
}
