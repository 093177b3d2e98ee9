package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
)

// draft is the entry being sealed and its bookkeeping.
type draft struct {
	now   cell.Instant
	seed  uint64
	entry *engine.Entry
	ahead int // see flight
	bytes int
	refs  []ref // one for each fact
	// answer holds the calls to finish when the entry is applied, other than those that a fact
	// finishes.
	answer []*Call
	done   []*Call // calls that are done

	// The fields below record the entry's changes relative to the state.
	// A second call about one of these jobs must wait
	jobs          map[cell.JobID]struct{}
	keys          map[laneKey]struct{}             // idempotency keys taken
	once          map[cell.JobID]bool              // new jobs that run at most once
	sequences     map[laneKey]bool                 // sequences joined
	unique        map[uniqueKey]bool               // unique keys taken; true if by a replacement
	tenants       map[cell.TenantID]struct{}       // policies changed
	organizations map[cell.OrganizationID]struct{} // policies changed
	parents       map[cell.OrganizationID]struct{} // organizations of charged lanes
	objects       map[laneObject]struct{}          // objects written
	awaited       map[engine.Dependency]struct{}   // jobs and batches that new waits name
	laneStates    []*laneState                     // lanes grown or charged
	grown         map[cell.OrganizationID]growth   // growth by organization
	parts         map[cell.TenantID]int            // bytes used in this round
	cell          engine.Extra
	footprint     engine.Footprint
	accepted      uint64 // submissions
	outcomes      int

	judged            bool // the check for a mass lease loss has run
	budgets           bool // the entry changes the budgets
	grants, grantsMax int
	dry               [sched.OffersMax]uint8 // per offer, a bit for each exhausted kind of request
	// A bit for each offer with both available jobs and a request
	open    uint64
	asking  []*Call // reports that want jobs
	turn    []*Call // calls that get another turn
	reports []*Call // reports whose outcomes are all sealed
}

// laneKey is an idempotency key or a sequence in its lane.
type laneKey struct {
	laneState *laneState
	key       string
}

// ref identifies the recipient of a fact's result.
type ref struct {
	call  *Call
	item  int
	lease *lease // of a grant
}

func (d *draft) reset(now, at cell.Instant, seed uint64) {
	facts := 0
	if d.entry != nil {
		facts = len(d.entry.Facts) // the next entry is likely to be of the size of the last
	}

	for _, lane := range d.laneStates {
		lane.growth, lane.sidelined, lane.charged, lane.listed = growth{}, 0, false, false
		lane.operations, lane.details = nil, 0
	}

	*d = draft{
		now: now, seed: seed, entry: &engine.Entry{Time: at, Facts: make([]engine.Fact, 0, facts)},
		refs: emptied(d.refs), jobs: clearOrMake(d.jobs), keys: clearOrMake(d.keys),
		tenants:       clearOrMake(d.tenants),
		once:          clearOrMake(d.once),
		sequences:     clearOrMake(d.sequences),
		unique:        clearOrMake(d.unique),
		objects:       clearOrMake(d.objects),
		awaited:       clearOrMake(d.awaited),
		organizations: clearOrMake(d.organizations), grown: clearOrMake(d.grown),
		parents: clearOrMake(d.parents), parts: clearOrMake(d.parts),
		laneStates: emptied(d.laneStates),
		asking:     emptied(d.asking), turn: emptied(d.turn), reports: emptied(d.reports),
		answer: emptied(d.answer),
	}
}

// emptied clears s, releasing its elements, and returns it with length 0.
func emptied[T any](s []T) []T {
	clear(s)
	return s[:0]
}

func clearOrMake[K comparable, V any](m map[K]V) map[K]V {
	if m == nil {
		return map[K]V{}
	}
	clear(m)
	return m
}

// add appends a fact of the given approximate size.
func (d *draft) add(f engine.Fact, bytes int, r ref) {
	d.entry.Facts = append(d.entry.Facts, f)
	d.refs = append(d.refs, r)
	d.bytes += bytes
	if r.call != nil {
		r.call.pending++
	}
}

// claim reserves the job for one fact in this entry, and reports whether it was free.
func (d *draft) claim(id cell.JobID) bool {
	n := len(d.jobs)
	d.jobs[id] = struct{}{}
	return len(d.jobs) > n
}

func (d *draft) busy(id cell.JobID) bool {
	_, taken := d.jobs[id]
	return taken
}

// list notes that the entry changes the lane.
func (d *draft) list(lane *laneState) {
	if !lane.listed {
		lane.listed = true
		d.laneStates = append(d.laneStates, lane)
	}
}

// grow records growth of the lane and of its tenant's organization, if any.
func (co *core) grow(lane *laneState, more growth) {
	d := &co.draft
	d.list(lane)
	lane.add(more)
	d.cell.CellJobs += more.jobs
	d.cell.CellBytes += more.bytes
	d.cell.Keys += more.keys
	d.footprint.Add(more.footprint, 1)
	if o := co.state.Tenant(lane.lane.Tenant).Policy.Organization; o != "" {
		sum := d.grown[o]
		sum.add(more)
		d.grown[o] = sum
	}
}

// extra returns the entry's additions to the cell and to the lane.
func (d *draft) extra(lane *laneState) engine.Extra {
	extra := d.cell
	extra.LaneJobs, extra.LaneBytes = lane.jobs, lane.bytes
	return extra
}

// random returns the next number made from the seed (SplitMix64, Steele, Lea and Flood, OOPSLA
// 2014).
func (d *draft) random() uint64 {
	d.seed += 0x9e3779b97f4a7c15
	z := d.seed
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// charge notes that the lane's account is to be logged with the entry.
func (d *draft) charge(lane *laneState) {
	d.list(lane)
	lane.charged = true
}

// keyTaken reports whether a job in this entry has taken an idempotency key.
func (d *draft) keyTaken(lane *laneState, key string) bool {
	if key == "" {
		return false
	}
	_, taken := d.keys[laneKey{lane, key}]
	return taken
}

func (d *draft) takeKey(lane *laneState, key string) {
	if key != "" {
		d.keys[laneKey{lane, key}] = struct{}{}
	}
}

// jitter returns a random duration in [0, below), or 0 if below is not positive.
func (d *draft) jitter(below time.Duration) time.Duration {
	if below <= 0 {
		return 0
	}
	return time.Duration(d.random() % uint64(below))
}
