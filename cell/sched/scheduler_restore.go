package sched

import (
	"iter"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

// Saved is the stored state of a tenant or an organization. Any part may be nil.
type Saved struct {
	Tenant  cell.TenantID
	Lanes   [2]*cell.LaneAccount // by cell.Class.Index
	Account *cell.TenantAccount
	// Estimates yields the most recently observed operation last.
	Estimates iter.Seq2[cell.Operation, cell.Estimate]
	// Starts yields the start times that count against the start rate, oldest first.
	Starts iter.Seq[cell.Instant]
	// Spending is the usage of the budgets that are not shared. It also resets the throttles.
	Spending iter.Seq2[budget.Account, *budget.Window]

	Organization        cell.OrganizationID
	OrganizationAccount *cell.OrganizationAccount
}

// SavedLane returns the state that consists of one lane's account.
func SavedLane(id cell.Lane, account cell.LaneAccount) Saved {
	saved := Saved{Tenant: id.Tenant}
	saved.Lanes[id.Class.Index()] = &account
	return saved
}

// Restore loads the parts of saved that are not nil, after an election, a migration or a deletion.
// It ignores a tenant or an organization whose policy has not been set.
func (s *Scheduler) Restore(saved Saved) {
	if saved.OrganizationAccount != nil {
		s.restoreOrganization(saved.Organization, *saved.OrganizationAccount)
	}
	for i, class := range cell.Classes() {
		if account := saved.Lanes[i]; account != nil {
			s.restoreLane(cell.Lane{Tenant: saved.Tenant, Class: class}, *account)
		}
	}
	if saved.Account != nil {
		s.restoreTenant(saved.Tenant, *saved.Account)
	}

	// Estimates precede spending, because they decide whether a job fits in its budget.
	if saved.Estimates != nil {
		for op, estimate := range saved.Estimates {
			s.setEstimate(saved.Tenant, op, estimate)
		}
	}
	if saved.Starts != nil {
		s.restoreStarts(saved.Tenant, slices.Collect(saved.Starts))
	}
	if saved.Spending != nil {
		s.restoreSpending(saved.Tenant, saved.Spending)
	}
}

// restoreOrganization restores an organization's account during a rebuild. It returns false if the
// organization is unknown.
func (s *Scheduler) restoreOrganization(id cell.OrganizationID, a cell.OrganizationAccount) bool {
	return s.tree.RestoreOrganization(id, a)
}

// restoreLane restores a lane's account during a rebuild. It returns false if the tenant is
// unknown.
func (s *Scheduler) restoreLane(id cell.Lane, a cell.LaneAccount) bool {
	n := s.tree.Tenant(id.Tenant)
	if n != nil {
		s.tree.RestoreLane(n.Lane(id.Class), a)
	}
	return n != nil
}

// restoreTenant restores a tenant's account during a rebuild. It returns false if the tenant is
// unknown.
func (s *Scheduler) restoreTenant(id cell.TenantID, a cell.TenantAccount) bool {
	n := s.tree.Tenant(id)
	if n != nil {
		s.tree.RestoreTenant(n, a)
	}
	return n != nil
}

// setEstimate restores the expected cost of a tenant's jobs of an operation during a rebuild. Call
// it for the most recently observed operation last. It returns false if the tenant is unknown.
func (s *Scheduler) setEstimate(id cell.TenantID, op cell.Operation, e cell.Estimate) bool {
	t := s.tenant(id)
	if t == nil {
		return false
	}
	s.learn(t, op, e)
	s.headroom.recount(t.node)
	if r := &t.estimates[0].runs; r.sum == 0 && s.cfg.OverrunMin > 0 && e.Samples > 0 {
		// Cost is slot time here, so it also gives the run time.
		seconds := float32(e.Mean) / 1e6
		r.sum, r.squares = float32(e.Samples)*seconds, float32(e.Samples)*seconds*seconds
		s.ranks.reclassify(t, s.offers.operations[op])
	}
	return true
}

// restoreStarts sets the recent start times, oldest first, that count against a tenant's start
// rate. It returns false if the tenant is unknown.
func (s *Scheduler) restoreStarts(id cell.TenantID, at []cell.Instant) bool {
	t := s.tenant(id)
	if t == nil {
		return false
	}

	if c := t.caps; c != nil {
		c.starts = starts{}
		for _, x := range at {
			c.starts.add(x, c.rate)
		}
		s.ranks.updateCaps(t)
	}

	s.forgetTenant(t)
	return true
}

// restoreSpending replaces a tenant's usage of the budgets that are not shared, and forgets its
// throttles. It is for a rebuild, a migration and a deletion.
func (s *Scheduler) restoreSpending(
	id cell.TenantID, accounts iter.Seq2[budget.Account, *budget.Window],
) {
	if t := s.tenantOf(id); t != nil && t.gates() != nil {
		*t.gates() = gates{starts: t.gates().starts}
	}

	for a, w := range accounts {
		s.gates.restoreAccount(id, a, w)
	}

	if t := s.tenantOf(id); t != nil {
		s.upkeep.beginCall()
		s.queues.reopenGates(t)
	}
}
