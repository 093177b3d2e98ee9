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

	ls := q.core.laneState(id)
	running := time.Duration(cell.Instant(ls.use.running)*now - ls.use.began)
	sample := measure.LaneSample{
		Policy: &lane.Tenant.Policy, OwnWorkers: q.sessions.perTenant[id.Tenant] > 0,
		Running: int64(ls.use.running), RunningFor: running / time.Duration(max(1, ls.use.running)),
		SlotTime: max(0, ls.slotTime+running-ls.use.sampled),
		Moving: lane.Mode == cell.ModeStaged || lane.Mode == cell.ModeFenced ||
			(lane.Mode == cell.ModeOpen && lane.Tracked),
	}
	ls.use.sampled += sample.SlotTime

	if !ownsLeases(lane.Mode) {
		// It has no claim on this cell.
		sample.Policy = &tenancy.TenantPolicy{Terms: sample.Policy.Terms}
		return sample
	}

	if o := q.core.state.Organization(sample.Policy.Organization); o != nil {
		sample.Organization = &o.Policy
	}

	if since := lane.Tenant.SplitSince(); since != 0 {
		sample.SplitFor = now.Sub(since)
	}
	sample.KeysWithheld = q.migrations.keysWithheldUntil(id.Tenant) != 0
	_, sample.Sidelined = lane.Sidelined()
	sample.Ready = max(0, lane.Count(engine.Ready)-sample.Sidelined-int64(ls.use.granting))
	sample.Delayed, sample.Leased = lane.Count(engine.Delayed), lane.Count(engine.Leased)
	sample.Operations = q.core.operationsOf(lane)
	sample.ByOperation = q.sampleOperations(lane, &ls.use, sample.OwnWorkers)
	sample.Offers = q.offersOf(id, sample.Operations)

	if sample.Ready > 0 {
		sample.Oldest, _ = q.frontWait(id)
		sample.StartsLeft = sample.Policy.Starts.Jobs - q.core.sched.Query().RecentStarts(id.Tenant)
		longest, _ := q.core.sched.Query().LongestWait(id)
		sample.Longest = longest.Parts.Total()
		q.sampleOperationWaits(now, id, sample.Operations)
	}
	limit := measure.LimitOf(&sample.Oldest.Parts)
	if limit != cell.WaitUnknown && !sample.OwnWorkers {
		sample.Others = q.waitBeside(id, limit)
	}

	for _, limited := range q.LimitedIn(id) {
		sample.Limited = append(sample.Limited, measure.OperationJobs{
			Operation: limited.Operation, Jobs: limited.Jobs,
		})
	}

	for _, o := range sample.Operations {
		if p := q.probations.of(id.Tenant, o.Operation); p != nil && p.active {
			sample.Probation = o.Operation
		}
	}

	if sample.Oldest.Parts[cell.WaitNoWorker] > 0 {
		sample.Unoffered, sample.Strange = q.core.sched.Query().Unoffered(id)
	}
	if sample.Oldest.Parts[cell.WaitKey] > 0 {
		sample.FullKey = q.fullKey(lane)
	}
	return sample
}

// sampleOperationWaits sets Waited in a lane's operations.
func (q *Query) sampleOperationWaits(now cell.Instant, id cell.Lane, all []measure.OperationJobs) {
	for queue := range q.core.sched.Query().Unserved(now, id, 0) {
		for i := range all {
			if all[i].Operation == queue.Operation {
				all[i].Waited = max(all[i].Waited, queue.Waited)
			}
		}
	}
}

// waitBeside returns [measure.LaneSample.Others].
func (q *Query) waitBeside(id cell.Lane, limit cell.WaitPart) (longest cell.Wait) {
	var majority int64
	for jobs, w := range q.core.sched.Query().GroupWaits(id) {
		if measure.LimitOf(&w.Parts) == limit {
			majority -= jobs
			continue
		}

		majority += jobs
		if w.Parts.Total() > longest.Parts.Total() {
			longest = w
		}
	}

	if majority <= 0 || longest.Parts.Total() <= cause.BacklogAgeMin {
		return cell.Wait{}
	}
	return longest
}

// fullKey returns the concurrency key that the job at the front of a lane waits for, or "".
func (q *Query) fullKey(lane *engine.Lane) string {
	id, _ := q.core.sched.Query().LongestHead(lane.ID)
	j := q.core.state.JobOf(lane.ID.Tenant, id)
	if j == nil {
		return ""
	}

	for _, k := range j.Spec.Keys {
		if held, limit := q.core.keyLeases(lane.Tenant, k.Key); held >= limit {
			return k.Key
		}
	}
	return ""
}

func (s sampler) Cell(now cell.Instant) measure.CellSample {
	q := s.query
	// Waits use the scheduler's clock, which does not advance while nothing is sealed.
	q.core.sched.Advance(now)
	sample := measure.CellSample{
		Slots: q.CountSlots(now), SlotTime: q.core.sched.Query().SlotTime(),
		ByUnit:        q.core.cfg.Costing.ByUnit,
		ShortMax:      q.core.sched.ShortMax(),
		IdleElsewhere: q.CountSlots(now) - q.OwnSlots(now),
		Policy: func(id cell.TenantID) tenancy.TenantPolicy {
			return q.core.state.Tenant(id).Policy
		},
	}
	sample.Offers, sample.Offered = q.sampleOffers(now)
	sample.Pinned = q.samplePinned(now)
	sample.Silent, sample.Quiet = q.sessions.silentSlots(now)
	sample.Stalled, sample.Unpolled = q.sessions.doubtfulSlots(now)
	sample.Running, sample.RunningTotal = q.sampleRunning()
	sample.OffersOf = func(op cell.Operation) uint64 { return q.core.sched.Query().OfferSets(op) }
	sample.Budgeted = q.budgeted
	sample.Limited = q.sampleLimited()
	sample.Slowed, _ = q.slowedSlots()
	sample.Worker = func(session string) change.WorkerSample {
		worker := q.sampleWorker(now, session)
		worker.Slowed = q.slowedWithProof(session)
		return worker
	}
	sample.Away = q.liveSlots(now) - sample.Slots
	for i, c := range cell.Classes() {
		sample.Nominal[i] = q.core.sched.Query().Use(c).Nominal
	}

	// Sets of workers overlap, so their held slots do not add up.
	for _, h := range q.core.sched.Headroom() {
		if held := heldOf(h); held.Total() > sample.Held.Total() {
			sample.Held = held
		}
	}
	return sample
}

func heldOf(h sched.Headroom) cause.Held {
	return cause.Held{Short: int32(h.Short), Quiet: int32(h.Quiet), Reserved: int32(h.Reserved)}
}
