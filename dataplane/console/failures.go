package console

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// webhookOperation is the operation of the jobs that deliver webhooks.
const webhookOperation = "fairlead.callback"

// recoveredAge limits the search for jobs that succeeded after an error. It covers the periods in
// which the tiles and tables count failed attempts.
const recoveredAge = "10m"

type failuresView struct {
	Form    filterForm
	Paused  []*pb.TenantPause
	Table   failureTable
	Retries failureTable
	Title   string // of Table
}

type failureTable struct {
	Rows       []failureRow
	Others     int64 // jobs in the groups that are not listed
	AllTenants bool
	Partial    bool // a cell or a tenant was not searched
}

// Jobs returns the number of jobs in all groups.
func (t *failureTable) Jobs() int64 {
	total := t.Others
	for _, r := range t.Rows {
		total += r.GetJobs()
	}
	return total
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

	var retries retryGroups
	var wg sync.WaitGroup
	if f.State == "" {
		wg.Go(func() { retries = groupRetries(ctx, v, tenant, f) })
	}
	found, more, err := groupFailures(ctx, v, tenant, filter, pageRows)
	wg.Wait()
	if err != nil {
		return nil, err
	}

	view := &failuresView{
		Form: f.failuresForm(v), Title: "Error groups, largest first",
		Table:   failureTableOf(v, tenant, f, found),
		Retries: failureTableOf(v, tenant, retries.filter, retries.found),
	}
	if f.State == "" {
		view.Title = "Failed jobs"
	}
	p := &page{
		template: "failures", Title: v.listTitle("Failures", tenant), Live: true, Data: view,
		Command: f.command(v, "job failures"), refresh: scanRefresh,
	}
	p.addGaps(found.GetGaps())
	retries.addGaps(p)

	p.Lead = "Errors of one operation that differ only in numbers and ids form a group."
	total, retrying := jobsInGroups(found), jobsInGroups(retries.found)
	p.count(total+retrying, more || retries.more)

	switch failed := atLeast(more) + failedJobsText(total, f.State); {
	case total > 0 && retrying > 0:
		p.Headline = sentence(failed + " and " + retries.text())
	case retrying > 0:
		p.Headline = sentence(retries.text() + " after an error")
	case total > 0:
		p.Headline = sentence(failed + ", with " + atLeast(found.GetOtherJobs() > 0) +
			display.Count(len(found.GetGroups()), "kind of error", "kinds of error"))
	case f.State == stateFailing:
		view.Table = p.showRecovered(ctx, v, tenant, f)
	default:
		p.Headline = "No failed job of " + tenantOrAny(tenant) + " matches."
		p.Lead = "Failed jobs are listed until their retention period ends."
	}

	if (more || retries.more) && tenant != "" {
		p.Gaps = append(p.Gaps, "There are too many jobs to examine at once, so some are not counted.")
	}
	if tenant == "" {
		view.Paused = p.offerPause(ctx, v, f.Operation)
	}
	return p, nil
}

func jobsInGroups(found *pb.SearchFailuresResponse) int64 {
	total := found.GetOtherJobs()
	for _, g := range found.GetGroups() {
		total += g.GetJobs()
	}
	return total
}

// failedJobsText says that jobs have failed only if the states exclude those that merely had a
// failed attempt.
func failedJobsText(jobs int64, states string) string {
	chosen, _ := parseStates(states) // the search has accepted them
	if slices.ContainsFunc(chosen, func(s pb.JobState) bool { return stateOf(s).Tone() != toneBad }) {
		return display.Count(jobs, "job had an unsuccessful attempt", "jobs had unsuccessful attempts")
	}
	return display.Count(jobs, "job has failed", "jobs have failed")
}

// showRecovered answers a count of failed attempts that leads to no failing job. It returns the
// errors of the jobs that have recently succeeded on a later attempt.
func (p *page) showRecovered(ctx context.Context, v *visit, tenant string, f jobFilter) failureTable {
	f.State = ""
	p.offer("Show the latest jobs", href("jobs", f.pairs()...))

	f.State = "succeeded"
	if f.From == "" && f.To == "" {
		f.Time, f.From = "finished", recoveredAge
	}
	filter, _ := f.parse(v.now) // only valid values have changed
	found, more, err := groupFailures(ctx, v, tenant, filter, pageRows)
	p.missing("the jobs that have since succeeded", err)

	p.Headline = "No matching job is failing now."
	p.Lead = "An attempt still counts as failed if it was lost with its worker, or if its job was " +
		"later retried, cancelled or deleted."
	if total := jobsInGroups(found); total > 0 {
		p.Lead = sentence(atLeast(more) + jobs(total) + " recently succeeded after the errors below")
		p.Notes = append(p.Notes, "Under Sidekiq and Celery, the job of a failed run succeeds and "+
			"its retry is a new job, so that work may still be failing.")
	}
	return failureTableOf(v, tenant, f, found)
}

// failureTableOf links each group to its jobs, within the filter that found it.
func failureTableOf(
	v *visit, tenant string, f jobFilter, found *pb.SearchFailuresResponse,
) failureTable {
	t := failureTable{
		Others: found.GetOtherJobs(), AllTenants: tenant == "", Partial: len(found.GetGaps()) > 0,
	}
	f.State = cmp.Or(f.State, stateUnsuccessful)
	states, _ := parseStates(f.State) // the search has accepted them
	retry, runNow := jobActionNamed("retry"), jobActionNamed("run-now")
	for _, g := range found.GetGroups() {
		f.Operation, f.Group = g.GetOperation(), g.GetId()
		r := failureRow{FailureGroup: g, Line: errorLine(g.GetPattern()), URL: href("jobs", f.pairs()...)}
		if example := errorLine(g.GetExampleError()); example != r.Line {
			r.Example = example
		}

		r.Links = []link{{"Latest job", jobURL(g.GetExampleTenant(), g.GetExampleJobId())}}
		if v.changesJobs() && len(retry.among(states)) > 0 {
			r.Links = append(r.Links, link{"Retry all…", retry.allURL(f)})
		} else if v.changesJobs() && len(runNow.among(states)) > 0 {
			r.Links = append(r.Links, link{"Run all now…", runNow.allURL(f)})
		}
		t.Rows = append(t.Rows, r)
	}
	return t
}
