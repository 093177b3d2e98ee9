package console

import (
	"context"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// recentRows is the number of jobs on an overview.
const recentRows = 5

// recentJobs holds the newest jobs of one tenant, or of all.
type recentJobs struct {
	time  time.Time
	found *pb.SearchJobsResponse
	err   error
	// unused is set if the caller's own tenant had no jobs at that time.
	unused bool
}

type recentTable struct {
	Jobs   jobGroup
	AllURL string
}

// due reports whether the list is too old. The updates of an open page share it, because it
// searches all tenants or counts against one's request rate limit.
func (r *recentJobs) due(now time.Time, tenant string) bool {
	// A search of a few jobs is cheap and counts against no limit, and a new user watches each job.
	few := tenant == "" && r.err == nil && r.found.GetNextPageToken() == ""
	return few || now.Sub(r.time) >= scanRefresh
}

// refresh lists the jobs if that is due.
func (r *recentJobs) refresh(ctx context.Context, v *visit, tenant string) {
	if !r.due(v.now, tenant) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, pageTimeout/2)
	defer cancel()
	r.found, r.err = listJobs(ctx, v, tenant, &pb.SearchJobsRequest{PageSize: recentRows}, 0)
	r.time = time.Now()
	r.unused = v.Tenant != "" && tenantIsUnused(ctx, v)
}

// known reports whether every cell has answered.
func (r *recentJobs) known() bool { return r.err == nil && len(r.found.GetGaps()) == 0 }

// table returns nil if there are no jobs.
func (r *recentJobs) table(v *visit, tenant string) *recentTable {
	// A job that was running at the time of the search may have finished since.
	then := &visit{Caller: v.Caller, now: r.time}
	rows := jobRows(then, r.found.GetJobs(), nil)
	if len(rows) == 0 {
		return nil
	}

	return &recentTable{
		Jobs: jobGroup{Rows: rows, ShowTenant: tenant == ""}, AllURL: href("jobs", "tenant", tenant),
	}
}
