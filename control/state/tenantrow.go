package state

import (
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/placement"
)

// tenantRow is the stored form of a [Tenant]. It takes a fifth of the memory.
type tenantRow struct {
	id               cell.TenantID
	organization     cell.OrganizationID
	values           *tenantValues
	rules            *placement.Rules // nil for none
	epoch            cell.Epoch
	groups           uint64
	created, updated cell.Instant
	planJoined       cell.Instant
	displayName      string
	dataKey          tenancy.DataKey
}

// tenantValues holds the values that many tenants typically share.
type tenantValues struct {
	policy     tenancy.TenantPolicy // excludes the fields of tenantRow
	membership Membership
}

func (r *tenantRow) tenant() Tenant {
	t := Tenant{
		Policy: r.values.policy, Membership: r.values.membership,
		DisplayName: r.displayName, Created: r.created, Updated: r.updated,
	}
	p := &t.Policy
	p.Tenant, p.Organization, p.DataKey = r.id, r.organization, r.dataKey
	p.Epoch, p.Groups, p.PlanJoined = r.epoch, r.groups, r.planJoined
	if r.rules != nil {
		t.Rules = *r.rules
	}
	return t
}

// storeTenant adds the tenant's row or replaces it.
func (s *State) storeTenant(t Tenant) {
	p := &t.Policy
	row := tenantRow{
		id: p.Tenant, organization: p.Organization, epoch: p.Epoch, groups: p.Groups,
		created: t.Created, updated: t.Updated, displayName: t.DisplayName, dataKey: p.DataKey,
		planJoined: p.PlanJoined,
	}
	p.Tenant, p.Organization, p.DataKey, p.Epoch, p.Groups, p.PlanJoined = "", "", "", 0, 0, 0
	row.values = s.values.of(tenantValues{*p, t.Membership})
	if r := &t.Rules; !r.IsZero() {
		row.rules = new(*r)
	}

	s.head.onHold.Tenants += row.holds() - s.tenants.Ref(string(row.id)).holds()
	s.tenants.Put(row)
}

func (t *tables) tenant(id cell.TenantID) (Tenant, bool) {
	if row := t.tenants.Ref(string(id)); row != nil {
		return row.tenant(), true
	}
	return Tenant{}, false
}

func tenantsOf(rows iter.Seq[tenantRow]) iter.Seq[Tenant] {
	return func(yield func(Tenant) bool) {
		for row := range rows {
			if !yield(row.tenant()) {
				return
			}
		}
	}
}

// lowerCase reports whether id is ASCII without capitals. Most ids are, and case-insensitive
// lookups find those without an index.
func lowerCase(id cell.TenantID) bool {
	return !strings.ContainsFunc(string(id), func(r rune) bool {
		return r >= utf8.RuneSelf || ('A' <= r && r <= 'Z')
	})
}
