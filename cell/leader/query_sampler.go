package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/change"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// sampler implements measure.Source for a leader.
type sampler struct{ query *Query }

func (s sampler) Objective(id cell.Lane) tenancy.Objective {
	defaults := s.query.core.cfg.Measure.Objectives
	if t := s.query.core.state.Tenant(id.Tenant); t != nil {
		return t.Policy.Terms.Objective(id.Class, defaults)
	}
	return defaults[id.Class.Index()]
}

func (s sampler) Plan(id cell.TenantID) tenancy.PlanID {
	if t := s.query.core.state.Tenant(id); t != nil {
		return t.Policy.Plan
	}
	return ""
}

func (s sampler) Serves(id cell.Lane) bool {
	lane := s.query.core.state.Lane(id)
	return lane != nil && ownsLeases(lane.Mode)
}

func (s sampler) Lane(now cell.Instant, id cell.Lane) measure.LaneSample {
	q := s.query
	lane := q.core.state.Lane(id)
	if lane == nil {
		return measure.LaneSample{Policy: &tenancy.TenantPolicy{}}
	}
	b := q.core.laneState(id)
	running := time.Duration(cell.Instant(b.use.running)*now - b.use.began)
	x := measure.LaneSample{
		Policy: &lane.Tenant.Policy, OwnWorkers: q.sessions.perTenant[id.Tenant] > 0,
		Running: int64(b.use.running), RunningFor: running / time.Duration(max(1, b.use.running)),
		SlotTime: max(0, b.slotTime+running-b.use.sampled),
		Moving: lane.Mode == cell.ModeStaged || lane.Mode == cell.ModeFenced ||
			lane.Mode == cell.ModeOpen && lane.Tracked,
	}
	b.use.sampled += x.SlotTime
	if !ownsLeases(lane.Mode) {
		x.Policy = &tenancy.TenantPolicy{Terms: x.Policy.Terms} // it has no claim on this cell
		return x
	}
	if o := q.core.state.Organization(x.Policy.Organization); o != nil {
		x.Organization = &o.Policy
	}
	x.KeysWithheld = q.migrations.keysWithheldUntil(id.Tenant) != 0
	_, x.Sidelined = lane.Sidelined()
	x.Ready = max(0, lane.Count(engine.Ready)-x.Sidelined-int64(b.use.granting))
	x.Delayed, x.Leased = lane.Count(engine.Delayed), lane.Count(engine.Leased)
	x.Operations = q.core.operationsOf(lane)
	x.Offers = q.offersOf(id, x.Operations)
	if x.Ready > 0 {
		x.Oldest, _ = q.frontWait(id)
		longest, _ := q.core.sched.Query().LongestWait(id)
		x.Longest = longest.Parts.Total()
	}
	for _, o := range q.LimitedIn(id) {
		x.Limited = append(x.Limited, measure.OperationJobs{Operation: o.Operation, Jobs: o.Jobs})
	}
	for _, o := range x.Operations {
		if p := q.probations.of(id.Tenant, o.Operation); p != nil && p.active {
			x.Probation = o.Operation
		}
	}
	if x.Oldest.Parts[cell.WaitNoWorker] > 0 {
		x.Unoffered, x.Strange = q.core.sched.Query().Unoffered(id)
	}
	return x
}

func (s sampler) Cell(now cell.Instant) measure.CellSample {
	q := s.query
	// Waits use the scheduler's clock, which does not advance while nothing is sealed.
	q.core.sched.Advance(now)
	x := measure.CellSample{
		Slots: q.CountSlots(now), SlotTime: q.core.sched.Query().SlotTime(),
		ByUnit:   q.core.cfg.Costing.ByUnit,
		ShortMax: q.core.sched.ShortMax(),
		Offers:   q.sampleOffers(now), IdleElsewhere: q.CountSlots(now) - q.OwnSlots(now),
		Policy: func(id cell.TenantID) tenancy.TenantPolicy {
			return q.core.state.Tenant(id).Policy
		},
	}
	x.Silent, x.Quiet = q.sessions.silentSlots(now)
	x.Running, x.RunningTotal = q.sampleRunning()
	x.RunningMax = q.operationRunningMax
	x.Limited = q.sampleLimited()
	x.Worker = func(session string) change.WorkerSample { return q.sampleWorker(now, session) }
	x.Away = q.liveSlots(now) - x.Slots
	for i, c := range cell.Classes() {
		x.Nominal[i] = q.core.sched.Query().Use(c).Nominal
	}

	// Sets of workers overlap, so their held slots do not add up.
	for _, h := range q.core.sched.Headroom() {
		if held := heldOf(h); held.Total() > x.Held.Total() {
			x.Held = held
		}
	}
	return x
}

func heldOf(h sched.Headroom) cause.Held {
	return cause.Held{Short: int32(h.Short), Quiet: int32(h.Quiet), Reserved: int32(h.Reserved)}
}
