package console

import (
	"context"
	"slices"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/tenantpage"
)

type tenantsView struct {
	Cells []link // empty if there is only one
	Table tenantTable
	Next  string
}

// tenantsPage shows one page of tenants, however many there are. The cells sort and list them,
// except by name: only the control plane knows the tenants that no responding cell serves.
func tenantsPage(ctx context.Context, v *visit) (*page, error) {
	cell, plan, order := v.get("cell"), v.get("plan"), v.get("order")
	view := &tenantsView{}
	p := &page{
		template: "tenants", Title: tenantsTitle(cell, plan), Live: true, Data: view,
		Command: command("tenant list", "plan", plan),
	}
	query := &pb.TenantQuery{Order: order, Plan: plan, PageSize: pageRows, PageToken: v.get("page")}
	o, err := api(v, rpc.NewIncidentServiceClient).GetOverview(ctx,
		&pb.GetOverviewRequest{Cell: cell, Tenants: query})
	if err != nil {
		return nil, err
	}

	p.summary = tenantsSummary(o, cell)
	p.count(o.GetTenants().GetTotalSize(), false)
	view.Table = tenantTableOf(o.GetTenants(), order, "cell", cell, "plan", plan)
	view.Next = v.with("page", o.GetTenants().GetNextPageToken())
	byName := order == tenantpage.ByTenant || len(view.Table.Rows) == 0
	if byName && cell == "" && query.PageToken == "" && (plan == "" || v.has("admin")) {
		p.missing("the list of all tenants", view.listRegistered(ctx, v))
	}

	if cell != "" || len(o.GetCells()) > 1 {
		in := func(name string) string {
			return href("tenants", "cell", name, "plan", plan, "order", order)
		}
		view.Cells = []link{choice("All cells", in(""), cell == "")}
		for _, c := range o.GetCells() {
			view.Cells = append(view.Cells, choice(c.GetCell(), in(c.GetCell()), c.GetCell() == cell))
		}
	}
	return p, nil
}

// choice returns one option of a selector. The selected option has no URL.
func choice(text, to string, chosen bool) link {
	if chosen {
		return link{Text: text}
	}
	return link{text, to}
}

func tenantsTitle(cell, plan string) string {
	title := "Tenants"
	if plan != "" {
		title += " of the plan " + plan
	}
	if cell != "" {
		title += " in " + cell
	}
	return title
}

func tenantsSummary(o *pb.GetOverviewResponse, cell string) summary {
	overall := overviewSummary(o)
	overall.nameFloods(o, nil)
	v := summary{Tone: overall.Tone, Mark: overall.Mark, Headline: overall.Headline}
	if all := o.GetIncidents(); len(all) > 0 && hasMitigations(o, all[0]) {
		v.offer("Compare mitigations", href("incident", "cell", cell))
	} else if v.Tone != toneGood {
		v.offer("Show all problems", Prefix)
	}

	v.silentCells(o.GetTenants().GetMissingCells())
	return v
}

// listRegistered replaces the rows by a page of the control plane's tenants, with their loads.
func (t *tenantsView) listRegistered(ctx context.Context, v *visit) error {
	tenants, next, err := registeredTenants(ctx, v)
	if err != nil || len(tenants) == 0 {
		return err
	}

	query := &pb.TenantQuery{PageSize: 2 * pageRows} // a migrating tenant has two rows
	for _, tenant := range tenants {
		query.Ids = append(query.Ids, tenant.GetId())
	}

	o, err := api(v, rpc.NewIncidentServiceClient).GetOverview(ctx,
		&pb.GetOverviewRequest{Tenants: query})
	t.Table.Rows, t.Next = nil, v.with("after", next)

	for _, tenant := range tenants {
		loads := slices.DeleteFunc(slices.Clone(o.GetTenants().GetRows()),
			func(l *pb.TenantLoad) bool { return l.GetTenant() != tenant.GetId() })
		unknown := len(loads) == 0
		if unknown {
			loads = []*pb.TenantLoad{
				{Tenant: tenant.GetId(), Plan: tenant.GetPlan(), Cell: tenant.GetCell()},
			}
		}

		for _, load := range loads {
			row := tenantRowOf(load)
			row.Name, row.Unknown, row.Split = tenant.GetDisplayName(), unknown, len(loads) > 1
			t.Table.Rows = append(t.Table.Rows, row)
		}
	}
	return err
}

// registeredTenants falls back on placement for an operator who may not list policies.
func registeredTenants(ctx context.Context, v *visit) (all []*pb.Tenant, next string, err error) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	if v.has("admin") {
		list, err := api(v, rpc.NewTenantServiceClient).ListTenants(ctx,
			&pb.ListTenantsRequest{Plan: v.get("plan"), PageSize: pageRows, PageToken: v.get("after")})
		return list.GetTenants(), list.GetNextPageToken(), err
	}

	list, err := api(v, rpc.NewPlacementServiceClient).ShowPlacement(ctx,
		&pb.ShowPlacementRequest{PageSize: pageRows, PageToken: v.get("after")})
	for _, a := range homes(list) {
		all = append(all, &pb.Tenant{Id: a.GetTenant(), Cell: a.GetCell()})
	}
	return all, list.GetNextPageToken(), err
}

func isAffected(a *pb.Attainment) bool { return a.GetBroken() && !selfCaused(a.GetCause()) }
