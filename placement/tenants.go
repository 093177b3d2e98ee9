package placement

import (
	"cmp"
	"iter"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// Tenants is where a snapshot reads tenants from. A [Tenant] takes kilobytes, most of it its
// profile, so a snapshot keeps none.
type Tenants struct {
	// Len is how many there are at most.
	Len int
	// All yields them in the order of their ids. Each is needed only until the next.
	All iter.Seq[*Tenant]
	// Profile returns the profile of one of them, for as long as the snapshot is used.
	Profile func(cell.TenantID) *Profile
}

func tenantsIn(tenants []Tenant) Tenants {
	sorted := sortedBy(tenants, func(t *Tenant) cell.TenantID { return t.ID })
	profile := func(id cell.TenantID) *Profile {
		i, ok := slices.BinarySearchFunc(sorted, id, func(t *Tenant, id cell.TenantID) int {
			return cmp.Compare(t.ID, id)
		})
		if !ok {
			return &Profile{}
		}
		return &sorted[i].Profile
	}
	return Tenants{Len: len(sorted), All: slices.Values(sorted), Profile: profile}
}

// tenantFacts is what a snapshot keeps of a [Tenant].
type tenantFacts struct {
	ID           cell.TenantID
	Organization cell.OrganizationID
	Rules        *Rules
	Reserved     cell.Rate
	Home         cell.ID
	Since        cell.Instant
	Bytes        int64
}

func (s *Snapshot) factsOf(t *Tenant) tenantFacts {
	f := tenantFacts{t.ID, t.Organization, &s.noRules, t.Reserved, t.Home, t.Since, t.Bytes}
	if r := &t.Rules; len(r.Require) > 0 || r.Apart != "" || r.ComputeMin != 0 || r.Cell != "" {
		f.Rules = new(*r)
	}
	return f
}

// Add makes the snapshot know a tenant without a home that was created after it, so that
// [Snapshot.Assume] can count it. It does nothing for one that is known. Wherever tenants are in
// the order of their ids, those that were added come last.
func (s *Snapshot) Add(t Tenant) {
	if s.tenant(t.ID) == none {
		t.Home, s.added[t.ID] = "", len(s.tenants)
		s.enroll(&t)
	}
}

func (s *Snapshot) enroll(t *Tenant) {
	st := s.newTenantState(t)
	if s.tenants = append(s.tenants, st); st.of != nil {
		st.of.tenants++
	}
}

// days hands out days that nobody changes. Those that are the same in every hour are shared, as an
// idle tenant's is, and a sum of such.
type days map[Load]*Day

func (flat days) of(d *Day) *Day {
	const sharedMax = 1024 // forgetting them costs only further copies
	if slices.ContainsFunc(d[1:], func(l Load) bool { return l != d[0] }) {
		return new(*d)
	}
	one := flat[d[0]]
	if one == nil {
		if len(flat) >= sharedMax {
			clear(flat)
		}
		one = new(*d)
		flat[d[0]] = one
	}
	return one
}
