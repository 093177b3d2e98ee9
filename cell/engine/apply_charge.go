package engine

import (
	"math"

	"github.com/fairlead/fairlead/cell"
)

// applyCharge updates the charge of an attempt that is still running.
func (s *State) applyCharge(f *ChargeFact) Result {
	j, r := s.leased(f.ID, f.Token)
	if r.Err == nil {
		s.touch(j)
		s.charge(j, f.Charged)
	}
	return r
}

// charge sets the current attempt's total charge. A negative total counts as zero, and sums
// saturate.
func (s *State) charge(j *Job, total cell.Cost) {
	if j.Lease.Private {
		return
	}

	total = max(total, 0)
	delta := total - j.Lease.Charged
	s.touchLane(j.Lane)
	j.Lease.Charged = total
	j.Charged = addCost(j.Charged, delta)
	j.Lane.Charged = addCost(j.Lane.Charged, delta)
}

// addCost returns sum+delta, clamped to the range of non-negative costs. sum must not be negative.
func addCost(sum, delta cell.Cost) cell.Cost {
	if delta > math.MaxInt64-sum {
		return math.MaxInt64
	}
	return max(sum+delta, 0)
}

// addResources returns sum+more. Components saturate, and negative ones count as zero.
func addResources(sum, more *cell.Resources) *cell.Resources {
	if more == nil {
		return sum
	}
	var total cell.Resources
	if sum != nil {
		total = *sum
	}
	for i, v := range more {
		total[i] = int64(addCost(cell.Cost(total[i]), cell.Cost(max(v, 0))))
	}
	return &total
}

// applyAccounts stores the entry's scheduler accounts. An account with an unknown owner is skipped,
// because accounts have no result that could carry an error.
func (s *State) applyAccounts(e *Entry) {
	for i := range e.Accounts {
		l := s.Lane(e.Accounts[i].Lane)
		if l == nil {
			continue
		}

		// Charges in the entry that fences a lane still belong to the lane.
		justFenced := l.Mode == cell.ModeFenced && l.Fence == s.index
		if l.isOpen() || justFenced {
			s.touchLane(l)
			l.Account = e.Accounts[i].Account
		}
	}

	for i := range e.TenantAccounts {
		if t := s.directory.tenants[e.TenantAccounts[i].Tenant]; t != nil {
			s.touchTenant(t)
			t.Account = e.TenantAccounts[i].Account
		}
	}

	for i := range e.OrganizationAccounts {
		if o := s.directory.organizations[e.OrganizationAccounts[i].Organization]; o != nil {
			s.touchOrganization(o)
			o.Account = e.OrganizationAccounts[i].Account
		}
	}
}
