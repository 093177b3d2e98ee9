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
}

type recentTable struct {
	Jobs   jobGroup
	AllURL string
}

// refresh lists the jobs. The updates of an open page share the list, which searches all tenants or
// counts against one's request rate limit, unless it is so short that a new user watches each job.
func (r *recentJobs) refresh(ctx context.Context, v *visit, tenant string) {
	few := r.err == nil && r.found.GetNextPageToken() == ""
	if !few && v.now.Sub(r.time) < scanRefresh {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, pageTimeout/2)
	defer cancel()
	r.found, r.err = listJobs(ctx, v, tenant, &pb.SearchJobsRequest{PageSize: recentRows}, 0)
	r.time = time.Now()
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
