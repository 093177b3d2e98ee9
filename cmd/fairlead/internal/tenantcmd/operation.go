package tenantcmd

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// OperationCommand returns fairlead operation.
func OperationCommand(a *cli.App) *cobra.Command {
	return cli.Group("operation", "Pause and resume an operation for all tenants",
		`An operation is a kind of job, such as invoice.export. After a bad deploy, pause it for
all tenants, fix the workers, resume it, and retry its failed jobs with "fairlead job retry
--all-tenants".

Requires an API key with the operate or admin scope.`,
		`  fairlead operation pause invoice.export
  fairlead operation list
  fairlead operation resume invoice.export`,
		operationPauseCommand(a), operationResumeCommand(a), operationListCommand(a))
}

func checkOperation(_ *cobra.Command, args []string) error {
	return cell.CheckID("OPERATION", args[0])
}

func operationPauseCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "pause OPERATION", Short: "Pause an operation for all tenants",
		Long: `Stop starting an operation's jobs for all tenants, including tenants that are created
later. Running jobs continue. New jobs are accepted, and waiting jobs keep their position and
deadline. Schedules of the operation do not fire.

The pause lasts until "fairlead operation resume", even across restarts and migrations. It is
independent of tenants' own pauses. If a cell has not confirmed the pause, the command names that
cell and exits with code 3. The cell applies the pause as soon as it can be reached.`,
		Example: "  fairlead operation pause invoice.export",
		Check:   checkOperation,
		Run: func(ctx context.Context, s *cli.Session) error {
			op := s.Arg
			resp, err := cli.Do(ctx, s, s.Tenants.PauseOperation,
				&pb.PauseOperationRequest{Operation: op})
			if err != nil {
				return err
			}
			if !resp.GetChanged() {
				s.Notef("This pause was already in effect.")
			}
			if err := s.Out.Resultf(op, resp, "%s is paused for all tenants.", op); err != nil {
				return err
			}
			if len(resp.GetPendingCells()) == 0 {
				warnIfUnused(ctx, s, op)
			}
			s.Hintf("%s", s.Suggest("operation resume", op))
			return cli.Unconfirmed("pause", resp.GetPendingCells())
		},
	})
}

// warnIfUnused warns if no tenant has a job of the operation, because a misspelled name would leave
// the real operation running. It ignores errors.
func warnIfUnused(ctx context.Context, s *cli.Session, op string) {
	ctx, cancel := context.WithTimeout(ctx, cli.CellTimeout)
	defer cancel()
	resp, err := s.CrossTenant.SearchJobs(ctx,
		&pb.SearchJobsRequest{Filter: &pb.JobFilter{Operation: op}, PageSize: 1})
	if err == nil && len(resp.GetJobs()) == 0 && len(resp.GetGaps()) == 0 {
		s.Notef("No tenant currently has a job of %s: check the operation's name.", op)
	}
}

func operationResumeCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "resume OPERATION", Short: "Resume an operation for all tenants",
		Long: `End the pause of "fairlead operation pause". Waiting jobs start in order, at each
tenant's usual share. Pauses of single tenants stay in effect.

The command also ends the automatic pauses and the debts of the operation and its budgets. A job
that was told to wait still waits for its own delay.

If the operation is limited because it hangs or floods the workers, the command lifts that limit
until the operation has recovered and its backlog is gone. It may then take every slot.`,
		Example: "  fairlead operation resume invoice.export",
		Check:   checkOperation,
		Run: func(ctx context.Context, s *cli.Session) error {
			op := s.Arg
			resp, err := cli.Do(ctx, s, s.Tenants.ResumeOperation,
				&pb.ResumeOperationRequest{Operation: op})
			if err != nil {
				return err
			}
			text := op + " is resumed for all tenants."
			if !resp.GetChanged() {
				text = op + " was not paused for all tenants."
			}
			if err := s.Out.Resultf(op, resp, "%s", text); err != nil {
				return err
			}
			s.Hintf("%s", s.Suggest("job failures", display.Switch("all-tenants"),
				display.Flag("operation", op)))
			return cli.Unconfirmed("end of the pause", resp.GetPendingCells())
		},
	})
}

func operationListCommand(a *cli.App) *cobra.Command {
	var all bool
	cmd := a.AdminCommand(cli.Spec{
		Use: "list", Short: "List the operations in use, with their activity",
		Long: `List every operation that has unfinished jobs, a recent attempt, a worker or a pause
for all tenants. "fairlead tenant list" also shows the pauses of single tenants.

READY, RUNNING and DELAYED count its jobs now; a job in backoff is delayed. The rate, the failed and
throttled attempts, and the mean run time of the successful ones cover the last five minutes. An
attempt is throttled if its destination asked the job to wait and the job will run again. If a cell
or the control plane does not respond, the table lacks its part and the exit code is 3.

The formats json, yaml and name list only the paused operations, unless you add --all. So does an
API key without the operate scope, which --all requires.`,
		Example: "  fairlead operation list\n  fairlead operation list --all -o json",
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Call(ctx, s, "list the paused operations",
				s.Tenants.ListOperationPauses, &pb.ListOperationPausesRequest{})
			inUse := all || s.Out.Human()
			if inUse && (err == nil || failure.Explain(err).Code == failure.Unreachable) {
				errCells := listAllOperations(ctx, s, resp.GetPauses(), err != nil)
				if all || !cli.Denied(errCells) {
					return cmp.Or(err, errCells)
				}
			}
			if err != nil {
				return err
			}

			name := (*pb.TenantPause).GetOperation
			view := output.NewView(name, func(p *pb.TenantPause, f *output.Fields) {
				f.Column("OPERATION", p.GetOperation())
				f.Column("PAUSED", s.TimeWithAge(p.GetPauseTime()))
			})
			return output.WriteList(s.Out, view, resp.GetPauses())
		},
	})
	cmd.Flags().BoolVar(&all, "all", false, "list all operations in every output format")
	return cmd
}
