package scheduleservice

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/schedule"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/schedulespec"
	"github.com/fairlead/fairlead/proto/wire"
)

// retiredKept is how long the record of a plan's schedule outlives its definition. A lane can
// briefly meet an older policy, as after a migration to a cell that missed an update. Without the
// record, the schedule would then start over and repeat fire times.
const retiredKept = 24 * time.Hour

// planOrigin records which definition a tenant's instance of a plan's schedule was made from.
type planOrigin struct {
	plan        string
	planUpdated int64 // 0 until the schedule has begun
	zone        tenancy.TimeZone
	retired     cell.Instant // when the definition disappeared
}

// planSource is the part of a tenant's policy that defines its plan's schedules.
type planSource struct {
	schedules tenancy.PlanSchedules
	zone      tenancy.TimeZone
	joined    cell.Instant
}

func planSourceOf(t *engine.Tenant) planSource {
	return planSource{t.Policy.PlanSchedules, t.Policy.TimeZone, t.Policy.PlanJoined}
}

func fromPlan(id string) bool { return strings.HasPrefix(id, cell.PlanSchedulePrefix) }

// placeOf returns the id and the class that a definition has among a tenant's schedules.
func placeOf(d *schedulespec.Definition) (id string, class cell.Class) {
	class = cell.ClassInteractive
	if d.GetSpec().GetJob().GetClass() == pb.Class_CLASS_BATCH {
		class = cell.ClassBatch
	}
	return cell.PlanSchedulePrefix + d.GetId(), class
}

// planObjects returns a lane's instances of plans' schedules, including retired ones.
func planObjects(l *engine.Lane) (objects []scheduleObject) {
	l.Objects(engine.ObjectSchedule, cell.PlanSchedulePrefix, func(o *engine.Object) bool {
		if !fromPlan(o.ID) {
			return false
		}
		objects = append(objects, copyScheduleObject(o))
		return true
	})
	return objects
}

func isRetired(o *engine.Object) bool {
	m := &pb.StoredSchedule{}
	return fromPlan(o.ID) && proto.Unmarshal(o.Data, m) == nil && m.GetRetired() != 0
}

// checkOwn returns an error unless the tenant may change the schedule.
func (sch *storedSchedule) checkOwn() error {
	if fromPlan(sch.id) {
		return fmt.Errorf("schedule %s %w", sch.id, errScheduleOfPlan)
	}
	return nil
}

// follow changes a tenant's instance of a plan's schedule to match the tenant's policy.
func (sch *storedSchedule) follow(now cell.Instant, source planSource) {
	all, err := schedulespec.DecodePlan(source.schedules)
	if err != nil {
		sch.fault = err
		return
	}

	for _, d := range all.GetSchedules() {
		if id, class := placeOf(d); id != sch.id || class != sch.lane.Class {
			continue
		}
		origin := planOrigin{plan: all.GetPlan(), planUpdated: d.GetUpdated(), zone: source.zone}
		if sch.planOrigin != origin {
			sch.adopt(now, d, origin, source.joined)
		}
		return
	}

	if sch.retired == 0 {
		sch.retired, sch.followed, sch.Backfill.Next = now, true, 0
		if !sch.Paused {
			sch.Pause()
		}
	}
}

// adopt applies a new or changed definition. The change takes effect from the time at which the
// operator made it, so a tenant that the cell reaches late misses no fire time.
func (sch *storedSchedule) adopt(
	now cell.Instant, d *schedulespec.Definition, origin planOrigin, joined cell.Instant,
) {
	created, since := cell.Instant(d.GetCreated()), cell.Instant(d.GetSince())
	rule, err := schedulespec.TenantRule(d.GetSpec(), created, origin.zone)
	if err != nil { // the record only reports the error, and a later leader tries again
		sch.fault, sch.followed = err, sch.Refusal != rejectionText(err)
		sch.spec, sch.plan = cmp.Or(sch.spec, d.GetSpec()), origin.plan
		sch.Refuse(now, rejectionText(err))
		return
	}

	if sch.planUpdated == 0 || sch.retired != 0 {
		processed := sch.retired
		if sch.Behind != 0 {
			processed = min(processed, sch.Behind-1)
		}
		sch.Rule, sch.Paused = rule, d.GetPaused()
		sch.BeginAfter(since, max(joined, processed))
	} else {
		sch.rezone(now, origin.zone)
		sch.revise(min(now, max(since, joined, sch.lastFireTime())), d, rule)
	}

	if !proto.Equal(sch.spec.GetJob(), d.GetSpec().GetJob()) {
		sch.JobEdited()
	}

	sch.spec = d.GetSpec()
	sch.generation = d.GetGeneration()
	sch.created = created
	sch.updated = now
	sch.planOrigin, sch.fault, sch.followed = origin, nil, true

	offset := sch.Offset
	sum := sha256.Sum256([]byte(sch.id + " " + string(sch.lane.Tenant)))
	sch.FixOffset(since, binary.BigEndian.Uint64(sum[:]))
	sch.Respread(now, offset)
}

// rezone moves the schedule's current definition to another time zone.
func (sch *storedSchedule) rezone(now cell.Instant, zone tenancy.TimeZone) {
	rule, err := schedulespec.TenantRule(sch.spec, sch.created, zone)
	if err == nil && zone != sch.zone {
		previous := sch.Rule
		sch.Rule = rule
		sch.Rezone(now, previous)
	}
}

// revise applies an edit, a pause or the end of a pause that happened at the given time.
func (sch *storedSchedule) revise(at cell.Instant, d *schedulespec.Definition, rule schedule.Rule) {
	previous := sch.Rule
	sch.Rule = rule
	if !schedulespec.SameTimes(sch.spec, d.GetSpec()) ||
		sch.created != cell.Instant(d.GetCreated()) {
		sch.Retime(at, previous)
	} else {
		sch.Anchor()
	}

	if d.GetPaused() && !sch.Paused {
		sch.Pause()
	} else if sch.Paused && !d.GetPaused() {
		sch.Resume(at)
	}
}

// lastFireTime returns the latest fire time among the recent runs, or 0.
func (sch *storedSchedule) lastFireTime() (last cell.Instant) {
	for _, r := range sch.Runs {
		if r.Kind != schedule.KindManual {
			last = max(last, r.Time)
		}
	}
	return last
}

// effectiveSpec returns the spec as it applies to the tenant.
func (sch *storedSchedule) effectiveSpec() *pb.ScheduleSpec {
	if !fromPlan(sch.id) || sch.fault != nil {
		return sch.spec
	}
	spec := proto.CloneOf(sch.spec)
	start, end := sch.Calendar.Bounds()
	spec.TimeZone = cmp.Or(string(sch.zone), spec.GetTimeZone())
	spec.Spread = wire.Duration(sch.Spread)
	spec.StartTime, spec.EndTime = wire.Time(start), wire.Time(end)
	return spec
}
