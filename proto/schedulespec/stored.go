package schedulespec

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/schedule"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/timezone"
)

// StoredRule is [Rule] for a stored spec, whose time zone or expression only an earlier release may
// have accepted. The spec keeps its text, so that it still equals the manifest or the program that
// declared it.
func StoredRule(spec *pb.ScheduleSpec, created cell.Instant) (schedule.Rule, error) {
	return ruleIn(timezone.FindStored(spec.GetTimeZone()), schedule.StoredCalendar, spec, created)
}

// EditedRule is [Rule] for a spec that replaces a stored one, which is nil for a new schedule. An
// expression that the edit leaves alone keeps its fire times, even if Rule rejects it.
func EditedRule(stored, spec *pb.ScheduleSpec, created cell.Instant) (schedule.Rule, error) {
	if schedule.Respell(stored.GetCron()) != schedule.Respell(spec.GetCron()) {
		return Rule(spec, created)
	}
	return ruleIn(timezone.Find(spec.GetTimeZone()), schedule.StoredCalendar, spec, created)
}
