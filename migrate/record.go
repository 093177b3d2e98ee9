package migrate

import (
	"cmp"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// State is a migration's state. The numbers are stored in the control plane's log and snapshot.
type State uint8

// The states of a successful migration in order, followed by those of abort and reverse.
const (
	Declared    State = 1
	Admitted    State = 2
	Provisioned State = 3
	Seeding     State = 4
	CatchingUp  State = 5
	Shadowing   State = 6
	Ready       State = 7
	Ramping     State = 8
	CutOver     State = 9
	Draining    State = 10
	Released    State = 11
	Aborting    State = 12
	Aborted     State = 13
	Reversing   State = 14
	RolledBack  State = 15
)

// Phase is the state of one class of a migration. The numbers are stored.
type Phase uint8

// The phases of a class, for the move and then for the rollback.
const (
	AtSource         Phase = 1
	Fencing          Phase = 2 // the source is paused, and nothing is committed
	Committed        Phase = 3 // the target is the owner, and may not know it yet
	Observing        Phase = 4 // the target serves, and is compared
	Moved            Phase = 5
	ReverseFencing   Phase = 6
	ReverseCommitted Phase = 7
	Returned         Phase = 8
)

// Lane is one class of a migration.
type Lane struct {
	Phase Phase
	Owner cell.ID    // the owning cell; always equal to the assignment's
	Epoch cell.Epoch // of the assignment
	// Position is the fence's index in the previous owner's log. Change and Digest are the lane's
	// last change and digest at that point. All are zero until the commit.
	Position, Change uint64
	Digest           [32]byte
	// The times of the last fence, commit and activation, and the length of that pause.
	FencedAt, CommittedAt, ActivatedAt cell.Instant
	Pause                              time.Duration
	// Fences counts the attempts to switch it that were given up because the pause grew too long.
	Fences uint32
	// Allowed says that the operator let it be switched; see Options.Manual.
	Allowed bool
	// Staged is the epoch of the target's staged lane in this attempt, higher than any that either
	// cell had for the lane. The next fence raises Epoch to at least this. It is 0 until the
	// attempt is provisioned.
	Staged cell.Epoch
	// UnfencedAt is when the last switch was given up, or 0. The next switch backs off from it.
	UnfencedAt cell.Instant
	// Wait is the source's predicted wait at the fence, the baseline for the target.
	Wait time.Duration
}

// GateResult is a gate's result. The numbers are stored.
type GateResult uint8

// The verdicts.
const (
	Pass GateResult = 1
	Warn GateResult = 2
	Fail GateResult = 3
)

// Gate is a precondition of a step, with its result and evidence.
type Gate struct {
	Name     string // such as capacity, workers, lag
	Verdict  GateResult
	Evidence string // a line for people
}

// Options configures one migration.
type Options struct {
	Manual     bool          // each class waits until the operator lets it be switched
	PauseMax   time.Duration // the longest pause of a class; default 2 s
	CanaryJobs int64         // grants of each class that the canaries await; default 100
	// The shortest observation; default 30 s. An idle lane passes after ten times this
	CanaryTime     time.Duration
	RollbackWindow time.Duration // from cut over until it is completed; default 24 h
	BytesPerSecond int64         // of copying, at most; default 16 MiB
	Priority       int32         // of two migrations queued for a cell, the higher goes first
	// WipeDelayMax limits Config.WipeDelay for this migration, unless it is 0.
	WipeDelayMax time.Duration
}

// WipeDelay returns how long the source's data is kept after completion, given the usual delay.
func (o Options) WipeDelay(usual time.Duration) time.Duration {
	return min(usual, cmp.Or(o.WipeDelayMax, usual))
}

// Progress is a checkpoint of the copy, used for display and for a new driver's first estimate. The
// cursor in the target's log is authoritative.
type Progress struct {
	JobsTotal, JobsCopied int64
	BytesCopied           int64
	LagRecords, LagBytes  int64
	LagTime               time.Duration
	BytesPerSecond        int64
	Throttled             bool
	At                    cell.Instant
}

// Note is one entry of a migration's history.
type Note struct {
	At      cell.Instant
	Actor   string // a key, an agent, or "control"
	What    string // such as "shadowing -> ready", "fenced batch at 1234"
	Why     string
	Attempt uint32
	Epoch   cell.Epoch
}

// Record is the complete state of a migration, stored only in the control plane's log. It is a
// value, and its slices must not be modified.
type Record struct {
	ID             cell.MigrationID
	Tenant         cell.TenantID
	Source, Target cell.ID
	Reason         string // operator, whale, evacuate, return, rebalance
	Actor          string
	Options        Options

	State   State
	Held    string // why no forward step is taken, or empty; see Record.HoldKind
	Attempt uint32 // from 1 on
	Retries uint32 // attempts that were given up since it was declared or resumed the last time
	// Generation increases with every applied event. A proposal names the generation that it was
	// based on.
	Generation uint64
	// Order is the order in which the classes switch. The first is the canary.
	Order [2]cell.Class
	Lanes [2]Lane // by Class.Index
	// Lost is the source or the target if it was abandoned. Stranded is set if both were.
	Lost     cell.ID
	Stranded bool

	Gates    []Gate       // the last that were evaluated
	GatesAt  cell.Instant // and when; 0 for never
	Progress Progress
	Created  cell.Instant
	Entered  cell.Instant // when the current state began
	Resumed  cell.Instant // when a hold ended the last time; 0 for never
	Ended    cell.Instant // 0 while it has not
	Notes    []Note       // the latest NotesMax, the oldest first
}

// Bounds of a record.
const (
	NotesMax    = 100
	GatesMax    = 24
	EvidenceMax = 512 // bytes of a gate's evidence, a note's why, and Held
	AttemptsMax = 20  // after which it is held until an operator resumes it
)

// Limits on concurrent migrations. A large tenant's copy loads its cells, so such tenants take
// turns. A small tenant's move is nearly all waiting, so many run together.
const (
	ActiveMax    = 4 // large tenants that move at once in a cluster
	ActiveByCell = 1 // the same from or to one cell

	SmallBytesMax    = 4 << 20  // the most data that a small tenant has, including finished jobs
	SmallMax         = 128      // small tenants that move at once in a cluster
	SmallByCell      = 64       // the same from or to one cell
	SmallBytesByCell = 16 << 20 // their total size at which no further one starts

	SwitchesMax = 8 // lanes that are paused at once on their way from one cell to another
)

// Move returns the identifier that calls to cells carry.
func (r *Record) Move() cell.Move { return cell.Move{Migration: r.ID, Attempt: r.Attempt} }

// Done reports whether the migration has ended.
func (r *Record) Done() bool {
	return r.State == Released || r.State == Aborted || r.State == RolledBack
}

// Owner returns the cell that owns a class.
func (r *Record) Owner(c cell.Class) cell.ID { return r.Lanes[c.Index()].Owner }

// awaitsOperator reports whether a lane may not be switched until the operator allows it.
func (r *Record) awaitsOperator(lane *Lane) bool { return r.Options.Manual && !lane.Allowed }

// HasLeft reports whether the target owns both classes.
func (r *Record) HasLeft() bool {
	return r.Lanes[0].Owner == r.Target && r.Lanes[1].Owner == r.Target
}

// Kind is the type of an event. The numbers are stored.
type Kind uint8

// The kinds of event. Those marked "class" apply to one class.
const (
	EventPass     Kind = 1 // the current state's gates passed, so the next state begins
	EventHold     Kind = 2 // no forward step from here on
	EventResume   Kind = 3 // lifts a hold
	EventProgress Kind = 4 // a checkpoint of Progress, at most one a second
	// Records gates that began or stopped failing, or periodically during observation.
	EventGates           Kind = 5
	EventFence           Kind = 6  // class: open -> fencing, epoch+1
	EventUnfence         Kind = 7  // class: fencing -> at source, epoch+1: the pause grew too long, or the operator aborts
	EventCommit          Kind = 8  // class: fencing -> committed, epoch+1, with Position, Change and Digest
	EventActivate        Kind = 9  // class: the target has opened the lane
	EventObserved        Kind = 10 // class: observing -> moved
	EventAllow           Kind = 11 // class: the operator lets it be switched
	EventThrottle        Kind = 12 // changes the copy's rate limit
	EventRestart         Kind = 13 // the copy cannot go on: attempt+1, from admitted, what was staged is wiped
	EventAbort           Kind = 14 // -> aborting
	EventReverse         Kind = 15 // -> reversing
	EventReverseFence    Kind = 16 // class: the target is to be fenced, epoch+1
	EventReverseCommit   Kind = 17 // class: the source owns the lane again, epoch+1
	EventReverseActivate Kind = 18 // class: the source has opened the lane
	EventComplete        Kind = 19 // cut over -> draining
	EventEnd             Kind = 20 // draining, aborting or reversing -> released, aborted, rolled back: nothing is left to clean up
)

// Event is a proposed change to a migration. [Record.Apply] validates it.
type Event struct {
	Kind    Kind
	Attempt uint32 // must be the record's
	Time    cell.Instant
	Actor   string
	Why     string
	Class   cell.Class // of kinds that have one; 0 else
	// Of EventCommit and EventReverseCommit.
	Position, Change uint64
	Digest           [32]byte
	// Pause is the length of the lane's pause, for EventActivate and EventReverseActivate.
	Pause          time.Duration
	Gates          []Gate
	Progress       *Progress
	BytesPerSecond int64 // of EventThrottle
	// Floor holds each lane's highest epoch in either cell, by Class.Index. It is set for EventPass
	// from the admitted state.
	Floor [2]cell.Epoch
	// Wait is the source's predicted wait, for EventFence.
	Wait time.Duration
}
