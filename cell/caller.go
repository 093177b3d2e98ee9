package cell

import (
	"fmt"
	"slices"
	"strings"
)

// Permission is one action that an API key may allow. The numbers are part of the control plane's
// log format.
type Permission uint8

// The permissions. The command line and the API call them scopes.
const (
	PermissionSubmit  Permission = 1 // submit, cancel, retry
	PermissionRead    Permission = 2 // get, list, wait, explain
	PermissionWork    Permission = 3 // lease and report
	PermissionOperate Permission = 4 // inspect cells and operate the cluster
	PermissionAdmin   Permission = 5 // manage tenants and API keys

	// PermissionProvision creates tenants and sets their plans.
	PermissionProvision Permission = 6
)

// Permissions lists every permission.
func Permissions() []Permission {
	return []Permission{
		PermissionSubmit, PermissionRead, PermissionWork, PermissionOperate, PermissionAdmin,
		PermissionProvision,
	}
}

func (p Permission) String() string {
	switch p {
	case PermissionSubmit:
		return "submit"
	case PermissionRead:
		return "read"
	case PermissionWork:
		return "work"
	case PermissionOperate:
		return "operate"
	case PermissionAdmin:
		return "admin"
	case PermissionProvision:
		return "provision"
	default:
		return fmt.Sprintf("permission(%d)", uint8(p))
	}
}

// OfPlatformOnly reports whether p is restricted to platform API keys, so that no tenant's key may
// hold it.
func (p Permission) OfPlatformOnly() bool {
	return p == PermissionOperate || p == PermissionAdmin || p == PermissionProvision
}

// ParsePermission returns the permission named s. It returns a *[FieldError] for any other word.
func ParsePermission(field, s string) (Permission, error) {
	var names []string
	for _, p := range Permissions() {
		if s == p.String() {
			return p, nil
		}
		names = append(names, p.String())
	}
	return 0, Invalidf(field, "use one or more of "+strings.Join(names, ", "),
		"%.40q is not a scope", s)
}

// Caller is the authenticated identity behind a request. It is read-only once created.
type Caller struct {
	Key         string   // the API key's ID, for logs
	Tenant      TenantID // the tenant it acts for; empty for the platform
	Permissions []Permission
	Operations  []Operation // the operations it may lease; all if empty

	// Organization is set for an organization's API key, which acts for that organization's
	// tenants.
	Organization OrganizationID `json:",omitempty"`
	// Named is set if the request named Tenant and the API key is not that tenant's own.
	Named bool `json:",omitempty"`
	// Epoch is an epoch that Tenant had when the request was authenticated. It tells the tenant from
	// a later one with the same id. It is 0 if unknown.
	Epoch Epoch `json:",omitempty"`
}

// Predates reports whether the caller acts for the tenant that was deleted at that epoch.
func (c Caller) Predates(deleted Epoch) bool { return c.Epoch != 0 && c.Epoch < deleted }

// Operates reports whether the caller acts for a tenant as an operator. Such requests are audited.
func (c Caller) Operates() bool {
	return c.Named && (c.May(PermissionOperate) || c.May(PermissionAdmin))
}

// Bounded returns the tenant whose limits the caller's requests count against. It is empty for an
// operator, whose requests must succeed while the tenant is at its limits.
func (c Caller) Bounded() TenantID {
	if c.Operates() {
		return ""
	}
	return c.Tenant
}

// May reports whether the caller's key allows p.
func (c Caller) May(p Permission) bool { return slices.Contains(c.Permissions, p) }

// MayLease reports whether the caller's key allows leasing jobs of op.
func (c Caller) MayLease(op Operation) bool {
	return c.May(PermissionWork) && (len(c.Operations) == 0 || slices.Contains(c.Operations, op))
}
