package jobcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func jobCountCommand(a *cli.App) *cobra.Command {
	var chosen filterFlags
	return chosen.command(a, cli.Spec{
		Use: "count", Short: "Count matching jobs",
		Long: `Count the tenant's jobs that match the filters, which are the same as for "fairlead
job list".`,
		Example: `  fairlead job count --state ready,delayed
  fairlead job count --error timeout --ended-after 1h`,
		Run: func(ctx context.Context, s *cli.Session) error {
			if chosen.allTenants {
				return countMatches(ctx, s, chosen.filter(s.Now()))
			}
			n, err := countJobs(ctx, s, chosen.filter(s.Now()), nil)
			if err != nil {
				return err
			}
			return s.Out.Resultf(cli.Decimal(n), &pb.CountJobsResponse{Jobs: n}, "%d", n)
		},
	})
}

func jobFailuresCommand(a *cli.App) *cobra.Command {
	var chosen filterFlags
	return chosen.command(a, cli.Spec{
		Use: "failures", Short: "Group failed jobs by error",
		Long: `Count failed, expired and quarantined jobs by operation and error, largest group
first. Errors that differ only in numbers, ids, addresses or quoted text form one group. Use
--state delayed,ready to see why jobs are being retried.

Pass a group's id as --error-group to list, count, retry, cancel or delete its jobs.

With --all-tenants, an operator groups the failures of the whole cluster. Each of the 500 largest
groups then shows how many tenants it affects, and an example job.`,
		Example: `  fairlead job failures
  fairlead job failures --operation invoice.export --ended-after 6h -o wide
  fairlead job failures --state delayed,ready
  fairlead job failures --all-tenants --ended-after 1h`,
		Limit: true,
		Run: func(ctx context.Context, s *cli.Session) error {
			if chosen.allTenants {
				return searchFailures(ctx, s, chosen.filter(s.Now()))
			}
			var groups []*pb.FailureGroup
			err := cli.WritePages(s, failureView(a, false),
				func(int32, string) (_ []*pb.FailureGroup, _ string, err error) {
					groups, err = groupFailures(ctx, s, chosen.filter(s.Now()))
					return groups, "", err
				})
			if err == nil && len(groups) > 0 && len(chosen.states.Values) == 0 {
				s.Hintf("%s", s.Suggest("job retry", display.Switch("all"),
					display.Flag("error-group", groups[0].GetId())))
			}
			return err
		},
	})
}

func groupFailures(
	ctx context.Context, s *cli.Session, f *pb.JobFilter,
) ([]*pb.FailureGroup, error) {
	var parts []*pb.FailureGroup
	var jobs int64
	shown := s.NewProgress()
	defer shown.End()
	req := &pb.GroupFailuresRequest{Filter: f}
	fetch := withRateLimitRetry(ctx, func() (*pb.GroupFailuresResponse, error) {
		return cli.Call(ctx, s, "group the failures", s.Bulks.GroupFailures, req)
	})
	for resp, err := range cli.Pages(req, fetch) {
		if err != nil {
			return nil, err
		}
		for _, g := range resp.GetGroups() {
			parts, jobs = append(parts, g), jobs+g.GetJobs()
		}
		shown.Updatef("%s failures so far", display.Number(jobs))
	}
	return client.MergeFailures(parts), nil
}

func failureView(a *cli.App, allTenants bool) output.View[*pb.FailureGroup] {
	return output.NewView((*pb.FailureGroup).GetId, func(g *pb.FailureGroup, f *output.Fields) {
		f.Column("GROUP", g.GetId())
		f.Column("JOBS", display.Number(g.GetJobs()))
		if allTenants {
			f.Column("TENANTS", display.Number(g.GetTenants()))
		}
		f.Column("OPERATION", g.GetOperation())
		f.Column("FIRST", a.Age(g.GetFirstTime()))
		f.Column("LAST", a.Age(g.GetLastTime()))
		if allTenants {
			f.Column("EXAMPLE", g.GetExampleJobId())
			f.Column("[EXAMPLE TENANT]", g.GetExampleTenant())
		} else {
			f.Column("[EXAMPLE]", g.GetExampleJobId())
		}
		f.Column("ERROR", cli.FailureText(g.GetPattern(), g.GetExampleError()))
	})
}

func jobDeleteCommand(a *cli.App) *cobra.Command {
	var many bulkFlags
	return many.command(a, pb.BulkAction_BULK_ACTION_DELETE, cli.Spec{
		Use: "delete --all", Short: "Delete finished jobs",
		Long: `Delete every finished job that matches the filters, with its payload and result,
before its retention ends. Cancel unfinished jobs first. The jobs' idempotency keys stay in effect
for their usual time.

Like "fairlead job cancel --all", the command counts the jobs, asks for confirmation and runs on
the server.`,
		Example: `  fairlead job delete --all --state succeeded --ended-before 1h --dry-run
  fairlead job delete --all --label customer=42 --yes`,
	})
}

func jobPrioritizeCommand(a *cli.App) *cobra.Command {
	var many bulkFlags
	cmd := many.command(a, pb.BulkAction_BULK_ACTION_PRIORITIZE, cli.Spec{
		Use: "prioritize --all --priority SECONDS", Short: "Change the priority of waiting jobs",
		Long: `Set the priority of every delayed or ready job that matches the filters. A priority
is a head start, in seconds, within the tenant's own queue. A negative priority moves a job back.

Like "fairlead job cancel --all", the command counts the jobs, asks for confirmation and runs on
the server.`,
		Example: `  fairlead job prioritize --all --label customer=42 --priority 3600 --yes
  fairlead job prioritize --all --operation report.build --priority -600 --dry-run`,
		Check: func(cmd *cobra.Command, _ []string) error {
			const remedy = "specify a head start in seconds, such as --priority 600"
			if !cmd.Flags().Changed("priority") {
				return failure.Usagef(remedy, "--priority is missing")
			}
			if p := many.priority; p < -cell.PriorityMax || p > cell.PriorityMax {
				return failure.Usagef(remedy, "--priority is %d, outside -%d to %[2]d", p, cell.PriorityMax)
			}
			return nil
		},
	})
	cmd.Flags().Int32Var(&many.priority, "priority", 0, "new priority, as a head start in `seconds`")
	return cmd
}
