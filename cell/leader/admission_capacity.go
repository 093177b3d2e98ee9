package leader

import (
	"errors"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// This file divides the cell's backlog capacity. A lane may hold a multiple of the free capacity,
// so a flood stops while space remains for others, yet can use more when nobody else needs it
// (dynamic thresholds: Choudhury and Hahne, IEEE/ACM Transactions on Networking, 1998). Floods
// drain slowly, so there are two more rules. The last tenth is reserved for small lanes. Once half
// of that reserve is used, the size that counts as small shrinks, so that no series of floods can
// exhaust it.
//
// Only the leader applies these thresholds. The state checks the absolute limits, so replicas need
// not agree on anything here.
const (
	// shareThousandths is the multiple of the free capacity that a tenant of default weight may
	// hold: 4, so that one flood leaves a fifth of the shared capacity. It scales with the weight
	// between the two limits below, so the heaviest tenant still leaves a fifth of the cell and a
	// tenant of weight 0 can use an idle cell.
	shareThousandths    = 4000
	shareThousandthsMin = 250
	shareThousandthsMax = 7000
	// withinThousandths is the part of its tenant's share that one lane may hold, and of its
	// organization's share that one tenant may hold. The rest is left for the other class or
	// tenants.
	withinThousandths = 875
	// The reserve is 1/reserveParts of each resource.
	reserveParts = 10
	// In a small cell the ordinary floor is capped at 1/ordinaryParts of the reserve.
	ordinaryParts = 32
	// A lane may always hold 1/floorParts of the free capacity.
	floorParts = 500
	// No lane exceeds its share while at most 1/nearlyEmptyParts of a resource is used.
	nearlyEmptyParts = 8
	// Failed jobs count as used up to 1/failedParts of the memory and the disk, so that floods do
	// not evict them. Without that limit, one tenant's failures would shrink all backlogs for
	// weeks.
	failedParts = 4
)

// floor is the amount that a lane may hold regardless of other lanes. ordinary, enough for a new
// tenant, applies while half of the reserve is free. least applies after that, while any capacity
// is left.
type floor struct{ ordinary, least int64 }

func floorRecords() floor { return floor{1000, 16} }          // jobs or keys
func floorBytes() floor   { return floor{2 << 20, 32 << 10} } // fits 1,000 small jobs

// holding is the amount of a resource held by a lane, its tenant and its organization. organization
// is negative if there is none.
type holding struct{ lane, tenant, organization int64 }

// resource is a limited quantity that the cell's lanes share.
type resource struct {
	limit    string
	capacity int64
	used     int64 // by all lanes
	floor    floor
	holding  holding
	failed   int64 // taken by failed jobs; see failedParts
}

// shared returns the free capacity that lanes above their floor compete for.
func (r *resource) shared() int64 {
	return r.capacity - r.used - r.capacity/reserveParts - min(r.failed, r.capacity/failedParts)
}

// sparedFailures returns the footprint of the failed jobs that backlogs leave space for.
func (ad *admission) sparedFailures() engine.Footprint {
	if ad.core.state.Limits().FailedBytesSpared == 0 {
		return engine.Footprint{} // the state would evict them before other lanes' results anyway
	}
	return ad.core.state.Failed()
}

// bound returns the most that the lane may hold if it adds more now. weight is the tenant's weight
// and parent its organization's.
func (r *resource) bound(more int64, weight, parent cell.Weight) int64 {
	free := r.capacity - r.used
	if more > free {
		return r.holding.lane
	}

	always := r.always()
	if r.holding.lane == 0 {
		always = max(always, more) // an empty lane's first job is accepted at any size
	}

	shared := r.shared() - more
	if shared <= 0 {
		return always
	}

	of := func(thousandths int64) int64 {
		return shared/1000*thousandths + shared%1000*thousandths/1000
	}
	h, share := r.holding, thousandths(weight)
	bound := r.capacity
	if h.organization >= 0 {
		whole := thousandths(parent)
		bound = h.lane + of(whole) - h.organization
		share = min(share, whole*withinThousandths/1000)
	}

	bound = min(bound, h.lane+of(share)-h.tenant, of(share*withinThousandths/1000))
	return max(bound, always)
}

// always returns the amount that a lane may hold whatever its share is.
func (r *resource) always() int64 {
	free := r.capacity - r.used
	always := max(r.floor.least, free/floorParts)
	if free > r.capacity/reserveParts/2 {
		always = max(always, r.little())
	}
	return always
}

// little returns the size up to which a lane is not considered the cause of a full cell.
func (r *resource) little() int64 {
	return max(r.floor.least, min(r.floor.ordinary, r.capacity/reserveParts/ordinaryParts))
}

// thousandths returns the multiple of the free capacity for a weight.
func thousandths(w cell.Weight) int64 {
	if w >= cell.WeightDefault*shareThousandthsMax/shareThousandths {
		return shareThousandthsMax
	}
	return max(shareThousandthsMin, int64(w)*shareThousandths/int64(cell.WeightDefault))
}

// growth is the amount that the entry being sealed adds to a lane or an organization.
type growth struct {
	jobs, bytes, keys int64
	footprint         engine.Footprint
	// lastingKey marks a job whose idempotency key has the full window. Sums do not have it.
	lastingKey bool
}

func (g *growth) add(more growth) {
	g.jobs += more.jobs
	g.bytes += more.bytes
	g.keys += more.keys
	g.footprint.Add(more.footprint, 1)
}

// setKey adds the idempotency key of a job.
func (g *growth) setKey(spec *engine.Spec) { g.keys, g.lastingKey = 1, !spec.BriefKey() }

// growthOf returns the growth caused by a new job.
func growthOf(spec *engine.Spec) growth {
	g := growth{jobs: 1, bytes: spec.Bytes(), footprint: spec.Footprint()}
	if spec.Key != "" {
		g.setKey(spec)
	}
	return g
}

// dataGrowth returns the growth caused by anything but a job.
func dataGrowth(bytes int64) growth {
	return growth{bytes: bytes, footprint: engine.DataFootprint(bytes)}
}

// stateUsage returns the usage of all lanes.
func (ad *admission) stateUsage() growth {
	jobs, bytes := ad.core.state.Live()
	return growth{
		jobs: jobs, bytes: bytes, keys: ad.core.state.Keys(), footprint: ad.core.state.Held(),
	}
}

// draftUsage is stateUsage with the entry being sealed.
func (ad *admission) draftUsage() growth {
	g, extra := ad.stateUsage(), &ad.core.draft.cell
	g.add(growth{
		jobs:      extra.CellJobs,
		bytes:     extra.CellBytes,
		keys:      extra.Keys,
		footprint: ad.core.draft.footprint,
	})
	return g
}

// backlogBytes returns the amount that a usage counts against Limits.LiveBytesMax.
func (ad *admission) backlogBytes(g growth) int64 {
	return g.bytes + max(g.jobs*ad.core.cfg.JobOverheadBytes, g.footprint.Reserved)
}

// overdraftMax limits the bytes by which a lane's logs or checkpoints may exceed its share, so that
// the overdrafts of all lanes stay out of the reserve.
func (ad *admission) overdraftMax() int64 {
	const parts = 4
	limits := ad.core.state.Limits()
	shared := 1 - 1.0/reserveParts - ad.fill(ad.draftUsage())
	smallest := min(limits.LiveBytesMax, limits.MemoryBytesMax, limits.DiskBytesMax)
	return int64(max(0, shared) * float64(smallest) / parts)
}

// share checks the lane's share of capacity after the state's precheck. It reports whether r is the
// job's final result. A tenant above its share gets that error even if the cell is also full.
func (ad *admission) share(lane *laneState, more growth, r *engine.Result, done bool) bool {
	if done {
		limit := (*cell.LimitError)(nil)
		if r.Err == nil || !errors.As(r.Err, &limit) || limit.Scope != cell.ScopeCell {
			return true
		}
	}
	if err := ad.checkShare(lane, more); err != nil {
		r.Err = err
		return true
	}
	return done
}

// checkShare returns a *cell.LimitError if a lane would exceed its share of the cell's capacity,
// counting both the state and the entry being sealed.
func (ad *admission) checkShare(ls *laneState, more growth) error {
	lane := ad.core.state.Lane(ls.lane)
	if lane == nil {
		return nil // the state rejects it
	}

	policy := &lane.Tenant.Policy
	most := policy.Terms.Of(tenancy.TermKeysMax)
	if most == 0 && ad.nearlyEmpty(more) {
		return nil
	}

	parent := cell.Weight(0)
	var organization *engine.Organization
	if policy.Organization != "" {
		organization = ad.core.state.Organization(policy.Organization)
		if organization != nil {
			parent = organization.Policy.Weight
		}
	}

	held := ad.holdingsOf(lane, ls, organization)
	enforced := most != 0 && !policy.Terms.Observes(tenancy.LimitKeys)
	keys := ad.competingKeys(held.lane, more) + more.keys
	if enforced && more.keys != 0 && keys > most {
		return &cell.LimitError{
			Limit: "keys_max", Scope: cell.ScopeLane, Value: keys, Bound: most,
			RetryAfter: time.Minute,
			Remedy: "wait until older idempotency keys expire, or have an operator raise the " +
				"limit; jobs without a key are not affected",
		}
	}

	var buffer [5]demand
	for _, c := range ad.appendDemands(buffer[:0], ad.draftUsage(), &held, more) {
		if c.more == 0 || c.capacity == engine.Unlimited {
			continue
		}

		bound := c.bound(c.more, policy.Weight, parent)
		if c.holding.lane+c.more <= bound {
			continue
		}
		if c.used+c.more > c.capacity && c.holding.lane <= c.little() {
			return fullError(c.limit, c.used+c.more, c.capacity) // this tenant is not the cause
		}
		return shareError(c.limit, c.noun, c.holding.lane+c.more, bound)
	}
	return nil
}

// nearlyEmpty reports whether all lanes together would hold less than the smallest share of each
// resource. That is the usual case, and much cheaper to check than a lane's share.
func (ad *admission) nearlyEmpty(more growth) bool {
	used := ad.draftUsage()
	return ad.fill(used)+ad.fill(more) <= 1.0/nearlyEmptyParts &&
		used.keys+more.keys <= ad.core.state.Limits().LastingKeysMax()/nearlyEmptyParts
}

// competingKeys returns how many of the held idempotency keys count against a new one. Lasting keys
// take a day to drain, so they do not count against the brief key that an SDK gives every job.
func (ad *admission) competingKeys(held, more growth) int64 {
	if more.lastingKey || !ad.core.state.Limits().HasAllowances() {
		return held.keys
	}
	return held.keys - held.footprint.Keys/engine.KeyBytes
}

// demand is a lane's request for more of a resource.
type demand struct {
	resource

	more int64
	noun string // the resource's name in messages
}

// appendDemands appends what a lane's growth asks of each of the cell's resources.
func (ad *admission) appendDemands(
	all []demand, used growth, held *holdings, more growth,
) []demand {
	const bytesLimit = "backlog_bytes_max"
	limits := ad.core.state.Limits()
	keysMax := limits.KeyRecordsMax
	if more.lastingKey {
		keysMax = limits.LastingKeysMax()
	}

	jobs := resource{
		limit: "backlog_jobs_max", capacity: limits.LiveJobsMax, used: used.jobs,
		floor: floorRecords(), holding: held.jobs(),
	}
	bytes := resource{
		limit: bytesLimit, capacity: limits.LiveBytesMax, used: ad.backlogBytes(used),
		floor: floorBytes(), holding: held.of(ad.backlogBytes),
	}
	competing := func(g growth) int64 { return ad.competingKeys(g, more) }
	keys := resource{
		limit: "key_records_max", capacity: keysMax, used: used.keys,
		floor: floorRecords(), holding: held.of(competing),
	}
	all = append(all, demand{jobs, more.jobs, "capacity"},
		demand{bytes, ad.backlogBytes(more), "capacity"}, demand{keys, more.keys, "capacity"})
	if !limits.HasAllowances() {
		return all
	}

	// Lasting keys take a day to drain, so they count only against jobs that add to them, and
	// only if they have no limit of their own.
	counted := func(g growth) int64 {
		if more.lastingKey && limits.KeyRecordsMax == engine.Unlimited {
			return g.footprint.Committed()
		}
		return g.footprint.Committed() - g.footprint.Keys
	}
	failed := ad.sparedFailures()
	memory := resource{
		limit: bytesLimit, capacity: ad.core.state.HeldMemoryMax(),
		used:  used.footprint.Committed(),
		floor: floorBytes(), holding: held.of(counted), failed: failed.Memory,
	}
	disk := resource{
		limit: bytesLimit, capacity: limits.DiskBytesMax, used: used.footprint.Disk,
		floor: floorBytes(), holding: held.disk(), failed: failed.Disk,
	}
	return append(all, demand{memory, counted(more), "memory"},
		demand{disk, more.footprint.Disk, "disk space"})
}

// shareError returns the error for a lane that exceeds its share.
func shareError(limit, noun string, value, bound int64) error {
	e := &cell.LimitError{
		Limit: limit, Scope: cell.ScopeLane, Value: value, Bound: bound, RetryAfter: time.Second,
		Remedy: "this is the tenant's share of the cell's free " + noun + ", and it grows as " +
			"any tenant's unfinished jobs finish; try again later, and add workers unless the " +
			"jobs are delayed",
	}
	if limit == "key_records_max" {
		e.RetryAfter = time.Minute
		e.Remedy = "this is the tenant's share of the cell's free capacity: wait until its older " +
			"idempotency keys expire, or have an operator raise the limit"
	}
	return e
}

// fullError returns the error for a small lane in a full cell. That takes thousands of floods, or a
// cell whose limits were lowered after it accepted its jobs.
func fullError(limit string, value, bound int64) error {
	return &cell.LimitError{
		Limit: limit, Scope: cell.ScopeCell, Value: value, Bound: bound, RetryAfter: time.Second,
		Remedy: "the cell is over capacity and will accept new jobs once others have finished",
	}
}

// holdings is the usage of a lane, its tenant and its organization, including the entry being
// sealed.
type holdings struct {
	lane, tenant, organization growth
	parent                     bool // whether there is an organization
}

func (ad *admission) holdingsOf(lane *engine.Lane, ls *laneState, o *engine.Organization) holdings {
	h := holdings{lane: holds(lane)}
	h.lane.add(ls.growth)
	h.tenant = h.lane

	for _, c := range cell.Classes() {
		if c == ls.lane.Class {
			continue
		}
		h.tenant.add(holds(lane.Tenant.Lane(c)))
		if other := ad.core.laneStates[cell.Lane{Tenant: ls.lane.Tenant, Class: c}]; other != nil {
			h.tenant.add(other.growth)
		}
	}

	if o != nil {
		h.parent = true
		h.organization.jobs, h.organization.bytes = o.Live()
		h.organization.keys, h.organization.footprint = o.Keys(), o.Held()
		h.organization.add(ad.core.draft.grown[o.Policy.Organization])
	}
	return h
}

func holds(lane *engine.Lane) growth {
	jobs, bytes := lane.Live()
	return growth{jobs: jobs, bytes: bytes, keys: lane.Keys(), footprint: lane.Held()}
}

func (h *holdings) of(amount func(growth) int64) holding {
	all := holding{amount(h.lane), amount(h.tenant), -1}
	if h.parent {
		all.organization = amount(h.organization)
	}
	return all
}

func (h *holdings) jobs() holding { return h.of(func(g growth) int64 { return g.jobs }) }

func (h *holdings) disk() holding { return h.of(func(g growth) int64 { return g.footprint.Disk }) }
