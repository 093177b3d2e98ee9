package jobcmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/schedule"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/schedulespec"
)

func schedulesView(a *cli.App, cmd *cobra.Command) output.View[*pb.Schedule] {
	plans := ofPlans(cmd)
	return output.NewView((*pb.Schedule).GetId, func(x *pb.Schedule, f *output.Fields) {
		spec, status := x.GetSpec(), x.GetStatus()
		next, last, outcome := output.None, output.None, output.None
		if times := status.GetNextTimes(); len(times) > 0 {
			next = untilFiring(a, times[0], status)
		}
		if runs := status.GetRuns(); len(runs) > 0 {
			last, outcome = a.Age(runs[0].GetFireTime()), runOutcome(runs[0])
		}
		if plans {
			f.Column("PLAN", x.GetPlan())
		}

		f.Column("SCHEDULE", x.GetId())
		f.Column("OPERATION", spec.GetJob().GetOperation())
		f.Column("WHEN", output.Cut(whenText(spec), 40))
		f.Column("ZONE", cmp.Or(spec.GetTimeZone(), "UTC"))
		if plans {
			f.Column("SPREAD", cell.FormatDuration(spreadOf(x)))
		}

		f.Column("STATE", scheduleState(x))
		f.Column("NEXT", next)
		if plans {
			f.Column("TENANTS", status.GetTenants())
		} else {
			f.Column("LAST", last)
			f.Column("OUTCOME", outcome)
		}

		f.Column("[CLASS]", scheduleClass(spec.GetJob()))
		f.Column("[OVERLAP]", overlapText(spec))
		f.Column("[CATCH-UP]", catchUpText(spec))

		if !plans {
			f.Column("[SUBMITTED]", status.GetSubmitted())
			f.Column("[SKIPPED]", status.GetSkipped())
			f.Column("[MISSED]", status.GetMissed())
		}
	})
}

func spreadOf(x *pb.Schedule) time.Duration {
	if d := x.GetSpec().GetSpread().AsDuration(); d != 0 || x.GetPlan() == "" {
		return d
	}
	return schedulespec.PlanSpreadDefault
}

// zoneText describes the time zone of a schedule.
func zoneText(x *pb.Schedule) string {
	zone := output.Safe(cmp.Or(x.GetSpec().GetTimeZone(), "UTC"))
	if x.GetPlan() != "" && x.GetTenant() == "" && x.GetSpec().GetAt() == nil {
		return "in each tenant's time zone, or else " + zone
	}
	return zone
}

func planText(x *pb.Schedule) string {
	plan := output.Safe(x.GetPlan())
	if plan == "" || x.GetTenant() != "" || x.GetStatus().GetGeneration() == 0 {
		return plan
	}
	return plan + " (" + display.Plural(x.GetStatus().GetTenants(), "tenant") + ")"
}

// untilFiring formats the time until the job for a fire time is submitted.
func untilFiring(a *cli.App, t *timestamppb.Timestamp, status *pb.ScheduleStatus) string {
	left := t.AsTime().Add(status.GetOffset().AsDuration()).Sub(a.Now())
	if left < 0 {
		return output.Duration(-left) + " late"
	}
	return "in " + output.Duration(left)
}

func whenText(spec *pb.ScheduleSpec) string {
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

func scheduleState(x *pb.Schedule) string {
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

func waitingText(status *pb.ScheduleStatus) string {
	switch {
	case status.GetRefusal() != "":
		return "The job was rejected: " + output.Safe(status.GetRefusal())
	case status.GetWaitTime() != nil:
		return "An earlier job is unfinished."
	default:
		return ""
	}
}

func runOutcome(r *pb.ScheduleRun) string {
	switch kind := output.Enum(r.GetKind(), "RUN_KIND_"); {
	case r.GetCount() > 1:
		return fmt.Sprintf("%s %d times", kind, r.GetCount())
	case r.GetJobId() == "":
		return kind
	case r.GetState() == pb.JobState_JOB_STATE_UNSPECIFIED:
		return "ended"
	default:
		return stateText(r.GetState())
	}
}

func backfillText(b *pb.ScheduleBackfill, zone *time.Location) string {
	text := fmt.Sprintf("%d of %s submitted", b.GetSubmitted(), display.Plural(b.GetTotal(), "job"))
	if b.GetNextTime() != nil {
		text += "; the next is for " + fireTimeText(b.GetNextTime(), zone)
	}
	return text
}

func describeSchedule(a *cli.App, p *output.Printer, x *pb.Schedule) error {
	spec, status, zone := x.GetSpec(), x.GetStatus(), zoneOf(x.GetSpec())
	if warning := status.GetWarning(); warning != "" {
		a.Notef("Warning: %s.", output.Safe(warning))
	}

	var next []string
	for _, t := range status.GetNextTimes() {
		next = append(next, fireTimeText(t, zone)+" ("+untilFiring(a, t, status)+")")
	}
	catchUp, spread, backfill, counts := catchUpText(spec), "", "", ""
	if spec.GetCatchUp() != pb.CatchUp_CATCH_UP_NONE {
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
	var desc output.Fields
	desc.Line("Schedule", x.GetId())
	desc.Line("Plan", planText(x))
	desc.Line("State", scheduleState(x))
	desc.Line("Reason", waitingText(status))
	desc.Line("Since", a.TimeWithAge(status.GetWaitTime()))
	desc.Line("When", whenText(spec)+" ("+zoneText(x)+")")
	desc.Line("Start", fireTimeText(spec.GetStartTime(), zone))
	desc.Line("End", fireTimeText(spec.GetEndTime(), zone))
	desc.Line("Spread", spread)
	desc.Line("Overlap", overlapText(spec))
	desc.Line("Catch-up", catchUp)
	desc.Line("Operation", spec.GetJob().GetOperation())
	desc.Line("Class", scheduleClass(spec.GetJob()))
	desc.Line("Payload", output.Text(payloadText(spec.GetJob().GetPayload(), p.Wide())))
	for _, pair := range jobFields(spec.GetJob()) {
		name := strings.ReplaceAll(strings.TrimPrefix(pair.Key, "job."), "_", " ")
		if name != "operation" && name != "class" && name != "payload" {
			desc.Line(cli.Capitalize(name), pair.Value)
		}
	}
	desc.Line("Next", output.Text(strings.Join(next, "\n")))
	desc.Line("Backfill", backfill)
	desc.Line("Totals", counts)
	desc.Line("Updated", a.TimeWithAge(status.GetUpdateTime()))
	runs := desc.Table("FIRE TIME", "OUTCOME", "KIND", "JOB")
	for _, r := range status.GetRuns() {
		kind := ""
		if r.GetJobId() != "" {
			kind = output.Enum(r.GetKind(), "RUN_KIND_")
		}
		runs.Add(fireTimeText(r.GetFireTime(), zone), runOutcome(r), kind, r.GetJobId())
	}
	return p.Result(x.GetId(), exported(p, x), desc)
}
