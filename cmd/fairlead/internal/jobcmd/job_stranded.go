package jobcmd

import (
	"context"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// noteStranded tells the user about the jobs that a retry has left cancelled. The retry has
// succeeded, so a failure to count them is no error: the API key may lack the read scope.
func noteStranded(ctx context.Context, s *cli.Session) {
	var jobs int64
	flags := []display.Option{display.Switch("all"), display.Switch("stranded")}
	stranded := &pb.JobFilter{Stranded: true}

	if _, allTenants := s.Bulks.(*clusterBulks); allTenants {
		flags[0] = display.Switch("all-tenants")
		resp, _ := cli.Call(ctx, s, "count the jobs", s.CrossTenant.CountMatches,
			&pb.CountMatchesRequest{Filter: stranded})
		jobs = resp.GetJobs()
	} else {
		jobs, _ = countJobs(ctx, s, stranded, nil)
		if s.Target.Tenant != s.Tenant.ID { // an operator named only the job
			flags = append(flags, display.Flag("tenant", s.Target.Tenant))
		}
	}

	if jobs > 0 {
		s.Notef("%s cancelled because a dependency had failed. To finish that work, run: %s",
			display.Count(jobs, "job stays", "jobs stay"), s.Suggest("job retry", flags))
	}
}

// noteStrandedAfter calls noteStranded if a bulk operation has retried jobs.
func noteStrandedAfter(ctx context.Context, s *cli.Session, b *pb.Bulk) {
	spec := b.GetSpec()
	if spec.GetAction() == pb.BulkAction_BULK_ACTION_RETRY && !spec.GetFilter().GetStranded() &&
		b.GetChanged() > 0 {
		noteStranded(ctx, s)
	}
}
