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
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// withFilter gives cmd the filter flags and makes it reject arguments.
func (f *filterFlags) withFilter(cmd *cobra.Command) *cobra.Command {
	f.add(cmd, stateNames())
	cmd.Args = cobra.MatchAll(cli.Arguments(false), func(cmd *cobra.Command, _ []string) error {
		return f.check(cmd)
	})
	return cmd
}

func jobCountCommand(a *cli.App) *cobra.Command {
	var chosen filterFlags
	return chosen.withFilter(&cobra.Command{
		Use: "count", Short: "Count matching jobs",
		Long: `Count the tenant's jobs that match the filters, which are the same as for "fairlead
job list".`,
		Example: `  fairlead job count --state ready,delayed
  fairlead job count --error timeout --ended-after 1h`,
		RunE: chosen.run(a, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			if chosen.allTenants {
				return countMatches(cmd.Context(), a, s, chosen.filter(a.Now()))
			}
			n, err := countJobs(cmd.Context(), s, chosen.filter(a.Now()), nil)
			if err != nil {
				return err
			}
			if s.Out.Human() {
				return s.Out.Text(cli.Decimal(n))
			}
			return s.Out.Object(cli.Decimal(n), &fairleadv1.CountJobsResponse{Jobs: n})
		}),
	})
}

func jobFailuresCommand(a *cli.App) *cobra.Command {
	var chosen filterFlags
	var limit int
	cmd := chosen.withFilter(&cobra.Command{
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
		RunE: chosen.run(a, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			if chosen.allTenants {
				return searchFailures(cmd.Context(), a, s, chosen.filter(a.Now()), limit)
			}
			var groups []*fairleadv1.FailureGroup
			err := cli.WritePages(s.Out, failureView(a), limit,
				func(int32, string) (_ []*fairleadv1.FailureGroup, _ string, err error) {
					groups, err = groupFailures(cmd.Context(), a, s, chosen.filter(a.Now()))
					return groups, "", err
				})
			if err == nil && len(groups) > 0 && len(chosen.states.Values) == 0 {
				a.Hintf("%s", a.Suggest("job retry", display.Switch("all"),
					display.Flag("error-group", groups[0].GetId())))
			}
			return err
		}),
	})
	cli.LimitFlag(cmd, &limit)
	return cmd
}

func groupFailures(
	ctx context.Context, a *cli.App, s *cli.Session, f *fairleadv1.JobFilter,
) ([]*fairleadv1.FailureGroup, error) {
	var parts []*fairleadv1.FailureGroup
	var jobs int64
	shown := a.NewProgress()
	defer shown.End()
	for req := (&fairleadv1.GroupFailuresRequest{Filter: f}); ; {
		resp, err := retryRateLimited(ctx, func() (*fairleadv1.GroupFailuresResponse, error) {
			return cli.Call(ctx, s, "group the failures", s.Bulks.GroupFailures, req)
		})
		if err != nil {
			return nil, err
		}
		for _, g := range resp.GetGroups() {
			parts, jobs = append(parts, g), jobs+g.GetJobs()
		}
		req.PageToken = resp.GetNextPageToken()
		if req.GetPageToken() == "" {
			return client.MergeFailures(parts), nil
		}
		shown.Updatef("%s failures so far", display.Number(jobs))
	}
}

func failureView(a *cli.App) output.View[*fairleadv1.FailureGroup] {
	return output.View[*fairleadv1.FailureGroup]{
		Columns: output.Columns(
			"GROUP", "JOBS", "OPERATION", "FIRST", "LAST", "[EXAMPLE]", "ERROR",
		),
		Row: func(g *fairleadv1.FailureGroup) []string {
			return []string{
				output.Safe(g.GetId()), display.Number(g.GetJobs()), output.Safe(g.GetOperation()),
				output.Age(a.Now(), g.GetFirstTime()), output.Age(a.Now(), g.GetLastTime()),
				output.Safe(g.GetExampleJobId()),
				output.Safe(cli.FailureText(g.GetPattern(), g.GetExampleError())),
			}
		},
		Name: (*fairleadv1.FailureGroup).GetId,
	}
}

func jobDeleteCommand(a *cli.App) *cobra.Command {
	var many bulkFlags
	cmd := &cobra.Command{
		Use: "delete --all", Short: "Delete finished jobs",
		Long: `Delete every finished job that matches the filters, with its payload and result,
before its retention ends. Cancel unfinished jobs first. The jobs' idempotency keys stay in effect
for their usual time.

Like "fairlead job cancel --all", the command counts the jobs, asks for confirmation and runs on
the server.`,
		Example: `  fairlead job delete --all --state succeeded --ended-before 1h --dry-run
  fairlead job delete --all --label customer=42 --yes`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return changeAll(a, cmd, &many, fairleadv1.BulkAction_BULK_ACTION_DELETE)
		},
	}
	many.addFilterOnly(cmd, deletableStates())
	return cmd
}

func jobPrioritizeCommand(a *cli.App) *cobra.Command {
	var many bulkFlags
	cmd := &cobra.Command{
		Use: "prioritize --all --priority SECONDS", Short: "Change the priority of waiting jobs",
		Long: `Set the priority of every delayed or ready job that matches the filters. A priority
is a head start, in seconds, within the tenant's own queue. A negative priority moves a job back.

Like "fairlead job cancel --all", the command counts the jobs, asks for confirmation and runs on
the server.`,
		Example: `  fairlead job prioritize --all --label customer=42 --priority 3600 --yes
  fairlead job prioritize --all --operation report.build --priority -600 --dry-run`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			const remedy = "specify a head start in seconds, such as --priority 600"
			if !cmd.Flags().Changed("priority") {
				return failure.Usagef(remedy, "--priority is missing")
			}
			if p := many.priority; p < -cell.PriorityMax || p > cell.PriorityMax {
				return failure.Usagef(remedy, "--priority is %d, outside -%d to %[2]d", p, cell.PriorityMax)
			}
			return changeAll(a, cmd, &many, fairleadv1.BulkAction_BULK_ACTION_PRIORITIZE)
		},
	}
	many.addFilterOnly(cmd, waitingStates())
	cmd.Flags().Int32Var(&many.priority, "priority", 0, "new priority, as a head start in `seconds`")
	return cmd
}
