package engine

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/internal/container"
)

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
	// ranked is set while the lane is in State.retention.
	ranked bool
	// memoryRank is the lane's index in State.retention.byMemory.
	memoryRank int32

	keys    *keySet      // nil while it has none
	objects *laneObjects // nil while it has none
	// The lane's indexes in State.retention.byBytes and State.agenda.timers.
	keeper, timed int32
	// Its indexes in State.retention.byResultMemory and byResultDisk.
	resultMemoryRank, resultDiskRank int32

	written   uint64 // the last snapshot generation that has this lane's record
	inspected uint64 // the last inspection that has this lane in its sums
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
	detailed  container.Sorted[Job]             // unpinned finished jobs with details, likewise
	spent     container.Sorted[Job]             // the jobs with spent payloads, by acceptance
	evictions Evictions
	timers    *timerHeap // nil until it has one
	links     *laneLinks // nil while no live job has links
	waits     laneWaits  // nil while no live job has waited for other jobs
	tasks     *taskIndex // nil while no live job has LabelTaskID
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

	// splitAt is when the tenant's classes came to be in two cells; see [Tenant.SplitSince].
	splitAt cell.Instant

	opened    uint64             // log index of the last mode change
	inherited *inherited         // imported tenant state, until the lane opens
	atFence   cell.TenantAccount // the tenant's account at the fence, while fenced
	tracker   *tracker           // nil while it is not tracked
	digest    *digest            // nil until it is asked for
}

func (s *State) ownContents(l *Lane) {
	if l.contents == &s.empty.contents {
		l.contents = &contents{}
	}
}

func (s *State) ownMigration(l *Lane) {
	if l.migrationState == &s.empty.migration {
		l.migrationState = &migrationState{}
	}
}

func (l *Lane) isOpen() bool { return l.Mode == cell.ModeOpen }

// countsLeases reports whether the lane's leases count in this cell.
func (l *Lane) countsLeases() bool { return l.Mode == cell.ModeOpen || l.Mode == cell.ModeFenced }

// other returns the tenant's other lane.
func (l *Lane) other() *Lane { return l.Tenant.lanes[1-l.ID.Class.Index()] }

// Count returns how many of the lane's jobs are in state st.
func (l *Lane) Count(st JobState) int64 { return l.counts[st] }

// Live returns the lane's jobs that have not ended, and their bytes with those of its objects and
// its pinned jobs.
func (l *Lane) Live() (jobs, bytes int64) { return l.liveJobs, l.liveBytes }

// Finished returns the lane's jobs that have ended and their bytes.
func (l *Lane) Finished() (jobs, bytes int64) { return l.finishedJobs, l.finishedBytes }

// Keys returns the number of idempotency keys in the lane.
func (l *Lane) Keys() int64 { return int64(l.keys.len()) }
