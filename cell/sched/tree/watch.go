package tree

import "github.com/fairlead/fairlead/cell"

// WatchLimits registers callbacks that run after a tenant's or an organization's limit starts or
// stops blocking. They must not modify the tree.
func (t *Tree[T]) WatchLimits(tenant func(*Tenant[T]), organization func(cell.OrganizationID)) {
	t.tenantLimited, t.organizationLimited = tenant, organization
}

// Limited reports whether the tenant's limit blocks it. It is up to date while a lane is active.
func (n *Tenant[T]) Limited() bool { return n.limited }

// OrganizationLimited reports whether an organization's limit blocks it. It is up to date while a
// lane of its tenants could run otherwise.
func (t *Tree[T]) OrganizationLimited(id cell.OrganizationID) bool {
	o := t.organizations[id]
	return o != nil && o.limited
}

// Organization returns the tenant's organization, or "" for none.
func (n *Tenant[T]) Organization() cell.OrganizationID {
	if n.organization == nil {
		return ""
	}
	return n.organization.policy.Organization
}
