package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// LaneAccount returns a lane's account in a form that can be persisted, or the zero account if the
// tenant is unknown.
func (s *Scheduler) LaneAccount(id cell.Lane) cell.LaneAccount {
	if n := s.tree.Tenant(id.Tenant); n != nil {
		return s.tree.LaneAccount(n.Lane(id.Class))
	}
	return cell.LaneAccount{}
}

// Overdrawn returns how far a lane has exceeded its share of spare capacity. Other lanes go first
// until each has received as much, scaled by its weight.
func (s *Scheduler) Overdrawn(id cell.Lane) cell.Cost {
	n := s.tree.Tenant(id.Tenant)
	if n == nil || s.fifoTenant != nil {
		return 0
	}
	own := s.tree.Standing(n.Lane(id.Class)).Own
	each := float64(s.cfg.Quantum) * float64(own.Weight) / float64(cell.WeightDefault)
	return cell.Cost(min(float64(own.Rounds)*each, float64(cell.CostMax)))
}

// RestoreLane restores a lane's account during a rebuild. It returns false if the tenant is
// unknown.
func (s *Scheduler) RestoreLane(id cell.Lane, a cell.LaneAccount) bool {
	n := s.tree.Tenant(id.Tenant)
	if n != nil {
		s.tree.RestoreLane(n.Lane(id.Class), a)
	}
	return n != nil
}

// TenantAccount returns the state of a tenant's limit and credit, or the zero account if the tenant
// is unknown.
func (s *Scheduler) TenantAccount(id cell.TenantID) cell.TenantAccount {
	if n := s.tree.Tenant(id); n != nil {
		return s.tree.TenantAccount(n)
	}
	return cell.TenantAccount{}
}

// RestoreTenant restores a tenant's account during a rebuild. It returns false if the tenant is
// unknown.
func (s *Scheduler) RestoreTenant(id cell.TenantID, a cell.TenantAccount) bool {
	n := s.tree.Tenant(id)
	if n != nil {
		s.tree.RestoreTenant(n, a)
	}
	return n != nil
}

// OrganizationAccount returns an organization's account, or false if it is unknown.
func (s *Scheduler) OrganizationAccount(id cell.OrganizationID) (cell.OrganizationAccount, bool) {
	return s.tree.OrganizationAccount(id)
}

// OrganizationUse returns an organization's usage and demand. See [tree.Tree.OrganizationUse].
func (s *Scheduler) OrganizationUse(
	id cell.OrganizationID, now cell.Instant, jobs int64,
) tenancy.OrganizationUse {
	return s.tree.OrganizationUse(id, now, jobs)
}

// RestoreOrganization restores an organization's account during a rebuild. It returns false if the
// organization is unknown.
func (s *Scheduler) RestoreOrganization(id cell.OrganizationID, a cell.OrganizationAccount) bool {
	return s.tree.RestoreOrganization(id, a)
}

// RestoreStarts sets the recent start times, oldest first, that count against a tenant's start
// rate. It returns false if the tenant is unknown.
func (s *Scheduler) RestoreStarts(id cell.TenantID, at []cell.Instant) bool {
	t := s.tenant(id)
	if t == nil {
		return false
	}
	if c := t.caps; c != nil {
		c.starts = starts{}
		for _, x := range at {
			c.starts.add(x, c.rate)
		}
		s.updateCaps(t)
	}
	s.forgetTenant(t)
	return true
}

// Estimate returns the expected cost of a tenant's jobs of an operation, or the zero estimate if
// there are no samples.
func (s *Scheduler) Estimate(id cell.TenantID, op cell.Operation) cell.Estimate {
	if t := s.tenantOf(id); t != nil {
		return t.estimate(op)
	}
	return cell.Estimate{}
}

// SetEstimate restores the expected cost of a tenant's jobs of an operation during a rebuild. Call
// it for the most recently observed operation last. It returns false if the tenant is unknown.
func (s *Scheduler) SetEstimate(id cell.TenantID, op cell.Operation, e cell.Estimate) bool {
	t := s.tenant(id)
	if t == nil {
		return false
	}
	s.learn(t, op, e)
	if r := &t.estimates[0].runs; r.sum == 0 && s.cfg.OverrunMin > 0 && e.Samples > 0 {
		// Cost is slot time here, so it also gives the run time.
		seconds := float32(e.Mean) / 1e6
		r.sum, r.squares = float32(e.Samples)*seconds, float32(e.Samples)*seconds*seconds
		s.reclassify(t, op)
	}
	return true
}

// Observe records the actual cost of a tenant's job. It returns false if the tenant is unknown.
func (s *Scheduler) Observe(id cell.TenantID, op cell.Operation, cost cell.Cost) bool {
	t := s.tenant(id)
	if t == nil {
		return false
	}
	s.learn(t, op, t.estimate(op).Observe(cost))
	return true
}
