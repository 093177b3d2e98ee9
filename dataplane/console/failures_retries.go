package console

import (
	"context"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// retryBacklogMax is the largest backlog that the Failures page searches for retries unasked.
// Beyond it, the page groups only the jobs in backoff, so cells skip the tenants that have none.
const retryBacklogMax = 50_000

// retryGroups holds the error groups of the unfinished jobs. The zero value has none.
type retryGroups struct {
	filter jobFilter
	found  *pb.SearchFailuresResponse
	more   bool
	err    error
}

// groupRetries groups the unfinished jobs that match a valid filter and have had an error.
func groupRetries(ctx context.Context, v *visit, tenant string, f jobFilter) retryGroups {
	if f.Time == "finished" {
		if f.To != "" {
			return retryGroups{}
		}
		f.Time, f.From = "", "" // a period that lasts until now includes the jobs that are failing now
	}

	f.State = "delayed"
	if backlogIsSmall(ctx, v, tenant) {
		f.State = stateUnfinished
	}

	r := retryGroups{filter: f}
	filter, _ := f.parse(v.now) // only valid values have changed
	r.found, r.more, r.err = groupFailures(ctx, v, tenant, filter, pageRows)
	return r
}

// backlogIsSmall reads the cells' counts, which takes no scan of jobs.
func backlogIsSmall(ctx context.Context, v *visit, tenant string) bool {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout/2) // outlasts the wait for a dead cell
	defer cancel()
	ready := &pb.JobFilter{States: []pb.JobState{pb.JobState_JOB_STATE_READY}}
	count, _, err := countJobs(ctx, v, tenant, ready)
	return err == nil && count.GetJobs() <= retryBacklogMax
}

func (r retryGroups) backoffOnly() bool { return r.filter.State == "delayed" }

// text counts the jobs for a headline.
func (r retryGroups) text() string {
	return atLeast(r.more || r.backoffOnly()) +
		display.Count(jobsInGroups(r.found), "job is being retried", "jobs are being retried")
}

// addGaps says which retries the page may lack.
func (r retryGroups) addGaps(p *page) {
	p.missing("the jobs that are being retried", r.err)
	p.addGaps(r.found.GetGaps())

	if r.backoffOnly() {
		r.filter.State = stateUnfinished
		p.Gaps = append(p.Gaps, "Retries that are running or waiting for a slot are not counted.")
		p.offer("Search the backlog for retries", href("failures", r.filter.pairs()...))
	}
}
