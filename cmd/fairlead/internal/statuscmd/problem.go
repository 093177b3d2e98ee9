package statuscmd

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func problemCommand(a *cli.App) *cobra.Command {
	return cli.Group("problem", "List everything that the health summary counts",
		`The health summary of fairlead status shows at most three problems of each kind, and
names only the worst affected objects. The list of problems has all of them.`,
		"  fairlead problem list", problemListCommand(a))
}

func problemListCommand(a *cli.App) *cobra.Command {
	var kind string
	var limit int
	req := &pb.ListProblemsRequest{}
	cmd := &cobra.Command{
		Use: "list", Short: "List each tenant, schedule or other object that has a problem",
		Long: `List the current problems of all cells and of the control plane, with one row for each
affected object, ordered by kind, name and tenant. An incident is one row; to list its tenants, use
fairlead slo list --broken. A cell reports up to 16 failing operations of each tenant, and
checks up to 16 operations of each tenant and class for a missing worker.

-o wide adds an example error and the command to run next. -o name prints the affected objects. If a
cell does not respond, the command lists the other cells and exits with code 3.

Requires an API key with the operate or admin scope.`,
		Example: "  fairlead problem list\n" +
			"  fairlead problem list --kind failing_jobs --name send-email -o wide\n" +
			"  fairlead problem list --kind stalled_schedules -o json",
		Args: cli.Arguments(false),
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			req.Kind = problem.ParseKind(kind)
			if req.GetKind() == 0 && kind != "" {
				return failure.Usagef("use one of "+strings.Join(problem.Labels(), ", "),
					"--kind is %.40q, which is not a kind of problem", kind)
			}
			return cli.CheckCell(cmd, req.GetCell())
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			return listProblems(cmd.Context(), a, s, req, limit)
		}),
	}
	cmd.Flags().StringVar(&kind, "kind", "", "only this `kind`, such as failing_jobs or no_worker")
	cli.CompleteFlag(cmd, "kind", cli.CompleteWords(problem.Labels()...))
	cmd.Flags().StringVar(&req.Name, "name", "", "only problems with this `name`, such as an operation")
	cli.CellFlag(cmd, &req.Cell, "only this `cell`")
	cli.LimitFlag(cmd, &limit)
	return cmd
}

func listProblems(
	ctx context.Context, a *cli.App, s *cli.Session, req *pb.ListProblemsRequest, limit int,
) error {
	var missing []string
	err := cli.WritePages(s.Out, problemView(a), limit,
		func(size int32, token string) ([]*pb.Problem, string, error) {
			req.PageSize, req.PageToken = size, token
			page, err := cli.Call(ctx, s, "list the problems", s.Incidents.ListProblems, req)
			missing = append(missing, page.GetMissingCells()...)
			return page.GetProblems(), page.GetNextPageToken(), err
		})
	if err != nil || len(missing) == 0 {
		return err
	}
	slices.Sort(missing)
	return &failure.Problem{
		Code:   failure.Unreachable,
		What:   "the list is missing the problems of " + strings.Join(slices.Compact(missing), ", "),
		Remedy: "see why with: " + display.Command("status"),
	}
}

// objectOf returns the object of a row. An incident affects several tenants, so its object is the
// cell.
func objectOf(p *pb.Problem) *pb.ProblemSubject {
	if p.GetKind() == problem.LateJobs {
		return &pb.ProblemSubject{Cell: problem.Subject(p).GetCell()}
	}
	return problem.Subject(p)
}

func problemView(a *cli.App) output.View[*pb.Problem] {
	return output.View[*pb.Problem]{
		Columns: output.Columns(
			"KIND", "[NAME]", "SEVERITY", "TENANT", "CELL", "AGE", "SUMMARY", "[DETAIL]", "[NEXT]",
		),
		Name: func(p *pb.Problem) string {
			s := objectOf(p)
			if p.GetKind() == problem.Deadlocks || p.GetKind() == problem.StalledSequences {
				return s.GetJobId()
			}
			return cmp.Or(s.GetScheduleId(), s.GetBatchId(), s.GetBudgetId(), s.GetAgent(),
				s.GetMigrationId(), s.GetOutbox(), s.GetTenant(), s.GetCell(), problem.Label(p.GetKind()))
		},
		Row: func(p *pb.Problem) []string {
			s := objectOf(p)
			return []string{
				problem.Label(p.GetKind()), output.Safe(p.GetName()),
				output.Enum(p.GetSeverity(), "SEVERITY_"), output.Safe(s.GetTenant()),
				output.Safe(s.GetCell()), output.Age(a.Now(), p.GetStartTime()),
				output.Safe(p.GetSummary()), output.Safe(p.GetDetail()), output.Safe(p.GetCommand()),
			}
		},
	}
}
