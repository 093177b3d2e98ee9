package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// LaneAccount returns a lane's account in a form that can be persisted, or the zero account if the
// tenant is unknown.
func (qy Query) LaneAccount(id cell.Lane) cell.LaneAccount {
	if n := qy.s.tree.Tenant(id.Tenant); n != nil {
		return qy.s.tree.LaneAccount(n.Lane(id.Class))
	}
	return cell.LaneAccount{}
}

// Overdrawn returns how far a lane has exceeded its share of spare capacity. Other lanes go first
// until each has received as much, scaled by its weight.
func (qy Query) Overdrawn(id cell.Lane) cell.Cost {
	s := qy.s
	n := s.tree.Tenant(id.Tenant)
	if n == nil || s.fifoTenant != nil {
		return 0
	}
	own := s.tree.Standing(n.Lane(id.Class)).Own
	each := float64(s.cfg.Quantum) * float64(own.Weight) / float64(cell.WeightDefault)
	return cell.Cost(min(float64(own.Rounds)*each, float64(cell.CostMax)))
}

// TenantAccount returns the state of a tenant's limit and credit, or the zero account if the tenant
// is unknown.
func (qy Query) TenantAccount(id cell.TenantID) cell.TenantAccount {
	if n := qy.s.tree.Tenant(id); n != nil {
		return qy.s.tree.TenantAccount(n)
	}
	return cell.TenantAccount{}
}

// OrganizationAccount returns an organization's account, or false if it is unknown.
func (qy Query) OrganizationAccount(id cell.OrganizationID) (cell.OrganizationAccount, bool) {
	return qy.s.tree.OrganizationAccount(id)
}

// OrganizationUse returns an organization's usage and demand. See [tree.Tree.OrganizationUse].
func (qy Query) OrganizationUse(
	id cell.OrganizationID, now cell.Instant, jobs int64,
) tenancy.OrganizationUse {
	return qy.s.tree.OrganizationUse(id, now, jobs)
}

// Estimate returns the expected cost of a tenant's jobs of an operation, or the zero estimate if
// there are no samples.
func (qy Query) Estimate(id cell.TenantID, op cell.Operation) cell.Estimate {
	if t := qy.s.tenantOf(id); t != nil {
		return t.estimate(op)
	}
	return cell.Estimate{}
}
