package console

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// Every operator may read the plans' statistics and schedules. Their settings need the admin scope.

type plansView struct {
	Windows []link
	Figures []planFigures
	Plans   []*pb.Plan
	Next    string
}

type planFigures struct {
	*pb.PlanMeasures
	Name             link
	Share            bar
	Completed, Spent string
}

func planMeasures(
	ctx context.Context, v *visit, p *page, window time.Duration,
) (figures []planFigures) {
	got, err := api(v, rpc.NewIncidentServiceClient).ListPlanMeasures(ctx,
		&pb.ListPlanMeasuresRequest{Window: durationpb.New(window)})
	p.missing("the plans' statistics", err)
	p.silentCells(got.GetMissingCells())
	if since := got.GetStartTime(); since != nil && v.now.Sub(since.AsTime()) < window {
		p.Notes = append(p.Notes, "The statistics are complete from "+date(since)+".")
	}

	for _, m := range got.GetPlans() {
		f := planFigures{
			PlanMeasures: m, Name: link{m.GetPlan(), href("plan", "id", m.GetPlan())},
			Share:     bar{whole: 1}.fill(fillRest, 0, m.GetCompletedShare()),
			Completed: amount(100*m.GetCompletedShare()) + " %", Spent: amount(100*m.GetCostShare()) + " %",
		}
		if name, ok := map[string]string{"(none)": "No plan", "(other)": "Other plans"}[m.GetPlan()]; ok {
			f.Name = link{Text: name}
		}
		figures = append(figures, f)
	}
	return figures
}

func plansPage(ctx context.Context, v *visit) (*page, error) {
	window, choices := v.window(time.Hour, day)
	view := &plansView{Windows: choices}
	p := &page{template: "plans", Title: "Plans", Live: true, Data: view}
	view.Figures = planMeasures(ctx, v, p, window)
	var active int
	for _, f := range view.Figures {
		if f.Name.URL != "" {
			active++
		}
	}

	p.Headline = fmt.Sprintf("Tenants of %s had jobs in the last %s.",
		display.Count(active, "plan", "plans"), windowName(window))
	p.Lead = "A plan is a named set of settings that many tenants share."

	if !v.admin() {
		p.Notes = append(p.Notes, "The list of all plans and their settings needs the admin scope.")
		return p, nil
	}

	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	list, err := api(v, rpc.NewPlanServiceClient).ListPlans(ctx,
		&pb.ListPlansRequest{PageSize: pageRows, PageToken: v.get("page")})
	view.Plans, view.Next = list.GetPlans(), v.with("page", list.GetNextPageToken())
	p.Command = "fairlead plan list"
	p.missing("the list of plans", err)
	p.countRows(v, len(view.Plans), view.Next != "")
	if err == nil && len(view.Plans) == 0 {
		p.Headline, p.Commands = "There are no plans.", []string{"fairlead plan create pro --weight 4"}
	}
	return p, nil
}

type planView struct {
	Windows   []link
	Figures   []planFigures
	Settings  facts
	Schedules scheduleTable
}

func planPage(ctx context.Context, v *visit) (*page, error) {
	window, choices := v.window(time.Hour, day)
	id, view := v.get("id"), &planView{Windows: choices}
	p := &page{template: "plan", Title: "Plan " + id, Live: true, Data: view}

	if v.admin() {
		got, err := api(v, rpc.NewPlanServiceClient).GetPlan(ctx, &pb.GetPlanRequest{Id: id})
		if err != nil {
			return nil, err
		}

		plan := got.GetPlan()
		p.Command = command("plan get", "", id)
		p.Headline = "The plan has " + display.Count(plan.GetTenants(), "tenant", "tenants") + "."
		if plan.GetDefault() {
			p.Lead = "It is the default: tenants that are created on first use get it."
		}

		p.offer("Show its tenants", href("tenants", "plan", id))
		view.Settings.add("Name", plan.GetDisplayName())
		view.Settings.add("Organization", plan.GetOrganization())

		for name, value := range sorted(plan.GetSettings()) {
			view.Settings.add(strings.TrimSuffix(sentence(words(name)), "."), value)
		}
		view.Settings.time("Last changed", plan.GetUpdateTime())
	} else {
		p.Notes = []string{"Its settings and tenants need the admin scope."}
	}

	view.Figures = slices.DeleteFunc(planMeasures(ctx, v, p, window),
		func(f planFigures) bool { return f.GetPlan() != id })
	var err error
	view.Schedules, err = planSchedules(ctx, v, id)
	p.missing("the plan's schedules", err)
	return p, nil
}
