package jobcmd

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/schedulespec"
)

// dryRunTimes is how many fire times a dry run shows, the same number as schedule get.
const dryRunTimes = 5

func scheduleCommand(a *cli.App) *cobra.Command {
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

// scheduleFlags are the flags shared by schedule create and schedule update.
type scheduleFlags struct {
	job    *submitFlags
	dryRun bool
}

// specFlags maps each flag to the spec field that it sets.
func specFlags() map[string]string {
	return map[string]string{
		"cron": "cron", "every": "cron", "at": "at", "timezone": "time_zone", "start": "start_time",
		"end": "end_time", "overlap": "overlap", "catch-up": "catch_up",
		"catch-up-window": "catch_up_window", "spread": "spread",
	}
}

// templateFlags maps the flags of job submit that apply to a schedule's jobs to the fields that
// they set.
func templateFlags() map[string]protoreflect.Name {
	flags := map[string]protoreflect.Name{
		"payload": "payload", "payload-file": "payload", "data-file": "payload",
		"content-type": "payload", "class": "class", "deadline": "deadline_after",
		"attempt-timeout": "execution_timeout", "cost": "cost", "max-attempts": "retry",
		"label":    "labels",
		"resource": "resources", "retention": "retention", "keep-log": "keep_log",
		"sequence": "sequence",
	}
	maps.Copy(flags, schedulingFields())
	return flags
}

func (f *scheduleFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.String("cron", "",
		"cron `expression` (minute, hour, day of month, month, day of week), or a shortcut such as "+
			"@daily")
	flags.String("every", "",
		"fire at this `duration`, such as 10m, 3d or 2w, counted from --start or from the schedule's "+
			"creation")
	flags.String("at", "",
		"fire once at this `time`, such as '2030-01-31 08:00' or 2h from now; with --every, the "+
			"local time of day, such as 09:00")
	flags.String("on", "", "with --every and --at, the `weekdays` to fire on, such as mon,thu")
	flags.String("timezone", "",
		"time `zone` for --cron and for times without an offset, such as Europe/Berlin (default UTC)")
	flags.String("start", "", "do not fire before this `time`")
	flags.String("end", "", "do not fire after this `time`; a date includes that day")
	flags.Var(cli.NewEnum("", overlapNames()), "overlap",
		"what to do if an earlier job is unfinished: skip (default), queue, allow, or cancel the "+
			"earlier job")
	flags.Var(cli.NewEnum("", catchUpNames()), "catch-up",
		"which missed fire times get a job after an outage: none, one (the latest; default) or all")
	flags.String("catch-up-window", "",
		"maximum `duration` by which a catch-up job may be late (default 24h)")
	flags.String("spread", "",
		"delay each job by up to this `duration`, so that few fire together (default none; 5m with "+
			"--plan)")
	flags.BoolVar(&f.dryRun, "dry-run", false,
		"validate the schedule and show its fire times without changing anything")

	submit := &cobra.Command{}
	f.job = newSubmitFlags()
	f.job.add(submit)
	for name := range templateFlags() {
		flags.AddFlag(submit.Flags().Lookup(name))
	}
	flags.Lookup("deadline").Usage = "expire a job that is still waiting this `duration` after its " +
		"submission"
}

// applyScheduleFlags updates the fields of a spec whose flags were given.
func applyScheduleFlags(
	a *cli.App, cmd *cobra.Command, f *scheduleFlags, spec *pb.ScheduleSpec,
) error {
	if err := cmp.Or(cli.Exclusive(cmd, "cron", "every"),
		cli.Exclusive(cmd, "cron", "at"), cli.Exclusive(cmd, "cron", "on")); err != nil {
		return err
	}
	given, texts := cmd.Flags().Changed, map[string]string{}
	for flag, field := range specFlags() {
		if given(flag) {
			texts[field] = cmd.Flags().Lookup(flag).Value.String()
		}
	}
	every, err := everyExpression(cmd, spec.GetCron())
	if err != nil {
		return err
	}
	if every != "" {
		texts["cron"] = every
		delete(texts, "at")
	}
	if given("cron") || given("every") || given("at") {
		spec.Cron, spec.At = "", nil
	}
	if err := setScheduleFields(spec, texts, a.Now()); err != nil {
		return asScheduleFlag(cmd, err)
	}
	job, err := readSpec(a, cmd, []string{spec.GetJob().GetOperation()}, f.job)
	if err != nil {
		return err
	}
	if given("deadline") && job.GetDeadlineAfter() == nil {
		return failure.Usagef("use a duration such as 1h",
			"--deadline must be a duration, because a fixed time would apply to every job")
	}
	if retry := spec.GetJob().GetRetry(); retry != nil && job.GetRetry() != nil {
		job.Retry.DelayMin, job.Retry.DelayMax = retry.GetDelayMin(), retry.GetDelayMax()
	}
	from, to := job.ProtoReflect(), spec.GetJob().ProtoReflect()
	for flag, name := range templateFlags() {
		if field := from.Descriptor().Fields().ByName(name); given(flag) && from.Has(field) {
			to.Set(field, from.Get(field))
		} else if given(flag) {
			to.Clear(field)
		}
	}
	return checkSpec(spec.GetJob(), flagFields)
}

// asScheduleFlag rewrites a field error to name the flag instead of the field.
func asScheduleFlag(cmd *cobra.Command, err error) error {
	fault, ok := errors.AsType[*cell.FieldError](err)
	if !ok {
		return err
	}
	for flag, field := range specFlags() {
		if field == fault.Field && cmd.Flags().Changed(flag) {
			return &cell.FieldError{Field: "--" + flag, Problem: fault.Problem, Remedy: fault.Remedy}
		}
	}
	return err
}

func scheduleCreateCommand(a *cli.App) *cobra.Command {
	var f scheduleFlags
	var paused, update bool
	cmd := a.Command(cli.Spec{
		Use: "create SCHEDULE OPERATION", Short: "Create a schedule",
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
	cmd.Flags().BoolVar(&paused, "paused", false, "create the schedule paused")
	cmd.Flags().BoolVar(&update, "update", false,
		"if the schedule exists with other settings, replace them; a pause is kept")
	return cmd
}

func createSchedule(
	a *cli.App, cmd *cobra.Command, req *pb.CreateScheduleRequest, dryRun bool,
) error {
	times, err := schedulespec.FirstTimes(req.GetSpec(), a.Now(), dryRunTimes)
	if req.GetUpdateExisting() && !dryRun { // an unchanged schedule may have no fire time left
		_, err = schedulespec.Rule(req.GetSpec(), cell.InstantOf(a.Now()))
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
			Plan: planFlag(cmd), Paused: req.GetPaused(), Status: &pb.ScheduleStatus{},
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
	if plan := planFlag(cmd); plan != "" {
		s, a.TargetFlags = ForPlan(s, plan), append(a.TargetFlags, display.Flag("plan", plan))
	}
	resp, err := cli.CallWithRetry(cmd.Context(), s, s.Timeout, false,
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
	cmd.Flags().StringVar(&operation, "operation", "", "`name` of the job's operation")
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
			return cli.List(ctx, s, "list schedules", s.Schedules.ListSchedules,
				&pb.ListSchedulesRequest{},
				(*pb.ListSchedulesResponse).GetSchedules, schedulesView(a, s.Cmd))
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
				return PauseSchedule(ctx, s, id, paused)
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

func scheduleRunCommand(a *cli.App) *cobra.Command {
	var force, wait bool
	cmd := a.TenantCommand(cli.Spec{
		Use: "run SCHEDULE", Short: "Submit a schedule's job now",
		Long: `Submit a schedule's job now, even if the schedule is paused. Its fire times do not
change. If the overlap policy is skip or queue, the request is rejected while an earlier job is
unfinished.`,
		Example:  "  fairlead schedule run nightly --wait\n  fairlead schedule run nightly --force",
		Complete: completeSchedule(a),
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.CallWithRetry(ctx, s, s.Timeout, false, "run the schedule "+s.Arg,
				s.Schedules.RunSchedule,
				&pb.RunScheduleRequest{Id: s.Arg, Force: force, RequestId: newKey()})
			if err != nil {
				return err
			}
			job := resp.GetJobId()
			if wait {
				s.Notef("Accepted job %s.", job)
				return waitAll(ctx, s, []string{job})
			}
			defer s.Hintf("%s", s.Suggest("job wait", job))
			return s.Out.Resultf(job, resp, "%s", output.Safe(job))
		},
	})
	cmd.Flags().BoolVar(&force, "force", false, "submit the job even if an earlier job is unfinished")
	cmd.Flags().BoolVar(&wait, "wait", false,
		"wait until the job finishes; the exit code reflects its final state")
	return cmd
}

type backfillFlags struct {
	from, to                  string
	again, stop, dryRun, wait bool
}

func scheduleBackfillCommand(a *cli.App) *cobra.Command {
	var f backfillFlags
	cmd := a.TenantCommand(cli.Spec{
		Use: "backfill SCHEDULE --from TIME", Short: "Submit jobs for past fire times",
		Long: `Submit a job for each past fire time that did not get one, oldest first. This
covers times that were missed or skipped, and times during a pause or before the schedule existed.
The backfill runs on the server. Each job waits for the previous one, unless the overlap policy is
allow.

Times without an offset are in the schedule's time zone. Both ends of the range are included.`,
		Example: `  fairlead schedule backfill nightly --from -7d --dry-run
  fairlead schedule backfill nightly --from 2026-03-01 --to 2026-03-31 --again --wait
  fairlead schedule backfill nightly --stop`,
		Complete: completeSchedule(a),
		Run: func(ctx context.Context, s *cli.Session) error {
			for _, flag := range []string{"from", "to", "again", "dry-run", "wait"} {
				if err := cli.Exclusive(s.Cmd, "stop", flag); err != nil {
					return err
				}
			}
			if f.from == "" && !f.stop {
				return failure.Usagef("specify --from 2026-03-01 or --from -7d",
					"the backfill requires a start time")
			}
			return backfill(ctx, s, s.Arg, f)
		},
	})
	flags := cmd.Flags()
	flags.StringVar(&f.from, "from", "",
		"start of the range: a `time` such as 2026-03-01, or -7d from now")
	flags.StringVar(&f.to, "to", "", "end `time` of the range; a date includes that day (default now)")
	flags.BoolVar(&f.again, "again", false, "include fire times that already had a job")
	flags.BoolVar(&f.stop, "stop", false, "stop the backfill in progress")
	flags.BoolVar(&f.dryRun, "dry-run", false, "count the fire times without changing anything")
	flags.BoolVar(&f.wait, "wait", false, "show progress until all jobs are submitted")
	return cmd
}

func backfill(ctx context.Context, s *cli.Session, id string, f backfillFlags) error {
	x, err := getSchedule(ctx, s, id)
	if err != nil {
		return err
	}
	zone := zoneOf(x.GetSpec())
	start, badStart := parseScheduleTime("--from", cmp.Or(f.from, tenancy.None), zone, s.Now())
	end, badEnd := parseScheduleEnd("--to", cmp.Or(f.to, tenancy.None), zone, s.Now())
	if err := errors.Join(badStart, badEnd); err != nil {
		return err
	}
	resp, err := cli.CallWithRetry(ctx, s, s.Timeout, true, "backfill the schedule "+id,
		s.Schedules.BackfillSchedule, &pb.BackfillScheduleRequest{
			Id: id, StartTime: start, EndTime: end, Again: f.again, Stop: f.stop, DryRun: f.dryRun,
			RequestId: newKey(),
		})
	if err != nil {
		return err
	}
	switch b := resp.GetBackfill(); {
	case f.stop:
		s.Notef("No backfill of %s is in progress.", id)
	case b.GetTotal() == 0 && !f.again:
		s.Notef("Every fire time in that range already had a job. Use --again to repeat them.")
	case f.dryRun:
		s.Notef("Dry run: nothing was changed.")
	case f.wait:
		if resp.Backfill, err = followBackfill(ctx, s, id, b); err != nil {
			s.Notef("The backfill continues. Check it with: %s", s.Suggest("schedule get", id))
			return err
		}
	default:
		defer s.Hintf("%s", s.Suggest("schedule get", id))
	}
	return s.Out.Resultf(id, resp, "%s", backfillText(resp.GetBackfill(), zone))
}

func followBackfill(
	ctx context.Context, s *cli.Session, id string, b *pb.ScheduleBackfill,
) (*pb.ScheduleBackfill, error) {
	const interval = 250 * time.Millisecond
	bar := s.NewProgress()
	defer bar.End()
	if b.GetNextTime() == nil {
		return b, nil
	}
	err := cli.Poll{Interval: interval}.Until(ctx, func() (bool, error) {
		resp, err := cli.CallWithRetry(ctx, s, s.Timeout, true, "get the schedule "+id,
			s.Schedules.GetSchedule,
			&pb.GetScheduleRequest{Id: id})
		if err != nil {
			return false, err
		}
		x := resp.GetSchedule()
		b = x.GetStatus().GetBackfill()
		bar.Updatef("Backfill: %s. %s", backfillText(b, zoneOf(x.GetSpec())), waitingText(x.GetStatus()))
		return b.GetNextTime() == nil, nil
	})
	return b, err
}
