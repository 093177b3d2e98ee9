package tenantcmd

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// pauseFlags select the part of a tenant's work to pause or resume.
type pauseFlags struct {
	class     *cli.EnumValue
	operation string
}

func (f *pauseFlags) add(cmd *cobra.Command) {
	f.class = cli.NewEnum("", config.ClassNames())
	cmd.Flags().Var(f.class, "class", "only jobs of this class: "+strings.Join(config.ClassNames(), ", "))
	cmd.Flags().StringVar(&f.operation, "operation", "", "only jobs of this `operation`")
}

func (f *pauseFlags) check(cmd *cobra.Command, tenant string) error {
	_, err := cell.ParseTenantID("TENANT", tenant)
	if cmd.Flags().Changed("operation") {
		err = errors.Join(err, cell.CheckID("--operation", f.operation))
	}
	return err
}

func tenantPauseCommand(a *cli.App) *cobra.Command {
	var part pauseFlags
	var refuse bool
	cmd := &cobra.Command{
		Use: "pause TENANT", Short: "Pause a tenant's jobs",
		Long: `Stop starting a tenant's jobs, or only those of one class or operation. The pause
takes effect within a second. Running jobs continue, and waiting jobs keep their position and
deadline. New jobs are accepted and wait, unless you pass --refuse, which rejects them with a
message that an operator paused the tenant.

A pause lasts until "fairlead tenant resume", even across restarts and migrations. Repeating the
command changes nothing, and omitting --refuse does not lift an earlier --refuse. If one of the
tenant's cells has not confirmed the pause, the command names that cell and fails.

Requires an API key with the operate or admin scope.`,
		Example: `  fairlead tenant pause acme
  fairlead tenant pause acme --operation invoice.export
  fairlead tenant pause acme --class batch --refuse`,
		Args:    cli.Arguments(false, "TENANT"),
		PreRunE: func(cmd *cobra.Command, args []string) error { return part.check(cmd, args[0]) },
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			req := &fairleadv1.PauseTenantRequest{
				Id: args[0], Class: cli.ClassOf(part.class.Value), Operation: part.operation, Refuse: refuse,
			}
			resp, err := cli.Call(cmd.Context(), s, "pause the tenant "+args[0], s.Tenants.PauseTenant, req)
			if err != nil {
				return err
			}
			if !resp.GetChanged() {
				a.Notef("This pause was already in effect.")
			}
			if part.operation != "" {
				warnIfNoJobs(cmd.Context(), a, s, req)
			}
			if err := printTenant(a, s.Out, resp.GetTenant()); err != nil {
				return err
			}
			// Both class enums use the same numbers.
			p := tenancy.Pause{Class: cell.Class(req.GetClass()), Operation: cell.Operation(part.operation)}
			a.Hintf("%s", leader.ResumeCommand(cell.TenantID(args[0]), p))
			return nil
		}),
	}
	part.add(cmd)
	cmd.Flags().BoolVar(&refuse, "refuse", false, "also reject new jobs")
	return cmd
}

// warnIfNoJobs warns if the tenant has no job of the paused operation, because a misspelled name
// would leave the real operation running. It ignores errors.
func warnIfNoJobs(ctx context.Context, a *cli.App, s *cli.Session, req *fairleadv1.PauseTenantRequest) {
	ctx, cancel := context.WithTimeout(ctx, cli.CellTimeout)
	defer cancel()
	ctx = cli.ForTenant(ctx, cell.TenantID(req.GetId()))
	resp, err := s.Jobs.ListJobs(ctx, &fairleadv1.ListJobsRequest{
		Operation: req.GetOperation(), Class: req.GetClass(), PageSize: 1,
		States: []fairleadv1.JobState{
			fairleadv1.JobState_JOB_STATE_DELAYED, fairleadv1.JobState_JOB_STATE_READY,
			fairleadv1.JobState_JOB_STATE_LEASED,
		},
	})
	if err == nil && len(resp.GetJobs()) == 0 && resp.GetNextPageToken() == "" {
		a.Notef("%s currently has no matching job of %s: check the operation's name.",
			output.Safe(req.GetId()), output.Safe(req.GetOperation()))
	}
}

func tenantResumeCommand(a *cli.App) *cobra.Command {
	var part pauseFlags
	var refuse, all bool
	cmd := &cobra.Command{
		Use: "resume TENANT", Short: "Resume a paused tenant",
		Long: `End a pause. Pass the same --class and --operation as you did to "fairlead tenant
pause". Other pauses stay in effect and are listed, unless you pass --all. With --refuse, new jobs
are accepted again but stay paused.

Waiting jobs start in order, at the tenant's usual share. The tenant earns no extra share for the
paused time.`,
		Example: `  fairlead tenant resume acme
  fairlead tenant resume acme --operation invoice.export
  fairlead tenant resume acme --all`,
		Args: cli.Arguments(false, "TENANT"),
		PreRunE: func(cmd *cobra.Command, args []string) error {
			if err := part.check(cmd, args[0]); err != nil {
				return err
			}
			if all && (part.class.Value != "" || part.operation != "") {
				return failure.Usagef("specify only one of them",
					"--all cannot be combined with --class or --operation")
			}
			return nil
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			req := &fairleadv1.ResumeTenantRequest{
				Id: args[0], Class: cli.ClassOf(part.class.Value), Operation: part.operation,
				AcceptOnly: refuse, All: all,
			}
			resp, err := cli.Call(cmd.Context(), s, "resume the tenant "+args[0], s.Tenants.ResumeTenant, req)
			if err != nil {
				return err
			}
			if !resp.GetChanged() {
				a.Notef("No matching pause was in effect.")
			}
			for _, p := range resp.GetTenant().GetPauses() {
				left := wire.PauseOf(p)
				a.Notef("Still paused: %s. To resume it: %s", output.Safe(left.What()),
					output.Safe(leader.ResumeCommand(cell.TenantID(args[0]), left)))
			}
			return printTenant(a, s.Out, resp.GetTenant())
		}),
	}
	part.add(cmd)
	cmd.Flags().BoolVar(&refuse, "refuse", false, "accept new jobs again, but keep them paused")
	cmd.Flags().BoolVar(&all, "all", false, "end all of the tenant's pauses")
	return cmd
}

// pausePairs returns a row for each pause.
func pausePairs(a *cli.App, ps []*fairleadv1.TenantPause) []output.Pair {
	var pairs []output.Pair
	for _, p := range ps {
		text := wire.PauseOf(p).What() + " since " + a.TimeWithAge(p.GetPauseTime())
		if p.GetRefuse() {
			text += ", new jobs rejected"
		}
		pairs = append(pairs, output.Pair{Key: "Paused", Value: output.Safe(text)})
	}
	return pairs
}
