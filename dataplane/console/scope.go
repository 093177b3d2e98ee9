package console

import (
	"context"
	"net/url"

	"connectrpc.com/connect"
)

// forOperators rejects other users with one clear message, before the API would reject each call.
func forOperators(build builder) builder {
	return func(ctx context.Context, v *visit) (*page, error) {
		if !v.Operator() {
			return nil, errOperatorsOnly()
		}
		return build(ctx, v)
	}
}

func errOperatorsOnly() error {
	return reject(connect.CodePermissionDenied,
		"this page is for operators: sign in with the operate or admin scope")
}

func forAdmins(build builder) builder {
	return func(ctx context.Context, v *visit) (*page, error) {
		if !v.admin() {
			return nil, reject(connect.CodePermissionDenied,
				"this page is for administrators: sign in with the admin scope")
		}
		return build(ctx, v)
	}
}

// A tenantBuilder makes a page whose calls all act for one tenant, or for all if tenant is empty.
type tenantBuilder func(ctx context.Context, v *visit, tenant string) (*page, error)

// ofTenant builds a page of one tenant. If the URL names none, it asks the user to choose one.
func ofTenant(build tenantBuilder) builder {
	return func(ctx context.Context, v *visit) (*page, error) {
		if v.Tenant == "" && v.get("tenant") == "" {
			p := &page{template: "choose", Title: "Choose a tenant", Data: v.without("tenant")}
			p.Headline, p.Lead = "Choose a tenant.", "This page shows one tenant at a time."
			return p, nil
		}
		tenant, err := v.tenant()
		if err != nil {
			return nil, err
		}
		return build(forTenant(ctx, tenant), v, tenant)
	}
}

// ofTenantOrAll is like [ofTenant], but an operator who names no tenant gets all of them.
func ofTenantOrAll(build tenantBuilder) builder {
	return func(ctx context.Context, v *visit) (*page, error) {
		if v.allTenants() {
			return build(ctx, v, "")
		}
		return ofTenant(build)(ctx, v)
	}
}

func (v *visit) allTenants() bool { return v.Operator() && v.get("tenant") == "" }

// scope returns the tenant that an action is for, or "" for all tenants, with a context for its
// calls.
func (v *visit) scope(ctx context.Context) (context.Context, string, error) {
	if v.allTenants() {
		return ctx, "", nil
	}
	tenant, err := v.tenant()
	return forTenant(ctx, tenant), tenant, err
}

// without returns the query without one parameter.
func (v *visit) without(name string) url.Values {
	q := url.Values{}
	for other, values := range v.query {
		if other != name {
			q[other] = values
		}
	}
	return q
}
