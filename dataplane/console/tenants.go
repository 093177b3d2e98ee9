package console

import (
	"context"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

type tenantsView struct {
	Cell     string // when one cell's tenants are ranked
	Plan     string // when only one plan's tenants are listed
	Orders   []link
	Ranked   []partyRow
	Tenants  []*pb.Tenant
	Policies bool // Tenants have more than an id and a cell
	Next     string
}

// tenantsPage shows one page of tenants, however many there are.
func tenantsPage(ctx context.Context, v *visit) (*page, error) {
	o, err := overview(ctx, v)
	if err != nil {
		return nil, err
	}
	view := &tenantsView{Cell: v.get("cell"), Policies: v.has("admin")}
	p := &page{
		template: "tenants", summary: tenantsSummary(o), Title: "Tenants", Live: true, Data: view,
	}
	view.Orders = []link{choice("All by name", href("tenants"), view.Cell == "")}
	for _, c := range o.GetCells() {
		name := c.GetCell()
		view.Orders = append(view.Orders,
			choice("Most delayed in "+name, href("tenants", "cell", name), name == view.Cell))
	}
	if view.Cell != "" {
		p.Command = command("objective list", "cell", view.Cell)
		return p, view.rank(ctx, v)
	}
	if view.Policies {
		view.Plan = v.get("plan")
	}
	if v.get("page") == "" && view.Plan == "" {
		view.Ranked = partyRows(notable(o), 0)
	}
	p.Command = command("tenant list", "plan", view.Plan)
	p.missing("the list of all tenants", view.list(ctx, v))
	return p, nil
}

// choice returns one option of a selector. The selected option has no URL.
func choice(text, to string, chosen bool) link {
	if chosen {
		return link{Text: text}
	}
	return link{text, to}
}

func tenantsSummary(o *pb.GetOverviewResponse) summary {
	v := overviewSummary(o)
	var active, affected int64
	for _, c := range o.GetCells() {
		active, affected = active+c.GetTenants(), affected+c.GetHarmed()
	}
	had := display.Count(active, "tenant", "tenants") + " had jobs in the last day"
	if v.Tone != toneGood {
		v.Lead = v.Headline
	}
	switch {
	case affected > 0:
		v.Headline = fmt.Sprintf("%s; %s breached.",
			had, display.Count(affected, "SLO is", "SLOs are"))
		v.offer("Compare mitigations", href("incident"))
	case v.Tone == toneGood:
		v.Headline = had + "; no SLO is breached."
	default:
		v.Headline = had + "."
		v.offer("Show all problems", Prefix)
	}
	return v
}

// notable returns each lane that the overview names once, the worst first.
func notable(o *pb.GetOverviewResponse) []*pb.Party {
	var all, once []*pb.Party
	for _, incident := range o.GetIncidents() {
		all = append(all, incident.GetParties()...)
	}
	for _, p := range slices.Concat(all, o.GetOwnDoing(), o.GetNearest()) {
		if !slices.ContainsFunc(once, func(q *pb.Party) bool {
			return q.GetTenant() == p.GetTenant() && q.GetClass() == p.GetClass()
		}) {
			once = append(once, p)
		}
	}
	return once
}

// list falls back on placement for an operator who may not list policies.
func (t *tenantsView) list(ctx context.Context, v *visit) error {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	if t.Policies {
		list, err := api(v, rpc.NewTenantServiceClient).ListTenants(ctx,
			&pb.ListTenantsRequest{Plan: t.Plan, PageSize: pageRows, PageToken: v.get("page")})
		t.Tenants, t.Next = list.GetTenants(), v.with("page", list.GetNextPageToken())
		return err
	}
	list, err := api(v, rpc.NewPlacementServiceClient).ShowPlacement(ctx,
		&pb.ShowPlacementRequest{PageSize: pageRows, PageToken: v.get("page")})
	for _, a := range homes(list) {
		t.Tenants = append(t.Tenants, &pb.Tenant{Id: a.GetTenant(), Cell: a.GetCell()})
	}
	t.Next = v.with("page", list.GetNextPageToken())
	return err
}

func (t *tenantsView) rank(ctx context.Context, v *visit) error {
	list, err := api(v, rpc.NewMeasureServiceClient).ListObjectives(forCell(ctx, t.Cell),
		&pb.ListObjectivesRequest{PageSize: pageRows, PageToken: v.get("page")})
	var parties []*pb.Party
	for _, o := range list.GetObjectives() {
		now := o.GetNow()
		p := &pb.Party{
			Tenant: o.GetTenant(), Class: o.GetClass(), Cell: o.GetCell(), Waiting: o.GetReady(),
			WaitLongest: o.GetLongestWait(), Promised: o.GetWithin(), Cause: now.GetCause(),
			WaitNow: o.GetOldestWait(), LateJobs: now.GetLate(), Jobs: now.GetLate() + now.GetOnTime(),
			Problem: o.GetProblem(),
		}
		if isAffected(now) {
			p.Role = pb.PartyRole_PARTY_ROLE_HARMED
		} else if now.GetBroken() {
			p.Role = pb.PartyRole_PARTY_ROLE_OWN_DOING
		}
		parties = append(parties, p)
	}
	t.Ranked, t.Next = partyRows(parties, 0), v.with("page", list.GetNextPageToken())
	return err
}

func isAffected(a *pb.Attainment) bool { return a.GetBroken() && !selfCaused(a.GetCause()) }
