package console

import (
	"cmp"
	"context"
	"fmt"

	"github.com/fairlead/fairlead/cell/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// webhookOperation is the operation of the jobs that deliver webhooks.
const webhookOperation = "fairlead.callback"

type failuresView struct {
	Form   filterForm
	Paused []*pb.TenantPause
	Table  failureTable
}

type failureTable struct {
	Rows       []failureRow
	Others     int64 // jobs in the groups that are not listed
	AllTenants bool
}

type failureRow struct {
	*pb.FailureGroup
	Line, Example, URL string
	Links              []link
}

func failuresPage(ctx context.Context, v *visit, tenant string) (*page, error) {
	f := filterOf(v)
	filter, err := f.parse(v.now)
	if err != nil {
		return nil, err
	}
	found, more, err := groupFailures(ctx, v, tenant, filter, pageRows)
	if err != nil {
		return nil, err
	}
	view := &failuresView{Form: f.form(v, "unsuccessful"), Table: failureTableOf(v, tenant, f, found)}
	view.Form.States = append(view.Form.States[:1], view.Form.States[2:]...)
	p := &page{
		template: "failures", Title: "Failures of " + tenantOrAll(tenant), Live: true, Data: view,
		Command: f.command(v, "job failures"), refresh: scanRefresh,
	}
	p.addGaps(found.GetGaps())
	total := found.GetOtherJobs()
	for _, g := range found.GetGroups() {
		total += g.GetJobs()
	}
	p.Headline = fmt.Sprintf("Of %s jobs, %s%s, with %s%s.", v.possessive(tenant), atLeast(more),
		display.Count(total, "has failed", "have failed"), atLeast(found.GetOtherJobs() > 0),
		display.Count(len(found.GetGroups()), "kind of error", "kinds of error"))
	p.Lead = "Errors of one operation that differ only in numbers and ids form a group."
	if total == 0 {
		p.Headline = "No failed job of " + tenantOrAny(tenant) + " matches."
		p.Lead = "Failed jobs are listed until their retention period ends."
	}
	if more && tenant != "" {
		p.Gaps = append(p.Gaps, "There are too many jobs to examine at once, so some are not counted.")
	}
	if f.State == "" {
		f.State = stateFailing
		p.offer("Include jobs that will be retried", href("failures", f.pairs()...))
	}
	if tenant == "" {
		view.Paused = p.offerPause(ctx, v, f.Operation)
	}
	return p, nil
}

// failureTableOf links each group to its jobs, within the filter that found it.
func failureTableOf(
	v *visit, tenant string, f jobFilter, found *pb.SearchFailuresResponse,
) failureTable {
	t := failureTable{Others: found.GetOtherJobs(), AllTenants: tenant == ""}
	f.State = cmp.Or(f.State, stateUnsuccessful)
	states, _ := parseStates(f.State) // the search has accepted them
	retry := jobActionNamed("retry")
	for _, g := range found.GetGroups() {
		f.Operation, f.Group = g.GetOperation(), g.GetId()
		r := failureRow{FailureGroup: g, Line: errorLine(g.GetPattern()), URL: href("jobs", f.pairs()...)}
		if example := errorLine(g.GetExampleError()); example != r.Line {
			r.Example = example
		}
		r.Links = []link{{"Latest job", jobURL(g.GetExampleTenant(), g.GetExampleJobId())}}
		if v.changesJobs() && len(retry.among(states)) > 0 {
			r.Links = append(r.Links, link{"Retry all…", retry.allURL(f)})
		}
		t.Rows = append(t.Rows, r)
	}
	return t
}
