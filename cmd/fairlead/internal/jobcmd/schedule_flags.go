package jobcmd

import (
	"cmp"
	"errors"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/schedulespec"
	"github.com/fairlead/fairlead/proto/timezone"
	"github.com/fairlead/fairlead/proto/wire"
)

// Sections of the help that several commands extend.
const (
	scheduleSection = "Schedule flags"
	jobSection      = "Job flags"
)

const commonScheduleFlags = "tenant plan cron every at timezone payload overlap"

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
		"at-most-once": "retry", "label": "labels",
		"resource": "resources", "retention": "retention", "keep-log": "keep_log",
		"sequence": "sequence",
	}
	maps.Copy(flags, schedulingFields())
	return flags
}

func (f *scheduleFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	cli.AddFlags(cmd, scheduleSection, func() {
		flags.String("cron", "",
			"cron `expression` (minute, hour, day of month, month, day of week), or a shortcut "+
				"such as @daily")
		flags.String("every", "",
			"fire at this `duration`, such as 10m, 3d or 2w, counted from --start or from the "+
				"schedule's creation")
		flags.String("at", "",
			"fire once at this `time`, such as '2030-01-31 08:00' or 2h from now; with --every, "+
				"the local time of day, such as 09:00")
		flags.String("on", "", "with --every and --at, the `weekdays` to fire on, such as mon,thu")
		flags.String("timezone", "",
			"time `zone` for --cron and for times without an offset, such as Europe/Berlin "+
				"(default UTC)")
		flags.String("start", "", "do not fire before this `time`")
		flags.String("end", "", "do not fire after this `time`; a date includes that day")
		flags.String("spread", "",
			"delay each job by up to this `duration`, so that few fire together (default none; "+
				"5m with --plan)")
		flags.Var(cli.NewEnum("", overlapNames()), "overlap",
			"what to do if an earlier job is unfinished: skip (default), queue, allow, or cancel "+
				"the earlier job")
		flags.Var(cli.NewEnum("", catchUpNames()), "catch-up",
			"which missed fire times get a job after an outage: none, one (the latest; default) "+
				"or all")
		flags.String("catch-up-window", "",
			"maximum `duration` by which a catch-up job may be late (default 24h)")
	})
	flags.BoolVar(&f.dryRun, "dry-run", false,
		"validate the schedule and show its fire times without changing anything")

	submit := &cobra.Command{}
	f.job = newSubmitFlags()
	f.job.add(submit)
	shared := templateFlags()
	for _, section := range cli.Sections(submit, cli.FlagSections) {
		cli.AddFlags(cmd, section.Title, func() {
			for _, name := range section.Names {
				if shared[name] != "" {
					flags.AddFlag(submit.Flags().Lookup(name))
				}
			}
		})
	}
	flags.Lookup("deadline").Usage = "expire a job that waits without a checkpoint this " +
		"`duration` after its submission"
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

	if given("timezone") {
		keepBoundDates(spec, texts["time_zone"])
	}
	if given("cron") || given("every") || given("at") {
		spec.Cron, spec.At = "", nil
	}

	err = setScheduleFields(spec, texts, a.Now())
	if err = cmp.Or(err, checkPlanSpread(planFlag(cmd), spec, texts)); err != nil {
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
	job.Retry = editedRetry(spec.GetJob().GetRetry(), job.GetRetry())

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

// keepBoundDates moves a start or an end that is the boundary of a day to that day in another zone.
func keepBoundDates(spec *pb.ScheduleSpec, zone string) {
	rule, err := schedulespec.StoredRule(spec, 0)
	if to := timezone.Find(zone); err == nil && to != nil { // other code reports the errors
		start, end := rule.Calendar.In(to).Bounds()
		spec.StartTime, spec.EndTime = wire.Time(start), wire.Time(end)
	}
}

// editedRetry returns a retry policy with the attempts that the flags give. Without any, as after
// --at-most-once=false, the job merely stops running at most once.
func editedRetry(current, flags *pb.RetryPolicy) *pb.RetryPolicy {
	if flags == nil && !current.GetAtMostOnce() {
		return current
	}

	edited := &pb.RetryPolicy{
		AttemptsMax: flags.GetAttemptsMax(), AtMostOnce: flags.GetAtMostOnce(),
		DelayMin: current.GetDelayMin(), DelayMax: current.GetDelayMax(),
	}
	if proto.Size(edited) == 0 {
		return nil
	}
	return edited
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

// everyParts returns the parts of "@every INTERVAL on WEEKDAYS at CLOCK" by the flags that set them.
// It returns no parts for any other expression.
func everyParts(expression string) map[string]string {
	parts, words := map[string]string{}, strings.Fields(strings.ToLower(expression))
	for ; len(words) >= 2 && (words[0] == "@every" || len(parts) > 0); words = words[2:] {
		parts[strings.TrimPrefix(words[0], "@")] = words[1]
	}
	return parts
}

// everyExpression returns the cron expression for --every, --on and --at, or "" if the flags do not
// describe an interval. Parts without a flag are taken from the current expression.
func everyExpression(cmd *cobra.Command, current string) (string, error) {
	value := func(flag string) string { return cmd.Flags().Lookup(flag).Value.String() }
	parts, given := everyParts(current), cmd.Flags().Changed
	_, notClock := time.Parse("15:04", value("at"))
	retimes := parts["every"] != "" && (notClock == nil || value("at") == tenancy.None)
	if !given("every") && !given("on") && !retimes {
		return "", nil
	}
	if value("at") == tenancy.None {
		delete(parts, "on")
	}

	for _, flag := range []string{"every", "on", "at"} {
		if value(flag) == tenancy.None && flag != "every" {
			delete(parts, flag)
		} else if given(flag) {
			parts[flag] = value(flag)
		}
	}

	every, hasEvery := parts["every"]
	weekdays, hasWeekdays := parts["on"]
	clock, hasClock := parts["at"]
	days := wholeDays(every)
	switch {
	case !hasEvery || (hasWeekdays && !hasClock):
		return "", failure.Usagef("write it as --every 2w --on mon,thu --at 09:00",
			"--on requires --every and --at")
	case hasClock && !given("at") && days == 0:
		return "", failure.Usagef("add --at none to remove the time of day",
			"the schedule fires at %s, so --every must be in days or weeks", clock)
	case hasWeekdays && !given("on") && days%7 != 0:
		return "", failure.Usagef("add --on none to remove the weekdays",
			"the schedule fires on %s, so --every must be in whole weeks", weekdays)
	case hasWeekdays:
		return "@every " + every + " on " + strings.ReplaceAll(weekdays, ", ", ",") + " at " + clock, nil
	case hasClock:
		return "@every " + every + " at " + clock, nil
	case days != 0:
		every = strconv.FormatUint(days, 10) + "d"
	}

	if d, err := cell.ParseDuration(every); err == nil {
		every = cli.NewDuration(d).String() // equal intervals must give equal specs
	}
	return "@every " + every, nil
}

// wholeDays returns the days in an interval such as 3d or 2w, or 0.
func wholeDays(interval string) uint64 {
	for unit, days := range map[string]uint64{"d": 1, "w": 7} {
		number, ok := strings.CutSuffix(interval, unit)
		if n, err := strconv.ParseUint(number, 10, 16); ok && err == nil {
			return n * days
		}
	}
	return 0
}
