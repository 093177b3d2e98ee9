package jobcmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/schedule"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/schedulespec"
)

func schedulesView(a *cli.App, cmd *cobra.Command) output.View[*fairleadv1.Schedule] {
	if ofPlans(cmd) {
		return planSchedulesView(a)
	}
	return output.View[*fairleadv1.Schedule]{
		Columns: output.Columns(
			"SCHEDULE", "OPERATION", "WHEN", "ZONE", "STATE", "NEXT", "LAST", "OUTCOME", "[CLASS]",
			"[OVERLAP]", "[CATCH-UP]", "[SUBMITTED]", "[SKIPPED]", "[MISSED]",
		),
		Row: func(x *fairleadv1.Schedule) []string {
			spec, status := x.GetSpec(), x.GetStatus()
			next, last, outcome := output.None, output.None, output.None
			if times := status.GetNextTimes(); len(times) > 0 {
				next = untilFiring(a, times[0], status)
			}
			if runs := status.GetRuns(); len(runs) > 0 {
				last, outcome = output.Age(a.Now(), runs[0].GetFireTime()), runOutcome(runs[0])
			}
			return []string{
				output.Safe(x.GetId()), output.Safe(spec.GetJob().GetOperation()),
				output.Cut(whenText(spec), 40), output.Safe(cmp.Or(spec.GetTimeZone(), "UTC")),
				scheduleState(x), next, last, outcome, scheduleClass(spec.GetJob()), overlapText(spec),
				catchUpText(spec), cli.Decimal(status.GetSubmitted()), cli.Decimal(status.GetSkipped()),
				cli.Decimal(status.GetMissed()),
			}
		},
		Name: (*fairleadv1.Schedule).GetId,
	}
}

func planSchedulesView(a *cli.App) output.View[*fairleadv1.Schedule] {
	return output.View[*fairleadv1.Schedule]{
		Columns: output.Columns(
			"PLAN", "SCHEDULE", "OPERATION", "WHEN", "ZONE", "SPREAD", "STATE", "NEXT", "TENANTS",
			"[CLASS]", "[OVERLAP]", "[CATCH-UP]",
		),
		Row: func(x *fairleadv1.Schedule) []string {
			spec, status, next := x.GetSpec(), x.GetStatus(), output.None
			if times := status.GetNextTimes(); len(times) > 0 {
				next = untilFiring(a, times[0], status)
			}
			return []string{
				output.Safe(x.GetPlan()), output.Safe(x.GetId()), output.Safe(spec.GetJob().GetOperation()),
				output.Cut(whenText(spec), 40), output.Safe(cmp.Or(spec.GetTimeZone(), "UTC")),
				cell.FormatDuration(spreadOf(x)), scheduleState(x), next, cli.Decimal(status.GetTenants()),
				scheduleClass(spec.GetJob()), overlapText(spec), catchUpText(spec),
			}
		},
		Name: (*fairleadv1.Schedule).GetId,
	}
}

func spreadOf(x *fairleadv1.Schedule) time.Duration {
	if d := x.GetSpec().GetSpread().AsDuration(); d != 0 || x.GetPlan() == "" {
		return d
	}
	return schedulespec.PlanSpreadDefault
}

// zoneText describes the time zone of a schedule.
func zoneText(x *fairleadv1.Schedule) string {
	zone := output.Safe(cmp.Or(x.GetSpec().GetTimeZone(), "UTC"))
	if x.GetPlan() != "" && x.GetTenant() == "" && x.GetSpec().GetAt() == nil {
		return "in each tenant's time zone, or else " + zone
	}
	return zone
}

func planText(x *fairleadv1.Schedule) string {
	plan := output.Safe(x.GetPlan())
	if plan == "" || x.GetTenant() != "" || x.GetStatus().GetGeneration() == 0 {
		return plan
	}
	return plan + " (" + display.Plural(x.GetStatus().GetTenants(), "tenant") + ")"
}

// untilFiring formats the time until the job for a fire time is submitted.
func untilFiring(a *cli.App, t *timestamppb.Timestamp, status *fairleadv1.ScheduleStatus) string {
	left := t.AsTime().Add(status.GetOffset().AsDuration()).Sub(a.Now())
	if left < 0 {
		return output.Duration(-left) + " late"
	}
	return "in " + output.Duration(left)
}

func whenText(spec *fairleadv1.ScheduleSpec) string {
	if spec.GetAt() != nil {
		return spec.GetAt().AsTime().In(zoneOf(spec)).Format(time.DateTime)
	}
	return output.Safe(spec.GetCron())
}

func fireTimeText(t *timestamppb.Timestamp, zone *time.Location) string {
	if t == nil {
		return ""
	}
	return t.AsTime().In(zone).Format("Mon 2006-01-02 15:04:05 MST")
}

func scheduleState(x *fairleadv1.Schedule) string {
	switch status := x.GetStatus(); {
	case status.GetRefusal() != "":
		return "refused"
	case status.GetBackfill().GetNextTime() != nil && x.GetPaused():
		return "paused, backfilling"
	case status.GetBackfill().GetNextTime() != nil:
		return "backfilling"
	case x.GetPaused():
		return "paused"
	case status.GetWaitTime() != nil:
		return "waiting"
	case len(status.GetNextTimes()) == 0:
		return "finished"
	default:
		return "active"
	}
}

func waitingText(status *fairleadv1.ScheduleStatus) string {
	switch {
	case status.GetRefusal() != "":
		return "The job was rejected: " + output.Safe(status.GetRefusal())
	case status.GetWaitTime() != nil:
		return "An earlier job is unfinished."
	default:
		return ""
	}
}

func runOutcome(r *fairleadv1.ScheduleRun) string {
	switch kind := output.Enum(r.GetKind(), "RUN_KIND_"); {
	case r.GetCount() > 1:
		return fmt.Sprintf("%s %d times", kind, r.GetCount())
	case r.GetJobId() == "":
		return kind
	case r.GetState() == fairleadv1.JobState_JOB_STATE_UNSPECIFIED:
		return "ended"
	default:
		return stateText(r.GetState())
	}
}

func backfillText(b *fairleadv1.ScheduleBackfill, zone *time.Location) string {
	text := fmt.Sprintf("%d of %s submitted", b.GetSubmitted(), display.Plural(b.GetTotal(), "job"))
	if b.GetNextTime() != nil {
		text += "; the next is for " + fireTimeText(b.GetNextTime(), zone)
	}
	return text
}

func describeSchedule(a *cli.App, out *output.Printer, x *fairleadv1.Schedule) error {
	if !out.Human() {
		return out.Object(x.GetId(), x)
	}
	if err := out.Describe(schedulePairs(a, x, out.Wide())); err != nil {
		return err
	}
	var rows [][]string
	for _, r := range x.GetStatus().GetRuns() {
		by := output.None
		if r.GetJobId() != "" {
			by = output.Enum(r.GetKind(), "RUN_KIND_")
		}
		rows = append(rows, []string{
			fireTimeText(r.GetFireTime(), zoneOf(x.GetSpec())), runOutcome(r), by,
			output.Safe(cmp.Or(r.GetJobId(), output.None)),
		})
	}
	if len(rows) == 0 {
		return nil
	}
	columns := output.Columns("FIRE TIME", "OUTCOME", "KIND", "JOB")
	return cmp.Or(out.Text(""), out.Section(columns, rows))
}

func schedulePairs(a *cli.App, x *fairleadv1.Schedule, wide bool) []output.Pair {
	spec, status, zone := x.GetSpec(), x.GetStatus(), zoneOf(x.GetSpec())
	var next []string
	for _, t := range status.GetNextTimes() {
		next = append(next, fireTimeText(t, zone)+" ("+untilFiring(a, t, status)+")")
	}
	catchUp, spread, backfill, counts := catchUpText(spec), "", "", ""
	if spec.GetCatchUp() != fairleadv1.CatchUp_CATCH_UP_NONE {
		window := cmp.Or(spec.GetCatchUpWindow().AsDuration(), schedule.WindowDefault)
		catchUp += " within " + cell.FormatDuration(window)
	}
	if d := spreadOf(x); d > 0 {
		spread = cell.FormatDuration(d)
		if status.GetOffset() != nil {
			spread += "; submits " + output.ProtoDuration(status.GetOffset()) + " after each fire time"
		}
	}
	if status.GetBackfill() != nil {
		backfill = backfillText(status.GetBackfill(), zone)
	}
	if len(status.GetRuns()) > 0 {
		counts = fmt.Sprintf("%d submitted, %d skipped, %d missed",
			status.GetSubmitted(), status.GetSkipped(), status.GetMissed())
	}
	pairs := []output.Pair{
		{Key: "Schedule", Value: output.Safe(x.GetId())},
		{Key: "Plan", Value: planText(x)},
		{Key: "State", Value: scheduleState(x)},
		{Key: "Reason", Value: waitingText(status)},
		{Key: "Since", Value: a.TimeWithAge(status.GetWaitTime())},
		{Key: "When", Value: whenText(spec) + " (" + zoneText(x) + ")"},
		{Key: "Start", Value: fireTimeText(spec.GetStartTime(), zone)},
		{Key: "End", Value: fireTimeText(spec.GetEndTime(), zone)},
		{Key: "Spread", Value: spread},
		{Key: "Overlap", Value: overlapText(spec)},
		{Key: "Catch-up", Value: catchUp},
		{Key: "Operation", Value: output.Safe(spec.GetJob().GetOperation())},
		{Key: "Class", Value: scheduleClass(spec.GetJob())},
		{Key: "Payload", Value: payloadText(spec.GetJob().GetPayload(), wide)},
	}
	for _, f := range jobFields(spec.GetJob()) {
		name := strings.ReplaceAll(strings.TrimPrefix(f.Key, "job."), "_", " ")
		if name != "operation" && name != "class" && name != "payload" {
			pairs = append(pairs, output.Pair{Key: strings.ToUpper(name[:1]) + name[1:], Value: f.Value})
		}
	}
	return append(pairs,
		output.Pair{Key: "Next", Value: strings.Join(next, "\n")},
		output.Pair{Key: "Backfill", Value: backfill},
		output.Pair{Key: "Totals", Value: counts},
		output.Pair{Key: "Updated", Value: a.TimeWithAge(status.GetUpdateTime())},
	)
}
