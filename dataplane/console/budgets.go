package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/problem"
)

// A budgetRow is a budget with the sums of its cells.
type budgetRow struct {
	*pb.Budget
	Used, Shared, Jobs, Tenants int64
	// Divided is false for a limit per tenant or per key, whose total use means nothing.
	Divided   bool
	Throttled bool
	Silent    []string // cells that did not answer
}

func budgetRowOf(b *pb.Budget) budgetRow {
	limit, _ := cell.ParseBudgetLimit("limit", b.GetLimit()) // the control plane has validated it
	r := budgetRow{Budget: b, Divided: limit.Scope == cell.BudgetShared}
	for _, c := range b.GetCells() {
		r.Used, r.Shared = r.Used+c.GetUsed(), r.Shared+c.GetShare()
		r.Jobs, r.Tenants = r.Jobs+c.GetJobsWaiting(), r.Tenants+c.GetTenantsWaiting()
		if c.GetSilent() {
			r.Silent = append(r.Silent, c.GetCell())
		} else if pace := c.GetPacePercent(); pace > 0 && pace < 100 {
			r.Throttled = true
		}
	}

	r.Shared = cmp.Or(limit.Units, r.Shared)
	return r
}

type budgetsView struct {
	Rows []budgetRow
	Next string
}

func budgetsPage(ctx context.Context, v *visit) (*page, error) {
	list, err := api(v, rpc.NewBudgetServiceClient).ListBudgets(ctx,
		&pb.ListBudgetsRequest{PageSize: pageRows, PageToken: v.get("page")})
	if err != nil {
		return nil, err
	}

	view := &budgetsView{Next: v.with("page", list.GetNextPageToken())}
	p := &page{
		template: "budgets", Title: "Budgets", Command: "fairlead budget list", Live: true, Data: view,
	}
	var waiting int64
	var silent []string
	for _, b := range list.GetBudgets() {
		r := budgetRowOf(b)
		view.Rows, waiting, silent = append(view.Rows, r), waiting+r.Jobs, append(silent, r.Silent...)
	}

	p.countRows(v, len(view.Rows), view.Next != "")
	slices.Sort(silent)
	p.silentCells(slices.Compact(silent))
	p.Lead = "A budget limits how much of a downstream resource all tenants' jobs use together."

	if len(view.Rows) == 0 {
		p.Lead = "There are no budgets. " + p.Lead
		p.Commands = []string{"fairlead budget create mail --shared-limit 100/s --operation mail.send"}
		return p, nil
	}

	p.Lead += " " + display.Count(waiting, "job waits", "jobs wait") + " for one."
	p.addProblems(ctx, v, "", problem.ExhaustedBudget)
	return p, nil
}

type budgetView struct {
	budgetRow
	OperationUnits, ReservedUnits facts
}

func budgetPage(ctx context.Context, v *visit) (*page, error) {
	got, err := api(v, rpc.NewBudgetServiceClient).GetBudget(ctx,
		&pb.GetBudgetRequest{Id: v.get("id")})
	if err != nil {
		return nil, err
	}

	b := got.GetBudget()
	view := &budgetView{budgetRow: budgetRowOf(b)}
	p := &page{
		template: "budget", Title: "Budget " + b.GetId(), Live: true, Data: view,
		Command: command("budget get", "", b.GetId()),
	}
	p.Headline = fmt.Sprintf("The budget allows %s.", b.GetLimit())
	p.Lead = "No job is waiting for it."
	if view.Jobs > 0 {
		p.Lead = display.Count(view.Jobs, "job is", "jobs are") + " waiting for it."
	}
	if view.Throttled {
		p.Tone, p.Mark = toneWarn, "Slowed down, because the provider is throttling requests"
	}

	p.silentCells(view.Silent)
	for operation, units := range sorted(b.GetOperations()) {
		view.OperationUnits.link(operation, display.Count(units, "unit", "units")+" for each job",
			href("jobs", "operation", operation, "state", "ready"))
	}

	for tenant, units := range sorted(b.GetReservations()) {
		view.ReservedUnits.link(tenant, display.Count(units, "unit", "units"),
			href("tenant", "tenant", tenant))
	}
	return p, nil
}
