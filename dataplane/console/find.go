package console

import (
	"context"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// findPage leads from the search field to a job or a tenant.
func findPage(_ context.Context, v *visit) (*page, error) {
	q := v.get("q")
	_, err := cell.ParseJobID("q", strings.ToLower(q))
	switch {
	case err == nil:
		return &page{redirect: href("job", "id", strings.ToLower(q), "tenant", v.get("tenant"))}, nil
	case v.Tenant != "" && q != string(v.Tenant):
		return nil, &cell.FieldError{
			Field: "the search", Problem: "is not a job id",
			Remedy: "paste a full id, which starts with " + cell.JobIDPrefix,
		}
	default:
		return &page{redirect: href("tenant", "tenant", q)}, nil
	}
}

type chooseView struct {
	Job     string
	Choices facts
}

// ofTenant builds a page whose calls all act for one tenant. If the tenant is ambiguous, it asks
// the user to choose one.
func ofTenant(build func(ctx context.Context, v *visit, tenant string) (*page, error)) builder {
	return func(ctx context.Context, v *visit) (*page, error) {
		if v.Tenant == "" && v.get("tenant") == "" {
			return choosePage(ctx, v), nil
		}
		tenant, err := v.tenant()
		if err != nil {
			return nil, err
		}
		return build(forTenant(ctx, tenant), v, tenant)
	}
}

func choosePage(ctx context.Context, v *visit) *page {
	view := &chooseView{Job: v.get("id")}
	p := &page{template: "choose", Title: "Choose a tenant", Data: view}
	p.Headline, p.Lead = "Choose a tenant.", "Jobs are stored and listed per tenant."
	if view.Job != "" {
		p.Headline = "Which tenant owns job " + shortID(view.Job) + "?"
	}
	if !v.Operator() {
		return p
	}
	o, err := overview(ctx, v)
	p.missing("tenants with waiting jobs", err)
	var waiting int64
	for _, c := range o.GetCells() {
		waiting += c.GetWaiting()
	}
	if err == nil {
		p.Mark = jobs(waiting) + " waiting in total"
	}
	for _, party := range notable(o) {
		view.Choices.link(party.GetTenant(),
			className(party.GetClass())+": "+jobs(party.GetWaiting())+" waiting",
			v.with("tenant", party.GetTenant()))
	}
	return p
}
