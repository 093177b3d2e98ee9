package statuscmd

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// ProblemCommand returns fairlead problem.
func ProblemCommand(a *cli.App) *cobra.Command {
	return cli.Group("problem", "List everything that the health summary counts",
		`The health summary of fairlead status shows at most three problems of each kind, and
names only the worst affected objects. The list of problems has all of them.`,
		"  fairlead problem list", problemListCommand(a))
}

func problemListCommand(a *cli.App) *cobra.Command {
	var kind string
	req := &pb.ListProblemsRequest{}
	cmd := a.AdminCommand(cli.Spec{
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
		Limit: true,
		Check: func(cmd *cobra.Command, _ []string) error {
			req.Kind = problem.ParseKind(kind)
			if req.GetKind() == 0 && kind != "" {
				return failure.Usagef("use one of "+strings.Join(problem.Labels(), ", "),
					"--kind is %.40q, which is not a kind of problem", kind)
			}
			return cmp.Or(cli.NotEmpty(cmd, "kind", "name"),
				cli.CheckGiven(cmd, "cell", cli.CheckCellName))
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			return listProblems(ctx, s, req)
		},
	})
	cmd.Flags().StringVar(&kind, "kind", "", "only this `kind`, such as failing_jobs or no_worker")
	cli.CompleteFlag(cmd, "kind", cli.CompleteWords(problem.Labels()...))
	cmd.Flags().StringVar(&req.Name, "name", "", "only problems with this `name`, such as an operation")
	cli.CellFlag(cmd, &req.Cell, "only this `cell`")
	return cmd
}

func listProblems(ctx context.Context, s *cli.Session, req *pb.ListProblemsRequest) error {
	var missing []string
	problems := func(page *pb.ListProblemsResponse) []*pb.Problem {
		missing = append(missing, page.GetMissingCells()...)
		return page.GetProblems()
	}
	err := cli.List(ctx, s, "list the problems", s.Incidents.ListProblems, req,
		problems, problemView(s.App))
	if err != nil || len(missing) == 0 {
		return err
	}

	slices.Sort(missing)
	return failure.New(failure.Unreachable,
		"the list is missing the problems of "+strings.Join(slices.Compact(missing), ", ")).
		Fix("see why with: " + display.Command("status"))
}

// objectOf returns the object of a row. An incident affects several tenants, so its object is the
// cell.
func objectOf(p *pb.Problem) *pb.ProblemSubject {
	if p.GetKind() == problem.LateJobs {
		return &pb.ProblemSubject{Cell: problem.Subject(p).GetCell()}
	}
	if p.GetKind() == problem.TenantsAffected {
		return &pb.ProblemSubject{}
	}
	return problem.Subject(p)
}

func problemView(a *cli.App) output.View[*pb.Problem] {
	name := func(p *pb.Problem) string {
		s := objectOf(p)
		if p.GetKind() == problem.Deadlocks || p.GetKind() == problem.StalledSequences {
			return s.GetJobId()
		}
		return cmp.Or(s.GetScheduleId(), s.GetBatchId(), s.GetBudgetId(), s.GetAgent(),
			s.GetMigrationId(), s.GetOutbox(), s.GetTenant(), s.GetCell(), s.GetKeyId(),
			problem.Label(p.GetKind()))
	}
	return output.NewView(name, func(p *pb.Problem, f *output.Fields) {
		s := objectOf(p)
		f.Column("KIND", problem.Label(p.GetKind()))
		f.Column("[NAME]", p.GetName())
		f.Column("SEVERITY", output.Enum(p.GetSeverity(), "SEVERITY_"))
		f.Column("TENANT", s.GetTenant())
		f.Column("CELL", s.GetCell())
		f.Column("AGE", a.Age(p.GetStartTime()))
		f.Column("SUMMARY", p.GetSummary())
		f.Column("[DETAIL]", p.GetDetail())
		f.Column("[NEXT]", p.GetCommand())
	})
}

func tenantHealthCommand(a *cli.App) *cobra.Command {
	return a.QueryCommand(cli.Spec{
		Use: "health [TENANT]", Short: "Show a tenant's current problems",
		Long: `Show one tenant's health summary, worst problem first: late or failing jobs, jobs
without a worker, stalled schedules, failing webhooks, rejections and job batches that were left
open. Each problem comes with the command to run next. TENANT defaults to the API key's own tenant.
For the whole cluster, use fairlead status.

Requires an API key with the read, operate or admin scope.`,
		Example: "  fairlead tenant health acme\n  fairlead tenant health acme -o json",
		Run: func(ctx context.Context, s *cli.Session) error {
			m, err := cli.Call(ctx, s, "get the tenant's health", s.Measures.GetTenantHealth,
				&pb.GetTenantHealthRequest{})
			if err != nil {
				return err
			}
			return s.Out.Result(m.GetTenant(), m, output.Styled(incidentStyle(a).TenantHealth(m)))
		},
	})
}
