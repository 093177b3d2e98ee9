package signin

import (
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
)

// personPrefix distinguishes OIDC users from API keys in the audit log.
const personPrefix = "oidc:"

// person is a user of the identity provider.
type person struct {
	Name   string
	Groups []string // only those with a grant, so that they fit in a cookie
}

// Grant gives scopes to the members of a group.
type Grant struct {
	Group  string
	Scopes []cell.Permission
	Tenant cell.TenantID // empty for the platform
}

// ParseGrant reads GROUP=SCOPE+SCOPE, or GROUP=SCOPE+SCOPE@TENANT. It returns a *cell.FieldError
// for anything else.
func ParseGrant(field, text string) (Grant, error) {
	fault := func(problem string) (Grant, error) {
		return Grant{}, cell.Invalidf(field,
			"write sre=operate or leads=operate+admin, and for a tenant staff=read+submit@acme",
			"has %.100q, %s", text, problem)
	}
	group, granted, ok := strings.CutLast(text, "=") // LDAP names contain '=' too
	g := Grant{Group: strings.TrimSpace(group)}
	if !ok || g.Group == "" {
		return fault("which is not of the form group=scopes")
	}

	scopes, tenant, bound := strings.Cut(granted, "@")
	for name := range strings.SplitSeq(scopes, "+") {
		p, err := cell.ParsePermission(field, strings.TrimSpace(name))
		switch {
		case err != nil:
			return Grant{}, err
		case p == cell.PermissionWork, p == cell.PermissionProvision:
			return fault("but the console does not use the " + p.String() + " scope")
		case bound && p.OfPlatformOnly():
			return fault("but a tenant cannot have the scope " + p.String())
		}
		g.Scopes = append(g.Scopes, p)
	}

	if bound {
		var err error
		if g.Tenant, err = cell.ParseTenantID(field, strings.TrimSpace(tenant)); err != nil {
			return Grant{}, err
		}
	}

	if !hasPages(cell.Caller{Tenant: g.Tenant, Permissions: g.Scopes}) {
		return fault("which needs operate, admin, or read with a tenant")
	}
	return g, nil
}

// caller returns a person's permissions under the current grants. Platform grants take precedence
// over tenant grants, and the first tenant over later ones. Scopes of different owners are never
// combined.
func (o *OIDC) caller(p person) (cell.Caller, error) {
	c := cell.Caller{Key: personPrefix + p.Name}
	for _, g := range o.Grants {
		switch {
		case !slices.Contains(p.Groups, g.Group):
		case c.Permissions == nil || (g.Tenant == "" && c.Tenant != ""):
			c.Tenant, c.Permissions = g.Tenant, g.Scopes
		case g.Tenant == c.Tenant:
			c.Permissions = slices.Concat(c.Permissions, g.Scopes)
		}
	}

	if c.Permissions == nil {
		return c, connect.NewError(connect.CodePermissionDenied, fmt.Errorf(
			"the account %s is not in a group that may use this console: ask the operator", p.Name))
	}

	c.Permissions = slices.Compact(slices.Sorted(slices.Values(c.Permissions)))
	return c, nil
}
