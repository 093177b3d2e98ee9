package engine

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// JobState is a stage in a job's life cycle. The numbers are part of the log and snapshot formats.
type JobState uint8

// The states of a job. The five from Succeeded on are final.
const (
	Delayed     JobState = 1
	Ready       JobState = 2
	Leased      JobState = 3
	Succeeded   JobState = 4
	Failed      JobState = 5
	Cancelled   JobState = 6
	Expired     JobState = 7
	Quarantined JobState = 8
)

// jobStates bounds arrays that are indexed by state.
const jobStates = 9

// Ended reports whether s is a final state, which no outcome changes.
func (s JobState) Ended() bool { return s >= Succeeded }

func (s JobState) failed() bool { return s == Failed || s == Quarantined }

// Valid reports whether s is a state of a job.
func (s JobState) Valid() bool { return s >= Delayed && s <= Quarantined }

func (s JobState) String() string {
	switch s {
	case Delayed:
		return "delayed"
	case Ready:
		return "ready"
	case Leased:
		return "leased"
	case Succeeded:
		return "succeeded"
	case Failed:
		return "failed"
	case Cancelled:
		return "cancelled"
	case Expired:
		return "expired"
	case Quarantined:
		return "quarantined"
	default:
		return fmt.Sprintf("state(%d)", uint8(s))
	}
}

// PayloadKind says how a payload's bytes are to be read.
type PayloadKind uint8

// The kinds of payload. The numbers are part of the log's format.
const (
	PayloadNone PayloadKind = 0
	PayloadJSON PayloadKind = 1 // Data is the exact text of a JSON document
	PayloadData PayloadKind = 2 // Data has the format that ContentType names
)

// ContentType returns the default media type for payloads of this kind.
func (k PayloadKind) ContentType() string {
	if k == PayloadJSON {
		return "application/json"
	}
	return "application/octet-stream"
}

// Payload is a job's input or result. Data is immutable once it is in the state.
type Payload struct {
	Kind        PayloadKind
	ContentType string
	Data        []byte
}

// Label is a name and a value that a caller put on a job.
type Label struct{ Name, Value string }

// Retry is a job's retry policy.
type Retry struct {
	AttemptsMax int32 // attempts the handler may fail, or cell.AttemptsOnce; see Attempts
	// FailedRetentionSeconds replaces a shorter Spec.Retention if the job fails or is quarantined.
	// It fills the padding here, which keeps a Spec in its size class.
	FailedRetentionSeconds int32
	DelayMin, DelayMax     time.Duration // back-off before the second attempt, and the longest
}

// AtMostOnce reports whether the job fails instead of running again. It is not a field, because
// that would not fit into the size class of a Spec.
func (r Retry) AtMostOnce() bool { return r.AttemptsMax == cell.AttemptsOnce }

// Attempts returns the number of attempts that the handler may fail.
func (r Retry) Attempts() int32 {
	if r.AtMostOnce() {
		return 1
	}
	return r.AttemptsMax
}

// Spec is a submitted job, after the gateway has applied defaults and checked limits.
type Spec struct {
	cell.Scheduling

	Operation cell.Operation
	Content   Content
	Key       string // idempotency key, empty for none
	// KeyWindow is how long the key outlives the job, for keys that only deduplicate retries of the
	// submission. Unless it is above 0, Limits.KeyWindow applies: see [Spec.SetKeyParent].
	KeyWindow        time.Duration
	NotBefore        cell.Instant
	Deadline         cell.Instant
	ExecutionTimeout time.Duration
	Cost             cell.Cost // declared estimate, 0 for none
	Retry            Retry
	Retention        time.Duration
	// Resources is the expected resource usage, or nil. It is immutable once it is in the state.
	Resources *cell.Resources
	Links     *Links // nil for none
}

// Lease is the right to run one attempt. It stays in the job after its end, so that a repeated
// report is recognised.
type Lease struct {
	Token    Token
	Session  string        // the worker session that holds it
	Worker   string        // the worker's display name
	Sequence int64         // sequence number of the call that delivered it
	Duration time.Duration // how long it lasts without an extension
	Charged  cell.Cost     // the attempt's charge so far
	Channel  Channel       // the kind of call that delivered it
	Private  bool          // the tenant's own worker: nothing is charged
	Tier     uint8         // The scheduler tier that granted it; 0 if nothing is charged.
	// Unconfirmed is set until a StartFact, if the worker does not call the handler before that.
	Unconfirmed bool
	// Waited is empty for a short wait.
	Waited Waited
}

// Channel is the kind of call that a lease was handed out in.
type Channel uint8

// The channels. The numbers are part of the log's format.
const (
	ChannelLease  Channel = 1
	ChannelReport Channel = 2
)

// Job is one job's record. Fields are changed by Apply only.
type Job struct {
	*Progress

	ID   cell.JobID
	Seq  uint64 // order of acceptance in the cell
	Lane *Lane
	Spec JobSpec
	// BodyHash detects reuse of the idempotency key with a different body.
	BodyHash [16]byte

	State   JobState
	gone    bool   // forgotten
	packed  bool   // see SubmitFact.Packed: snapshots and exports write it as the log did
	thawed  bool   // it is the copy of a frozen job
	written uint32 // the last snapshot generation that has this job's record

	Created cell.Instant
	// WakeAt is when a delayed job becomes ready. It is 0 during a wait without a timeout.
	WakeAt cell.Instant

	timer       int32        // 1 + index in the lane's timers; 0 for none
	position    int32        // index in State.store.all; negative in the copy of a shelved job
	changeEntry *changeEntry // set while the lane is tracked or has a digest
}

// Progress is the part of a job that is empty until it is first granted or finishes. Until then
// jobs share one empty Progress, which nearly halves the memory of a backlog.
type Progress struct {
	LastOutcome OutcomeKind // how the last lease ended
	Dropped     bool        // the limit on finished jobs discarded the result
	pin         pinReason
	// PayloadDropped is set if a succeeded job has lost its payload, but not necessarily its result.
	PayloadDropped bool
	// Continues is the last OutcomeFact.Continues of an unfinished job.
	Continues bool
	// keptMinutes replaces a shorter Spec.Retention until the next retry: see State.keepForParent.
	keptMinutes uint16

	Attempt int32 // grants so far
	Failed  int32 // attempts the handler failed
	Lost    int32 // attempts the infrastructure lost
	Crashes int32 // those of them that count towards quarantine

	LeasedAt cell.Instant
	Finished cell.Instant

	Lease Lease
	// Result holds the checkpoint until the job succeeds; see Job.Checkpoint and Job.Output.
	Result Payload
	Error  string
	// Charged is the total over all attempts. Ran is the handler's run time in the last completed
	// attempt.
	Charged  cell.Cost
	metering *Metering // nil if it is zero
	Ran      time.Duration

	finishSeq    uint64 // finish order within the cell; 0 while unfinished
	older, newer *Job   // neighbours among the lane's ended jobs
}

// untried reports whether the job has not been granted, woken or finished, and holds no estimate of
// a quota.
func (j *Job) untried() bool {
	return j.Attempt == 0 && !j.State.Ended() && j.finishSeq == 0 && !j.WakeUpPending() &&
		j.Metering().Retries.Last == 0 && j.quotaCharge().held == nil
}

// shareProgress switches a decoded job to the shared empty Progress if possible, and reports
// whether it did.
func (s *State) shareProgress(j *Job) bool {
	if !j.untried() || j.Dropped {
		return false
	}
	j.Progress = &s.empty.progress
	return true
}

// ownProgress must be called at a job's grant and end, before its Progress is written.
func (s *State) ownProgress(j *Job) {
	if j.Progress == &s.empty.progress {
		j.Progress = &Progress{}
	}
}

// jobOverheadBytes is added to the size of the caller's data. It is the most memory that a job's
// record takes.
const jobOverheadBytes = 512

// concurrencyKeyBytes is added for each concurrency key, since the job may be the key's only user.
const concurrencyKeyBytes = 128

// Bytes returns the backlog size of a job with this spec.
func (sp *Spec) Bytes() int64 { return (*shape)(sp).bytes(sp.Content, sp.Key) }

func (sp *shape) bytes(content Content, key string) int64 {
	n, _ := content.measure()
	n += jobOverheadBytes + len(sp.Operation) + len(key) + sp.Links.Bytes() + len(sp.Budgets)
	for _, k := range sp.Keys {
		n += concurrencyKeyBytes + len(k.Key)
	}
	return int64(n)
}

// Bytes returns the job's backlog size, which includes its checkpoint, history and waits.
func (j *Job) Bytes() int64 {
	return j.Spec.bytes(j.Spec.Content, j.Spec.Key) + j.Checkpoint().Bytes() +
		int64(j.HistoryBytes()) + j.carryoverBytes() + j.waitBytes()
}

// finishedBytes returns the size that a finished job counts against the retention limits.
func (j *Job) finishedBytes() int64 {
	return j.Bytes() + j.Output().Bytes() + int64(len(j.Error))
}

// Expiry returns when the job expires if it is still waiting, or 0 for never.
func (j *Job) Expiry() cell.Instant {
	if j.Spec.Deadline != 0 && j.Continues {
		return 0
	}
	return j.Spec.Deadline
}

// timerAt returns when the job's timer fires, or 0 for never. A job has one timer, whose meaning
// depends on the job's state.
func (j *Job) timerAt() cell.Instant {
	switch j.State {
	case Delayed:
		if expiry := j.Expiry(); j.Blocked() || (expiry != 0 && expiry < j.WakeAt) {
			return expiry
		}
		return j.WakeAt
	case Ready:
		return j.Expiry()
	case Leased:
		return 0 // deadlines only limit waiting; the leader times leases
	case Succeeded, Failed, Cancelled, Expired, Quarantined:
		if j.Pinned() {
			return 0
		}
		return j.retentionEnd()
	default:
		panic(fmt.Sprintf("engine: job %v in %v", j.ID, j.State))
	}
}
