package tenantcmd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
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

func (f *pauseFlags) check(cmd *cobra.Command, args []string) error {
	return errors.Join(cli.TenantArgument(cmd, args),
		cli.CheckGiven(cmd, "operation", cell.CheckID))
}

func tenantPauseCommand(a *cli.App) *cobra.Command {
	var part pauseFlags
	var refuse bool
	cmd := a.AdminCommand(cli.Spec{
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
		Check: part.check,
		Run: func(ctx context.Context, s *cli.Session) error {
			req := &pb.PauseTenantRequest{
				Id: s.Arg, Class: cli.ClassOf(part.class.Value), Operation: part.operation,
				Refuse: refuse,
			}
			resp, err := cli.Do(ctx, s, s.Tenants.PauseTenant, req)
			if err != nil {
				return err
			}
			if !resp.GetChanged() {
				s.Notef("This pause was already in effect.")
			}
			if part.operation != "" {
				warnIfNoJobs(ctx, s, req)
			}
			if err := tenantView(s).Print(s.Out, resp.GetTenant()); err != nil {
				return err
			}
			// Both class enums use the same numbers.
			p := tenancy.Pause{Class: cell.Class(req.GetClass()), Operation: cell.Operation(part.operation)}
			s.Hintf("%s", leader.ResumeCommand(cell.TenantID(s.Arg), p))
			return nil
		},
	})
	part.add(cmd)
	cmd.Flags().BoolVar(&refuse, "refuse", false, "also reject new jobs")
	return cmd
}

// warnIfNoJobs warns if the tenant has no job of the paused operation, because a misspelled name
// would leave the real operation running. It ignores errors.
func warnIfNoJobs(ctx context.Context, s *cli.Session, req *pb.PauseTenantRequest) {
	ctx, cancel := context.WithTimeout(ctx, cli.CellTimeout)
	defer cancel()
	ctx = cli.ForTenant(ctx, cell.TenantID(req.GetId()))
	resp, err := s.Jobs.ListJobs(ctx, &pb.ListJobsRequest{
		Operation: req.GetOperation(), Class: req.GetClass(), PageSize: 1,
		States: []pb.JobState{
			pb.JobState_JOB_STATE_DELAYED, pb.JobState_JOB_STATE_READY,
			pb.JobState_JOB_STATE_LEASED,
		},
	})
	if err == nil && len(resp.GetJobs()) == 0 && resp.GetNextPageToken() == "" {
		s.Notef("%s currently has no matching job of %s: check the operation's name.",
			output.Safe(req.GetId()), output.Safe(req.GetOperation()))
	}
}

func tenantResumeCommand(a *cli.App) *cobra.Command {
	var part pauseFlags
	var refuse, all bool
	cmd := a.AdminCommand(cli.Spec{
		Use: "resume TENANT", Short: "Resume a paused tenant",
		Long: `End a pause. Pass the same --class and --operation as you did to "fairlead tenant
pause". Other pauses stay in effect and are listed, unless you pass --all. With --refuse, new jobs
are accepted again but stay paused. Resuming the whole tenant also lifts the hold of its restore.

Waiting jobs start in order, at the tenant's usual share. The tenant earns no extra share for the
paused time.`,
		Example: `  fairlead tenant resume acme
  fairlead tenant resume acme --operation invoice.export
  fairlead tenant resume acme --all`,
		Check: func(cmd *cobra.Command, args []string) error {
			return cmp.Or(part.check(cmd, args),
				cli.InvalidIf(all && part.class.Value+part.operation != "", "--all",
					"specify only one of them", "cannot be combined with --class or --operation"))
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			req := &pb.ResumeTenantRequest{
				Id: s.Arg, Class: cli.ClassOf(part.class.Value), Operation: part.operation,
				AcceptOnly: refuse, All: all,
			}
			resp, err := cli.Do(ctx, s, s.Tenants.ResumeTenant, req)
			if err != nil {
				return err
			}
			if !resp.GetChanged() {
				s.Notef("No matching pause was in effect.")
			}
			for _, p := range resp.GetTenant().GetPauses() {
				left := wire.PauseOf(p)
				s.Notef("Still paused: %s. To resume it: %s", output.Safe(left.What()),
					output.Safe(leader.ResumeCommand(cell.TenantID(s.Arg), left)))
			}
			return tenantView(s).Print(s.Out, resp.GetTenant())
		},
	})
	part.add(cmd)
	cmd.Flags().BoolVar(&refuse, "refuse", false, "accept new jobs again, but keep them paused")
	cmd.Flags().BoolVar(&all, "all", false, "end all of the tenant's pauses")
	return cmd
}

func addPauses(a *cli.App, desc *output.Fields, ps []*pb.TenantPause) {
	for _, p := range ps {
		text := wire.PauseOf(p).What() + " since " + a.TimeWithAge(p.GetPauseTime())
		if p.GetRefuse() {
			text += ", new jobs rejected"
		}
		desc.Line("Paused", text)
	}
}

// ownPauses omits the pauses of all tenants, which would be the same in every row of a list.
func ownPauses(t *pb.Tenant) []*pb.TenantPause {
	return slices.DeleteFunc(slices.Clone(t.GetPauses()), (*pb.TenantPause).GetAllTenants)
}
