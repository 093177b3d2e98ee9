// Package schedulespec reads a schedule's spec from the API as the rule that package schedule
// evaluates, and encodes the schedules of a plan. Cells, the control plane and the command line
// share it, so that they agree on fire times.
package schedulespec

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/schedule"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/timezone"
	"github.com/fairlead/fairlead/proto/wire"
)

// Rule returns the rule of a spec, or a *[cell.FieldError] that names a field of the spec. It does
// not validate the job.
func Rule(spec *pb.ScheduleSpec, created cell.Instant) (schedule.Rule, error) {
	return ruleIn(timezone.Find(spec.GetTimeZone()), schedule.NewCalendar, spec, created)
}

// ruleIn takes the spec's time zone, which is nil if it is unknown.
func ruleIn(
	zone *time.Location, newCalendar func(schedule.Times) (schedule.Calendar, error),
	spec *pb.ScheduleSpec, created cell.Instant,
) (schedule.Rule, error) {
	at, badAt := wire.ParseTime("at", spec.GetAt())
	start, badStart := wire.ParseTime("start_time", spec.GetStartTime())
	end, badEnd := wire.ParseTime("end_time", spec.GetEndTime())
	window, badWindow := wire.ParseDuration("catch_up_window", spec.GetCatchUpWindow())
	spread, badSpread := wire.ParseDuration("spread", spec.GetSpread())
	if err := cmp.Or(badAt, badStart, badEnd, badWindow, badSpread, checkPolicies(spec)); err != nil {
		return schedule.Rule{}, err
	}
	if zone == nil {
		return schedule.Rule{}, timezone.CheckName("time_zone", spec.GetTimeZone())
	}

	calendar, err := newCalendar(schedule.Times{
		Cron: spec.GetCron(), Zone: zone, At: at, Start: start, End: end, Created: created,
	})
	if err != nil {
		return schedule.Rule{}, err
	}

	// The API and package schedule use the same numbers for policies, which a test checks.
	r := schedule.Rule{
		Calendar: calendar, Window: cmp.Or(window, schedule.WindowDefault), Spread: spread,
		Overlap: cmp.Or(schedule.Overlap(spec.GetOverlap()), schedule.OverlapSkip),
		CatchUp: cmp.Or(schedule.CatchUp(spec.GetCatchUp()), schedule.CatchUpOne),
	}
	return r, r.Check()
}

func checkPolicies(spec *pb.ScheduleSpec) error {
	if o := spec.GetOverlap(); o < 0 || o > pb.Overlap_OVERLAP_CANCEL {
		return cell.Invalidf("overlap", "use skip, queue, allow or cancel", "is %d", o)
	}
	if c := spec.GetCatchUp(); c < 0 || c > pb.CatchUp_CATCH_UP_ALL {
		return cell.Invalidf("catch_up", "use none, one or all", "is %d", c)
	}
	return nil
}

// FirstTimes returns the first n fire times of a spec that starts now, or a *[cell.FieldError]. It
// does not validate the job.
func FirstTimes(spec *pb.ScheduleSpec, now time.Time, n int) ([]time.Time, error) {
	rule, err := Rule(spec, cell.InstantOf(now))
	if err == nil {
		err = rule.Upcoming(cell.InstantOf(now))
	}
	if err != nil {
		return nil, err
	}

	s := schedule.Schedule{Rule: rule}
	s.Begin(cell.InstantOf(now))
	var times []time.Time
	for _, t := range s.NextTimes(n) {
		times = append(times, t.Time())
	}
	return times, nil
}

// Warning describes a cron expression that does not mean what it seems to. It is empty for any
// other spec, and for an invalid one.
func Warning(spec *pb.ScheduleSpec) string {
	calendar, err := schedule.StoredCalendar(schedule.Times{Cron: spec.GetCron()})
	if err != nil {
		return ""
	}
	return calendar.Warning()
}

// SameTimes reports whether two specs agree in the fields that fire times depend on.
func SameTimes(a, b *pb.ScheduleSpec) bool {
	times := func(spec *pb.ScheduleSpec) *pb.ScheduleSpec {
		return &pb.ScheduleSpec{
			Cron: schedule.Respell(spec.GetCron()), TimeZone: cmp.Or(spec.GetTimeZone(), "UTC"),
			At: spec.GetAt(), StartTime: spec.GetStartTime(), EndTime: spec.GetEndTime(),
		}
	}
	return proto.Equal(times(a), times(b))
}
