package engine

import (
	"hash/maphash"
	"math"
	"slices"
	"sort"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/internal/container"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// State is the result of applying a cell's log. The package documentation lists its invariants.
type State struct {
	limits  Limits
	time    cell.Instant
	index   uint64
	budgets budgets

	// accepted and ended are monotonic counts of jobs. They break ties between equal times.
	accepted, ended uint64

	tenants      map[cell.TenantID]*Tenant
	lanes        []*Lane // for snapshot walks; replicas may differ in order
	spareTenants []tenantBlock
	keepers      cell.Heap[*Lane, lanesByKept]
	byMemory     cell.Heap[*Lane, lanesByMemory]
	// Organizations are indexed by id and listed for snapshot walks. concurrency lists every
	// concurrency key that has a live job.
	organizations    map[cell.OrganizationID]*Organization
	organizationList []*Organization
	concurrency      []*concurrency
	all              container.Stack[*Job]  // jobs that are not shelved; replicas may differ in order
	jobs             container.Index[int32] // the position of every job, by its id
	slabs            container.SlabTable[jobSlab]
	sparse           []*jobSlab   // see compactSlabs
	cooling          []*Job       // see freezeQueued
	shelveFrom       int64        // see the constant
	submitted        Job          // the last submitted job, or its copy
	results          []Result     // of the last entry; see ApplyObserved
	seed             maphash.Seed // see tagOf
	shapes           shapes
	noProgress       Progress // stays empty: see Progress
	noContents       contents // stays empty, like the next field: see Lane
	noMigration      migrationState
	// timing orders open lanes by their first timer, and keyed by their first key to expire. See
	// State.keyHeap for the four heaps.
	timing     cell.Heap[*Lane, lanesByTimer]
	keyed      [4]keyHeap
	keyRecords int64 // keys in all lanes, those of live jobs included
	due        [objectKinds]cell.Heap[*dueQueue, queuesByDue]

	counts              [jobStates]int64
	liveJobs, liveBytes int64
	finishedBytes       int64 // of open lanes
	pinnedBytes         int64 // the part of liveBytes that pinned jobs take
	inactiveBytes       int64 // finishedBytes of lanes that are not open, which are not trimmed
	spentBytes          int64 // see Job.spentBytes
	// held cannot be evicted. The other two are the finished jobs of open lanes and of the rest.
	held, evictable, inactive Footprint
	// copiesHeld is the part of held in lanes that are not open.
	copiesHeld Footprint
	evictions  Evictions

	// passed and numbered are the amounts that imports added to accepted and ended since the
	// process started.
	passed, numbered uint64

	source            payloadSource // of the entry being applied
	storeFrom         int           // see StoredPayloadBytesMin
	payloadGeneration uint32        // see RestoreOptions
	loggedPayloads    []PayloadRef  // see LoggedPayloads

	posting map[*Lane]struct{} // lanes with callbacks that are due

	planSchedules map[tenancy.PlanSchedules]tenancy.PlanSchedules // see internPlanSchedules

	tracked    []*Lane          // unordered
	trackings  uint64           // trackers created since the process started
	digests    uint64           // digests created since the process started
	scratch    wire             // buffer for computing record digests
	goneMax    int              // see trackedDeletionsMax
	dirty      []*changeEntry   // records changed in this Apply, in order of first change
	shares     []creditTransfer // credit transfers in this Apply
	generation uint64           // of the last snapshot begun
	snapshot   *Snapshot        // the one being walked, if any

	inspections uint64      // inspections started by this process
	inspection  *Inspection // the one under way, if any
}

// Lane holds one tenant's jobs of one class. Only Apply changes its fields.
//
// Most lanes of a large cell are idle and never migrate, so they share two empty parts. ownContents
// and ownMigration must be called before the respective part is first written.
type Lane struct {
	*contents
	*migrationState

	ID     cell.Lane
	Tenant *Tenant
	// Charged is the sum of all charges of the lane's jobs, ended ones included.
	Charged cell.Cost
	// Account is the lane's scheduler state as of its last charge.
	Account cell.LaneAccount

	// Epoch is the epoch of the last mode change, or 0 if the lane never migrated.
	Epoch cell.Epoch
	// Mode is the lane's role in this cell.
	Mode cell.Mode
	// Tracked is set while the lane's changes are numbered.
	Tracked bool
	// wiping is set once a staged lane is partly wiped. It rejects imports until it is staged
	// again.
	wiping bool
	// memoryRank is the lane's index in State.byMemory.
	memoryRank int32

	keys    *keySet      // nil while it has none
	objects *laneObjects // nil while it has none
	// The lane's indexes in State.keepers and State.timing.
	keeper, timed int32
	written       uint64 // the last snapshot generation that has this lane's record
	inspected     uint64 // the last inspection that has this lane in its sums
}

// contents is the part of a lane that is empty until its first job or object.
type contents struct {
	laneSums

	operations operations
	// list and slabStore hold the jobs in acceptance order. Slabs are keyed by their first record's
	// seq.
	list      container.Sorted[Job]
	slabStore container.Sorted[jobSlab]
	shelved   int // number of jobs in slabs
	finished  [tiers]tierLists
	pins      map[string]*container.Sorted[Job] // the jobs that each batch pins, by acceptance
	detailed  container.Sorted[Job]             // unpinned finished jobs with details, by acceptance
	spent     container.Sorted[Job]             // the jobs with spent payloads, by acceptance
	evictions Evictions
	timers    *timerHeap // nil until it has one
	links     *laneLinks // nil while no live job has links
}

// migrationState is the part of a lane that is empty until the lane is tracked or changes mode.
type migrationState struct {
	// Move is the migration attempt that last changed the mode.
	Move cell.Move
	// Fence is the index of the entry that fenced it; 0 while it is open.
	Fence uint64
	// Change is the number of the last change, or of the last imported one in a copy.
	Change uint64
	// Cursor is the progress of the import.
	Cursor Cursor
	// Submitted and Granted count jobs since the lane opened here. Only migrated lanes count them.
	Submitted, Granted int64

	opened    uint64             // log index of the last mode change
	inherited *inherited         // imported tenant state, until the lane opens
	atFence   cell.TenantAccount // the tenant's account at the fence, while fenced
	tracker   *tracker           // nil while it is not tracked
	digest    *digest            // nil until it is asked for
}

func (s *State) ownContents(l *Lane) {
	if l.contents == &s.noContents {
		l.contents = &contents{}
	}
}

func (s *State) ownMigration(l *Lane) {
	if l.migrationState == &s.noMigration {
		l.migrationState = &migrationState{}
	}
}

func (l *Lane) isOpen() bool { return l.Mode == cell.ModeOpen }

// holds reports whether the lane's leases count in this cell.
func (l *Lane) holds() bool { return l.Mode == cell.ModeOpen || l.Mode == cell.ModeFenced }

// other returns the tenant's other lane.
func (l *Lane) other() *Lane { return l.Tenant.lanes[1-l.ID.Class.Index()] }

// New returns an empty state, or an error if the limits are invalid. The limits apply until a
// LimitsFact changes them. That should be the first fact of every log, because replicas with
// different limits diverge.
func New(limits Limits) (*State, error) {
	if err := limits.Validate(); err != nil {
		return nil, err
	}
	return &State{
		limits: limits, tenants: map[cell.TenantID]*Tenant{},
		organizations: map[cell.OrganizationID]*Organization{},
		seed:          maphash.MakeSeed(), goneMax: trackedDeletionsMax, shelveFrom: shelveFrom,
		storeFrom: StoredPayloadBytesMin,
	}, nil
}

// Time returns the log's time: that of the latest entry, never less than an earlier one's.
func (s *State) Time() cell.Instant { return s.time }

// Index returns the index of the last entry applied.
func (s *State) Index() uint64 { return s.index }

// Limits returns the cell's limits.
func (s *State) Limits() Limits { return s.limits }

// JobCount returns how many jobs are known, ended ones included.
func (s *State) JobCount() int { return s.jobs.Len() }

// Count returns how many jobs are in state st.
func (s *State) Count(st JobState) int64 { return s.counts[st] }

// Live returns the jobs that have not ended and their bytes.
func (s *State) Live() (jobs, bytes int64) { return s.liveJobs, s.liveBytes }

// Keys returns the number of idempotency keys in all lanes.
func (s *State) Keys() int64 { return s.keyRecords }

// Totals returns the last accepted job's sequence number and the count of finished jobs. Use it to
// compare two moments. Imports raise accepted (see [State.Passed]), but do not affect ended while
// the process runs.
func (s *State) Totals() (accepted, ended uint64) { return s.accepted, s.ended - s.numbered }

// Passed returns how many sequence numbers went to no new job since the process started: imports
// skip some, and a retry within a sequence takes one.
func (s *State) Passed() uint64 { return s.passed }

// Count returns how many of the lane's jobs are in state st.
func (l *Lane) Count(st JobState) int64 { return l.counts[st] }

// Live returns the lane's jobs that have not ended, and their bytes with those of its objects and
// its pinned jobs.
func (l *Lane) Live() (jobs, bytes int64) { return l.liveJobs, l.liveBytes }

// Finished returns the lane's jobs that have ended and their bytes.
func (l *Lane) Finished() (jobs, bytes int64) { return l.finishedJobs, l.finishedBytes }

// Keys returns the number of idempotency keys in the lane.
func (l *Lane) Keys() int64 { return int64(l.keys.len()) }

// Tenant returns the tenant with this id, or nil.
func (s *State) Tenant(id cell.TenantID) *Tenant { return s.tenants[id] }

// Lane returns a lane, and nil when this cell does not have it.
func (s *State) Lane(l cell.Lane) *Lane {
	t := s.tenants[l.Tenant]
	if t == nil || !l.Class.Valid() {
		return nil
	}
	return t.Lane(l.Class)
}

// Lanes returns every lane, ordered by tenant and class.
func (s *State) Lanes() []*Lane {
	lanes := slices.Clone(s.lanes)
	sort.Slice(lanes, func(i, j int) bool { return lanes[i].before(lanes[j]) })
	return lanes
}

// TenantCount returns how many tenants there are.
func (s *State) TenantCount() int { return len(s.tenants) }

// TenantAt returns the i-th tenant in creation order, which a restore may change. i must be below
// TenantCount.
func (s *State) TenantAt(i int) *Tenant { return s.lanes[i*classes].Tenant }

// LaneCount returns how many lanes there are.
func (s *State) LaneCount() int { return len(s.lanes) }

// LaneAt is TenantAt for lanes.
func (s *State) LaneAt(i int) *Lane { return s.lanes[i] }

// classes is the number of lanes per tenant. They are adjacent in State.lanes.
const classes = len(Tenant{}.lanes)

// Job returns any tenant's job, for internal use only. Like every job that the state returns, it
// may be a copy and is valid only until the next Apply.
func (s *State) Job(id cell.JobID) *Job {
	switch position, found := s.positionOf(id); {
	case !found:
		return nil
	case position < 0:
		return s.slabPosOf(position).read(&Job{})
	default:
		return (*s.all.At(int(position))).thaw()
	}
}

// Tried is like Job, but returns nil for a job that was never granted, and copies no shelved job.
func (s *State) Tried(id cell.JobID) *Job {
	if position, found := s.positionOf(id); found && position >= 0 {
		if j := (*s.all.At(int(position))).thaw(); j.Attempt > 0 {
			return j
		}
	}
	return nil
}

func (s *State) positionOf(id cell.JobID) (int32, bool) {
	named := func(position int32) bool { return s.idAt(position) == id }
	return s.jobs.Find(tagOf(s.seed, id), named)
}

func (s *State) idAt(position int32) cell.JobID {
	if position < 0 {
		return s.slabPosOf(position).record().id
	}
	return (*s.all.At(int(position))).ID
}

// JobOf returns the tenant's job with this id, or nil. Lookups on a tenant's behalf must use it.
func (s *State) JobOf(tenant cell.TenantID, id cell.JobID) *Job {
	j := s.Job(id)
	if j == nil || j.Lane.ID.Tenant != tenant {
		return nil
	}
	return j
}

// Jobs calls yield for every job, in no particular order, until it returns false.
func (s *State) Jobs(yield func(*Job) bool) {
	for _, j := range s.all.All {
		if !yield(j.thaw()) {
			return
		}
	}
	for b := range s.slabs.All {
		for at := range b.jobs {
			if !b.jobs[at].taken && !yield(slabPos{b, at}.read(&Job{})) {
				return
			}
		}
	}
}

// List calls yield for the tenant's jobs accepted before the one numbered before, newest first,
// until it returns false. Before 0 means all. Two jobs have one number only where their lanes came
// from different cells: the interactive lane's is first.
func (s *State) List(tenant cell.TenantID, before uint64, yield func(*Job) bool) {
	t := s.tenants[tenant]
	if t == nil {
		return
	}
	if before == 0 {
		before = math.MaxUint64
	}
	a, b := t.lanes[0].previous(before), t.lanes[1].previous(before)
	for a != nil || b != nil {
		if b == nil || a != nil && a.Seq >= b.Seq {
			if !yield(a) {
				return
			}
			a = t.lanes[0].previous(a.Seq)
			continue
		}
		if !yield(b) {
			return
		}
		b = t.lanes[1].previous(b.Seq)
	}
}

// NextTimer returns when the state next changes by time alone, or 0 for never.
func (s *State) NextTimer() cell.Instant {
	at := s.NextDue(ObjectBatch)
	sooner := func(t cell.Instant) {
		if at == 0 || t < at {
			at = t
		}
	}
	for i := range s.keyed {
		if len(s.keyed[i]) > 0 {
			sooner(s.keyed[i][0].expires)
		}
	}
	if len(s.timing) > 0 {
		sooner(s.timing[0].timers.first().due)
	}
	return at
}
