package scheduleservice

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/schedule"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/schedulespec"
	"github.com/fairlead/fairlead/proto/wire"
)

// scheduleObject is a copy of a schedule's stored object. It is copied under the cell's lock and
// decoded outside it.
type scheduleObject struct {
	lane    cell.Lane
	id      string
	version uint64
	due     cell.Instant
	data    []byte
}

func copyScheduleObject(o *engine.Object) scheduleObject {
	return scheduleObject{lane: o.Lane.ID, id: o.ID, version: o.Version, due: o.Due, data: o.Data}
}

// write returns the change that replaces the object, unless it was changed concurrently.
func (o *scheduleObject) write(due cell.Instant, data []byte) *leader.Change {
	return &leader.Change{Object: engine.ObjectFact{
		Lane: o.lane, Kind: engine.ObjectSchedule, ID: o.id, Was: o.version, Due: due, Data: data,
	}, Exempt: fromPlan(o.id)}
}

// storedSchedule is a decoded schedule.
type storedSchedule struct {
	scheduleObject
	schedule.Schedule
	spec             *fairleadv1.ScheduleSpec
	encrypted        *fairleadv1.ScheduleSpec // stored instead of spec; nil without a data key
	generation       int64
	created, updated cell.Instant
	// fault is the reason why the schedule cannot fire here, such as an unknown time zone. It can
	// still be read, updated and deleted.
	fault error
	// tenantPaused is true while a pause of the tenant covers the schedule's job.
	tenantPaused bool
	// level7 is true if the record may have the fields of cell.Level7.
	level7 bool

	planOrigin
	// followed is true if the schedule was changed to match its plan after it was decoded.
	followed bool
}

func decodeSchedule(o scheduleObject) *storedSchedule {
	m := &fairleadv1.StoredSchedule{}
	if err := proto.Unmarshal(o.data, m); err != nil {
		return &storedSchedule{scheduleObject: o, fault: fmt.Errorf("its record is damaged: %w", err)}
	}
	x := &storedSchedule{
		scheduleObject: o, spec: m.GetSpec(), generation: m.GetGeneration(),
		created: cell.Instant(m.GetCreated()), updated: cell.Instant(m.GetUpdated()),
	}
	x.planOrigin = planOrigin{
		plan: m.GetPlan(), planUpdated: m.GetPlanUpdated(),
		zone: tenancy.TimeZone(m.GetTenantTimeZone()), retired: cell.Instant(m.GetRetired()),
	}
	if fromPlan(o.id) {
		x.Rule, x.fault = schedulespec.TenantRule(x.spec, x.created, x.zone)
	} else {
		x.Rule, x.fault = schedulespec.StoredRule(x.spec, x.created)
	}
	x.State = schedule.State{
		Paused: m.GetPaused(), Next: cell.Instant(m.GetNext()), Offset: time.Duration(m.GetOffset()),
		Behind: cell.Instant(m.GetBehind()), Waiting: cell.Instant(m.GetWaiting()),
		Refusal: m.GetRefusal(), Submitted: m.GetSubmitted(), Skipped: m.GetSkipped(),
		Missed: m.GetMissed(),
		Backfill: schedule.Backfill{
			Next: cell.Instant(m.GetBackfillNext()), End: cell.Instant(m.GetBackfillEnd()),
			Again: m.GetBackfillAgain(), Total: m.GetBackfillTotal(), Submitted: m.GetBackfillSubmitted(),
		},
	}
	x.Retimed, x.level7 = cell.Instant(m.GetRetimed()), m.GetRetimed() != 0
	if !x.level7 && (x.generation > 1 || fromPlan(o.id)) {
		x.Retimed = x.updated // any edit may have changed the calendar
	}
	jobID := func(b []byte) (id cell.JobID) {
		copy(id[:], b)
		return id
	}
	for _, s := range m.GetFired() {
		x.Fired = append(x.Fired,
			schedule.Span{First: cell.Instant(s.GetFirst()), Last: cell.Instant(s.GetLast())})
	}
	for _, r := range m.GetRuns() {
		x.Runs = append(x.Runs, schedule.Run{
			Time: cell.Instant(r.GetTime()), Kind: schedule.Kind(r.GetKind()), Count: r.GetCount(),
			Job: jobID(r.GetJob()), State: engine.JobState(r.GetState()), Outdated: r.GetOutdated(),
		})
	}
	for _, r := range m.GetRequests() {
		x.Requests = append(x.Requests, schedule.Request{ID: r.GetId(), Job: jobID(r.GetJob())})
	}
	return x
}

// change returns the change that stores x.
func (x *storedSchedule) change(now cell.Instant) *leader.Change {
	b := x.Backfill
	m := &fairleadv1.StoredSchedule{
		Spec:       cmp.Or(x.encrypted, x.spec),
		Generation: x.generation, Created: int64(x.created), Updated: int64(x.updated),
		Paused: x.Paused, Next: int64(x.Next), Offset: int64(x.Offset), Behind: int64(x.Behind),
		Waiting: int64(x.Waiting), Refusal: x.Refusal, Submitted: x.Submitted, Skipped: x.Skipped,
		Missed: x.Missed, BackfillNext: int64(b.Next), BackfillEnd: int64(b.End),
		BackfillAgain: b.Again, BackfillTotal: b.Total, BackfillSubmitted: b.Submitted,
		Plan: x.plan, PlanUpdated: x.planUpdated, TenantTimeZone: string(x.zone),
		Retired: int64(x.retired),
	}
	if x.level7 {
		m.Retimed = int64(max(x.Retimed, 1))
	}
	for _, s := range x.Fired {
		m.Fired = append(m.Fired,
			&fairleadv1.StoredSchedule_Span{First: int64(s.First), Last: int64(s.Last)})
	}
	for _, r := range x.Runs {
		m.Runs = append(m.Runs, &fairleadv1.StoredSchedule_Run{
			Time: int64(r.Time), Kind: fairleadv1.RunKind(r.Kind), Count: r.Count, Job: r.Job[:],
			State: convert.StateTo(r.State), Outdated: r.Outdated && x.level7,
		})
	}
	for _, r := range x.Requests {
		m.Requests = append(m.Requests, &fairleadv1.StoredSchedule_Request{Id: r.ID, Job: r.Job[:]})
	}
	data, err := proto.Marshal(m)
	if err != nil {
		// Its strings came from a request, or were made valid UTF-8.
		panic("cellserver: " + err.Error())
	}
	if x.retired != 0 {
		return x.write(x.retired.Add(retiredKept), data)
	}
	return x.write(x.Due(now), data)
}

// message converts x for the API, with at most times upcoming fire times.
func (x *storedSchedule) message(times int) *fairleadv1.Schedule {
	status := &fairleadv1.ScheduleStatus{
		Generation: x.generation, CreateTime: wire.Time(x.created), UpdateTime: wire.Time(x.updated),
		Offset: wire.Duration(x.Offset), Submitted: x.Submitted, Skipped: x.Skipped, Missed: x.Missed,
		WaitTime: wire.Time(x.Waiting), Refusal: x.Refusal, Warning: x.Calendar.Warning(),
	}
	if x.fault != nil {
		status.Refusal = rejectionText(x.fault)
	} else if x.tenantPaused && !x.Paused {
		status.Refusal = errTenantPaused.Error()
	}
	if x.Backfill.Total > 0 {
		status.Backfill = backfillTo(x.Backfill)
	}
	for _, t := range x.NextTimes(times) {
		status.NextTimes = append(status.NextTimes, wire.Time(t))
	}
	for _, r := range slices.Backward(x.Runs) {
		run := &fairleadv1.ScheduleRun{
			FireTime: wire.Time(r.Time), Kind: fairleadv1.RunKind(r.Kind), Count: r.Count,
			State: convert.StateTo(r.State),
		}
		if r.Count == 0 {
			run.JobId = r.Job.String()
		}
		status.Runs = append(status.Runs, run)
	}
	return &fairleadv1.Schedule{
		Kind: "Schedule", Tenant: string(x.lane.Tenant), Id: x.id, Spec: x.effectiveSpec(),
		Paused: x.Paused, Status: status, Plan: x.plan,
	}
}

func backfillTo(b schedule.Backfill) *fairleadv1.ScheduleBackfill {
	return &fairleadv1.ScheduleBackfill{
		Total: b.Total, Submitted: b.Submitted, NextTime: wire.Time(b.Next), EndTime: wire.Time(b.End),
	}
}
