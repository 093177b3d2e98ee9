package console

import (
	"context"
	"time"

	"connectrpc.com/connect"
)

// replayTimeout bounds a page that replays recorded work, and an action on many jobs.
const replayTimeout = time.Minute

// routes lists the pages.
func routes() []route {
	const jobs, tenants = "Jobs", "Tenants"
	return []route{
		{path: "{$}", tab: "Overview", build: homePage},
		{path: "problems", tab: "Overview", build: forOperators(problemsPage)},
		{path: "find", build: ofTenantOrAll(findPage)},
		{path: "tenants", tab: tenants, sub: "tenants", build: forOperators(tenantsPage)},
		{path: "tenant", tab: tenants, ownTab: "Overview", build: ofTenant(tenantPage)},
		{path: "contract", tab: tenants, ownTab: "SLO report", build: ofTenant(contractPage)},
		{path: "plans", tab: tenants, sub: "plans", build: forOperators(plansPage)},
		{path: "plan", tab: tenants, sub: "plans", build: forOperators(planPage)},
		{path: "budgets", tab: tenants, sub: "budgets", build: forOperators(budgetsPage)},
		{path: "budget", tab: tenants, sub: "budgets", build: forOperators(budgetPage)},
		{path: "jobs", tab: jobs, sub: "jobs", build: ofTenantOrAll(jobsPage)},
		{path: "job", tab: jobs, sub: "jobs", build: ofTenantOrAll(jobPage)},
		{path: "payload", tab: jobs, sub: "jobs", build: ofTenant(payloadPage)},
		{path: "failures", tab: jobs, sub: "failures", build: ofTenantOrAll(failuresPage)},
		{path: "operations", tab: jobs, sub: "operations", build: forOperators(operationsPage)},
		{path: "schedules", tab: jobs, sub: "schedules", build: ofTenantOrAll(schedulesPage)},
		{path: "schedule", tab: jobs, sub: "schedules", build: ofTenant(schedulePage)},
		{path: "plan-schedule", tab: jobs, sub: "schedules", build: forOperators(planSchedulePage)},
		{path: "batches", tab: jobs, sub: "batches", build: ofTenantOrAll(batchesPage)},
		{path: "batch", tab: jobs, sub: "batches", build: ofTenant(batchPage)},
		{path: "bulks", tab: jobs, sub: "bulks", build: ofTenantOrAll(bulksPage)},
		{path: "bulk", tab: jobs, sub: "bulks", build: ofTenantOrAll(bulkPage)},
		{path: "cells", tab: "Cells", build: forOperators(cellsPage)},
		{path: "placement", tab: "Placement", build: forOperators(placementPage)},
		{path: "workers", tab: "Workers", build: forOperators(workersPage)},
		{path: "incident", tab: "Incident", build: forOperators(incidentPage), timeout: replayTimeout},
		{path: "audit", tab: "Audit", build: forOperators(auditPage)},
		{path: "", build: missingPage},
	}
}

// tabs returns the navigation for a caller.
func tabs(c Caller, singleServer bool) []link {
	switch {
	case c.Operator():
		all := []link{{"Overview", Prefix}, {"Tenants", href("tenants")}, {"Jobs", href("jobs")}}
		if !singleServer {
			all = append(all, link{"Cells", href("cells")}, link{"Placement", href("placement")})
		}
		return append(all, link{"Workers", href("workers")}, link{"Incident", href("incident")},
			link{"Audit", href("audit")})
	case c.Tenant != "":
		return []link{{"Overview", Prefix}, {"Jobs", href("jobs")}, {"SLO report", href("contract")}}
	default:
		return []link{{"Overview", Prefix}, {"Jobs", href("jobs")}}
	}
}

type subtab struct {
	link
	Current bool
	Leave   bool // it leaves the tenant, instead of opening another section
}

// subtabs returns the second level of the navigation. Its links stay within the given tenant.
func subtabs(c Caller, rt route, tenant string) (out []subtab) {
	add := func(text, path, tenant string) {
		out = append(out, subtab{link: link{text, href(path, "tenant", tenant)}, Current: path == rt.sub})
	}
	switch {
	case rt.sub == "":
	case rt.tab == "Jobs":
		add("Jobs", "jobs", tenant)
		add("Failures", "failures", tenant)
		if c.Operator() {
			add("Operations", "operations", "")
		}

		add("Schedules", "schedules", tenant)
		add("Batches", "batches", tenant)
		add("Bulk operations", "bulks", tenant)
		if tenant != "" && c.Operator() {
			out = append(out, subtab{link: link{"Show all tenants", href(rt.sub)}, Leave: true})
		}
	case c.Operator():
		add("Tenants", "tenants", "")
		add("Plans", "plans", "")
		add("Budgets", "budgets", "")
	}
	return out
}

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

// A tenantBuilder makes a page whose calls all act for one tenant, or for all if tenant is empty.
type tenantBuilder func(ctx context.Context, v *visit, tenant string) (*page, error)

// ofTenant builds a page of one tenant. If the URL names none, it asks the user to choose one.
func ofTenant(build tenantBuilder) builder {
	return func(ctx context.Context, v *visit) (*page, error) {
		if v.Tenant == "" && v.get("tenant") == "" {
			p := &page{template: "choose", Title: "Choose a tenant", Data: v.without("tenant")}
			p.Lead = "This page shows one tenant at a time."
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
