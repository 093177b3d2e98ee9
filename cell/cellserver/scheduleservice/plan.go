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
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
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
	if d.GetSpec().GetJob().GetClass() == fairleadv1.Class_CLASS_BATCH {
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
	m := &fairleadv1.StoredSchedule{}
	return fromPlan(o.ID) && proto.Unmarshal(o.Data, m) == nil && m.GetRetired() != 0
}

// checkOwn returns an error unless the tenant may change the schedule.
func (x *storedSchedule) checkOwn() error {
	if fromPlan(x.id) {
		return fmt.Errorf("schedule %s %w", x.id, errScheduleOfPlan)
	}
	return nil
}

// follow changes a tenant's instance of a plan's schedule to match the tenant's policy.
func (x *storedSchedule) follow(now cell.Instant, source planSource) {
	all, err := schedulespec.DecodePlan(source.schedules)
	if err != nil {
		x.fault = err
		return
	}
	for _, d := range all.GetSchedules() {
		if id, class := placeOf(d); id != x.id || class != x.lane.Class {
			continue
		}
		origin := planOrigin{plan: all.GetPlan(), planUpdated: d.GetUpdated(), zone: source.zone}
		if x.planOrigin != origin {
			x.adopt(now, d, origin, source.joined)
		}
		return
	}
	if x.retired == 0 {
		x.retired, x.followed, x.Backfill.Next = now, true, 0
		if !x.Paused {
			x.Pause()
		}
	}
}

// adopt applies a new or changed definition. The change takes effect from the time at which the
// operator made it, so a tenant that the cell reaches late misses no fire time.
func (x *storedSchedule) adopt(
	now cell.Instant, d *schedulespec.Definition, origin planOrigin, joined cell.Instant,
) {
	created, since := cell.Instant(d.GetCreated()), cell.Instant(d.GetSince())
	rule, err := schedulespec.TenantRule(d.GetSpec(), created, origin.zone)
	if err != nil { // the record only reports the error, and a later leader tries again
		x.fault, x.followed = err, x.Refusal != rejectionText(err)
		x.spec, x.plan = cmp.Or(x.spec, d.GetSpec()), origin.plan
		x.Refuse(now, rejectionText(err))
		return
	}
	if x.planUpdated == 0 || x.retired != 0 {
		processed := x.retired
		if x.Behind != 0 {
			processed = min(processed, x.Behind-1)
		}
		x.Rule, x.Paused = rule, d.GetPaused()
		x.BeginAfter(since, max(joined, processed))
	} else {
		x.rezone(now, origin.zone)
		x.revise(min(now, max(since, joined, x.lastFireTime())), d, rule)
	}
	if !proto.Equal(x.spec.GetJob(), d.GetSpec().GetJob()) {
		x.JobEdited()
	}
	x.spec, x.generation, x.created, x.updated = d.GetSpec(), d.GetGeneration(), created, now
	x.planOrigin, x.fault, x.followed = origin, nil, true
	sum := sha256.Sum256([]byte(x.id + " " + string(x.lane.Tenant)))
	x.FixOffset(since, binary.BigEndian.Uint64(sum[:]))
}

// rezone moves the schedule's current definition to another time zone.
func (x *storedSchedule) rezone(now cell.Instant, zone tenancy.TimeZone) {
	if rule, err := schedulespec.TenantRule(x.spec, x.created, zone); err == nil && zone != x.zone {
		previous := x.Rule
		x.Rule = rule
		x.Rezone(now, previous)
	}
}

// revise applies an edit, a pause or the end of a pause that happened at the given time.
func (x *storedSchedule) revise(at cell.Instant, d *schedulespec.Definition, rule schedule.Rule) {
	previous := x.Rule
	x.Rule = rule
	if !schedulespec.SameTimes(x.spec, d.GetSpec()) || x.created != cell.Instant(d.GetCreated()) {
		x.Retime(at, previous)
	}
	if d.GetPaused() && !x.Paused {
		x.Pause()
	} else if x.Paused && !d.GetPaused() {
		x.Resume(at)
	}
}

// lastFireTime returns the latest fire time among the recent runs, or 0.
func (x *storedSchedule) lastFireTime() (last cell.Instant) {
	for _, r := range x.Runs {
		if r.Kind != schedule.KindManual {
			last = max(last, r.Time)
		}
	}
	return last
}

// effectiveSpec returns the spec as it applies to the tenant.
func (x *storedSchedule) effectiveSpec() *fairleadv1.ScheduleSpec {
	if !fromPlan(x.id) || x.fault != nil {
		return x.spec
	}
	spec := proto.CloneOf(x.spec)
	start, end := x.Calendar.Bounds()
	spec.TimeZone, spec.Spread = cmp.Or(string(x.zone), spec.GetTimeZone()), wire.Duration(x.Spread)
	spec.StartTime, spec.EndTime = wire.Time(start), wire.Time(end)
	return spec
}
