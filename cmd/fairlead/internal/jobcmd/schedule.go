package jobcmd

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/schedule"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/schedulespec"
)

// dryRunTimes is how many fire times a dry run shows, the same number as schedule get.
const dryRunTimes = 5

// ScheduleCommand returns fairlead schedule.
func ScheduleCommand(a *cli.App) *cobra.Command {
	cmd := cli.Group("schedule", "Run jobs on a cron schedule or at set times",
		`A schedule submits a job at each of its fire times, and never submits two for the same
time. It runs in the tenant's cell, so it needs no separate process.

With --plan, the commands manage a plan's schedules, which run once for each tenant of the plan.`,
		`  fairlead schedule create nightly report.build --cron '0 3 * * *' --timezone Europe/Berlin
  fairlead schedule create digest mail.digest --plan standard --cron '0 8 * * *' --spread 30m
  fairlead schedule list
  fairlead schedule run nightly --wait`,
		scheduleCreateCommand(a), scheduleGetCommand(a), scheduleListCommand(a),
		scheduleUpdateCommand(a), scheduleDeleteCommand(a), schedulePauseCommand(a),
		scheduleResumeCommand(a), scheduleRunCommand(a), scheduleBackfillCommand(a))
	for _, sub := range cmd.Commands() {
		if sub.Name() != "run" && sub.Name() != "backfill" {
			sub.Flags().String("plan", "", "manage the schedules of this `plan` instead of a tenant's")
		}
	}
	return a.AddTenantFlag(cmd)
}

// completeSchedule offers the ids on the first page of the tenant's schedules.
func completeSchedule(a *cli.App) cobra.CompletionFunc {
	return cli.FirstArguments(1, func(
		cmd *cobra.Command, args []string, prefix string,
	) ([]string, cobra.ShellCompDirective) {
		if !cmd.Flags().Changed("plan") {
			return a.Complete(cli.RoleTenant, cli.ScheduleNames)(cmd, args, prefix)
		}
		return a.Complete(cli.RoleAdmin, func(ctx context.Context, s *cli.Session) ([]string, error) {
			return cli.ScheduleNames(ctx, ForPlan(s, planFlag(cmd)))
		})(cmd, args, prefix)
	})
}

func scheduleCreateCommand(a *cli.App) *cobra.Command {
	var f scheduleFlags
	var paused, update bool
	cmd := a.Command(cli.Spec{
		Use: "create SCHEDULE OPERATION", Short: "Create a schedule",
		Common: commonScheduleFlags,
		Long: `Create a schedule that submits jobs for OPERATION. Specify one of --cron, --every
and --at. The job flags are those of "fairlead job submit". Each job gets the labels
fairlead.schedule and fairlead.fire-time. --every with --at counts calendar days or weeks and
keeps the local time.

With --plan, the schedule runs once for each present and future tenant of the plan, in the tenant's
time zone if it has one and otherwise in --timezone. Each tenant has a fixed offset within --spread.

A time that daylight saving skips fires when the clocks change. A time that daylight saving
repeats fires once. Use --dry-run, which needs no server, to test an expression.`,
		Example: "  fairlead schedule create nightly report.build --cron '0 3 * * *' --timezone " +
			"Europe/Berlin\n" +
			"  fairlead schedule create sync crm.sync --every 10m --payload '{\"full\": false}' " +
			"--overlap queue\n" +
			"  fairlead schedule create billing invoice.run --cron @daily --spread 10m --class batch\n" +
			"  fairlead schedule create review team.review --every 2w --on mon --at 09:00 --update\n" +
			"  fairlead schedule create digest mail.digest --plan standard --cron '0 8 * * *'\n" +
			"  fairlead schedule create reminder mail.send --at 2h\n" +
			"  fairlead schedule create last-friday payroll --cron '0 9 * * fri#L' --dry-run",
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &pb.CreateScheduleRequest{
				Id: args[0], Paused: paused, UpdateExisting: update,
				Spec: &pb.ScheduleSpec{Job: &pb.JobSpec{Operation: args[1]}},
			}
			err := cmp.Or(cell.CheckNewTenantID("--tenant", cell.TenantID(a.Tenant.ID)), checkPlanFlag(cmd),
				cell.CheckID("SCHEDULE", args[0]), applyScheduleFlags(a, cmd, &f, req.Spec))
			if err != nil {
				return err
			}
			if !slices.ContainsFunc([]string{"cron", "every", "at"}, cmd.Flags().Changed) {
				return failure.Usagef("specify --cron '0 3 * * *', --every 10m or --at '2030-01-31 08:00'",
					"the schedule has no fire times")
			}
			return createSchedule(a, cmd, req, f.dryRun)
		},
	})
	f.add(cmd)
	cli.AddFlags(cmd, scheduleSection, func() {
		cmd.Flags().BoolVar(&paused, "paused", false, "create the schedule paused")
		cmd.Flags().BoolVar(&update, "update", false,
			"if the schedule exists with other settings, replace them; a pause is kept")
	})
	return cmd
}

func createSchedule(
	a *cli.App, cmd *cobra.Command, req *pb.CreateScheduleRequest, dryRun bool,
) error {
	times, err := schedulespec.FirstTimes(req.GetSpec(), a.Now(), dryRunTimes)

	// An unchanged schedule may have no fire time left, or an expression that a new one cannot have.
	spec := req.GetSpec()
	if !dryRun && (req.GetUpdateExisting() || schedule.Respell(spec.GetCron()) != spec.GetCron()) {
		_, err = schedulespec.EditedRule(spec, spec, cell.InstantOf(a.Now()))
	}
	if err != nil {
		return asScheduleFlag(cmd, err)
	}

	l, err := a.Load(cmd)
	if err != nil {
		return err
	}

	if dryRun {
		x := &pb.Schedule{
			Kind: "Schedule", Tenant: a.Tenant.ID, Id: req.GetId(), Spec: req.GetSpec(),
			Plan: planFlag(cmd), Paused: req.GetPaused(),
			Status: &pb.ScheduleStatus{Warning: schedulespec.Warning(req.GetSpec())},
		}
		for _, t := range times {
			x.Status.NextTimes = append(x.Status.NextTimes, timestamppb.New(t))
		}

		a.Notef("Dry run: nothing was sent.")
		return describeSchedule(a, a.Printer(l), x)
	}

	role := cli.RoleTenant
	if planFlag(cmd) != "" {
		role = cli.RoleAdmin
	}

	s, err := a.Dial(l, role)
	if err != nil {
		return err
	}
	outageMax := s.Timeout
	if plan := planFlag(cmd); plan != "" {
		s, a.TargetFlags = ForPlan(s, plan), append(a.TargetFlags, display.Flag("plan", plan))
	}

	resp, err := cli.CallWithRetry(cmd.Context(), s, outageMax, false,
		"create the schedule "+req.GetId(),
		s.Schedules.CreateSchedule, req)
	if err != nil {
		return err
	}

	if resp.GetDuplicate() {
		a.Notef("The schedule already exists with these settings. Nothing was changed.")
	} else if resp.GetUpdated() {
		a.Notef("Updated the existing schedule.")
	}
	defer a.Hintf("%s", a.Suggest("schedule get", req.GetId()))

	return describeSchedule(a, s.Out, resp.GetSchedule())
}

func scheduleUpdateCommand(a *cli.App) *cobra.Command {
	var f scheduleFlags
	var operation string
	cmd := a.Command(cli.Spec{
		Use: "update SCHEDULE", Short: "Update a schedule",
		Common: commonScheduleFlags,
		Long: `Change the specified settings of a schedule. The value "none" removes --start,
--end or --spread, and an interval's --on or --at. --label, --resource, --budget and
--concurrency-key each replace all previous values. The class cannot be changed, and jobs that were
already submitted are not affected.`,
		Example: `  fairlead schedule update nightly --cron '30 4 * * mon-fri' --dry-run
  fairlead schedule update nightly --payload '{"format": "pdf"}' --spread none`,
		Complete: completeSchedule(a),
		RunE: withSchedules(a, func(ctx context.Context, s *cli.Session) error {
			x, err := getSchedule(ctx, s, s.Arg)
			if err != nil {
				return err
			}

			spec := proto.CloneOf(cmp.Or(x.GetSpec(), &pb.ScheduleSpec{}))
			spec.Job = cmp.Or(spec.GetJob(), &pb.JobSpec{})
			if s.Given("operation") {
				spec.Job.Operation = operation
			}
			if err := applyScheduleFlags(a, s.Cmd, &f, spec); err != nil {
				return err
			}

			if proto.Equal(spec, x.GetSpec()) {
				s.Notef("Nothing was changed.")
				return describeSchedule(a, s.Out, x)
			}

			resp, err := cli.Do(ctx, s, s.Schedules.UpdateSchedule,
				&pb.UpdateScheduleRequest{
					Id: s.Arg, Spec: spec, Generation: x.GetStatus().GetGeneration(),
					DryRun: f.dryRun,
				})
			if err != nil {
				return err
			}
			if f.dryRun {
				s.Notef("Dry run: nothing was changed.")
			}
			return describeSchedule(a, s.Out, resp.GetSchedule())
		}),
	})
	f.add(cmd)
	cli.AddFlags(cmd, jobSection, func() {
		cmd.Flags().StringVar(&operation, "operation", "", "`name` of the job's operation")
	})
	return cmd
}

func getSchedule(ctx context.Context, s *cli.Session, id string) (*pb.Schedule, error) {
	resp, err := cli.Call(ctx, s, "get the schedule "+id, s.Schedules.GetSchedule,
		&pb.GetScheduleRequest{Id: id})
	return resp.GetSchedule(), err
}

func scheduleGetCommand(a *cli.App) *cobra.Command {
	return a.Command(cli.Spec{
		Use: "get SCHEDULE", Short: "Show a schedule, its next fire times and its recent runs",
		Long: `Show a schedule, with times in the schedule's time zone. "fairlead apply"
accepts the output of -o yaml.`,
		Example: `  fairlead schedule get nightly
  fairlead schedule get nightly -o yaml
  fairlead schedule get digest --plan standard
  fairlead schedule get plan/digest --tenant acme`,
		Complete: completeSchedule(a),
		RunE: withSchedules(a, func(ctx context.Context, s *cli.Session) error {
			x, err := getSchedule(ctx, s, s.Arg)
			if err != nil {
				return err
			}
			return describeSchedule(a, s.Out, x)
		}),
	})
}

func scheduleListCommand(a *cli.App) *cobra.Command {
	cmd := a.Command(cli.Spec{
		Use: "list", Short: "List schedules with their next fire time and last outcome",
		Long: `List the tenant's schedules by id, first for the interactive class and then for
the batch class. The ids of those that come from its plan start with plan/.`,
		Example: `  fairlead schedule list
  fairlead schedule list --tenant acme -o wide
  fairlead schedule list --all-plans`,
		Limit: true,
		RunE: withSchedules(a, func(ctx context.Context, s *cli.Session) error {
			items := func(page *pb.ListSchedulesResponse) (all []*pb.Schedule) {
				for _, x := range page.GetSchedules() {
					all = append(all, exported(s.Out, x))
				}
				return all
			}
			return cli.List(ctx, s, "list schedules", s.Schedules.ListSchedules,
				&pb.ListSchedulesRequest{}, items, schedulesView(a, s.Cmd))
		}),
	})
	cmd.Flags().Bool("all-plans", false, "list the schedules of all plans")
	return cmd
}

func scheduleDeleteCommand(a *cli.App) *cobra.Command {
	return a.Command(cli.Spec{
		Use: "delete SCHEDULE", Short: "Delete a schedule",
		Long:     "Delete a schedule. Jobs that it has already submitted still run.",
		Example:  "  fairlead schedule delete nightly --yes",
		Complete: completeSchedule(a),
		Yes:      true,
		RunE: withSchedules(a, func(ctx context.Context, s *cli.Session) error {
			question := "Delete the schedule " + s.Arg + "?"
			if plan := planFlag(s.Cmd); plan != "" {
				question = "Delete the schedule " + s.Arg + " for all tenants of plan " + plan + "?"
			}
			if err := s.Confirm(ctx, s.Yes, question); err != nil {
				return err
			}

			resp, err := cli.Do(ctx, s, s.Schedules.DeleteSchedule,
				&pb.DeleteScheduleRequest{Id: s.Arg})
			if err != nil {
				return err
			}
			return s.Deleted("schedule", resp)
		}),
	})
}

func schedulePauseCommand(a *cli.App) *cobra.Command {
	return a.Command(cli.Spec{
		Use: "pause SCHEDULE...", Short: "Pause schedules",
		Long: `Stop schedules from firing until they are resumed. Submitted jobs and a backfill
in progress continue.`,
		Example: "  fairlead schedule pause nightly\n" +
			"  fairlead schedule pause digest --plan standard",
		Complete: completeSchedule(a),
		RunE:     pauseSchedules(a, true),
	})
}

func scheduleResumeCommand(a *cli.App) *cobra.Command {
	return a.Command(cli.Spec{
		Use: "resume SCHEDULE...", Short: "Resume paused schedules",
		Long: `Resume schedules at their next fire time. Fire times during the pause get no job
unless you backfill them.`,
		Example:  "  fairlead schedule resume nightly",
		Complete: completeSchedule(a),
		RunE:     pauseSchedules(a, false),
	})
}

func pauseSchedules(a *cli.App, paused bool) cli.Handler {
	return withSchedules(a, func(ctx context.Context, s *cli.Session) error {
		return cli.ForEach(s, schedulesView(a, s.Cmd),
			func(id string) (*pb.Schedule, error) {
				x, err := PauseSchedule(ctx, s, id, paused)
				return exported(s.Out, x), err
			})
	})
}

// PauseSchedule pauses or resumes one schedule.
func PauseSchedule(
	ctx context.Context, s *cli.Session, id string, paused bool,
) (*pb.Schedule, error) {
	if paused {
		resp, err := cli.Call(ctx, s, "pause the schedule "+id, s.Schedules.PauseSchedule,
			&pb.PauseScheduleRequest{Id: id})
		return resp.GetSchedule(), err
	}
	resp, err := cli.Call(ctx, s, "resume the schedule "+id, s.Schedules.ResumeSchedule,
		&pb.ResumeScheduleRequest{Id: id})
	return resp.GetSchedule(), err
}
