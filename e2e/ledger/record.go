package ledger

import (
	"slices"
	"strings"
	"time"
)

// A Span is a period. All times in a ledger count from the start of the run, on the users' clock.
type Span struct{ Begin, End time.Duration }

// Forever is the end of a span that has none.
const Forever = 1000 * time.Hour

func (s Span) overlaps(o Span) bool { return s.Begin <= o.End && o.Begin <= s.End }

func (s Span) contains(t time.Duration) bool { return s.Begin <= t && t <= s.End }

func (s Span) length() time.Duration { return s.End - s.Begin }

// Effect is what a response says about the change that was requested.
type Effect string

// The effects.
const (
	Applied    Effect = "applied"
	NotApplied Effect = "not applied"
	Unknown    Effect = "unknown"
)

// A Call is one request and its response.
type Call struct {
	Span
	Effect Effect
	Reason string // of a rejection
	// Limited is set if the caller was told that it reached a limit of its own.
	Limited bool
}

// A Submission is one call that submitted a job.
type Submission struct {
	Call
	ID         string
	Duplicate  bool
	ReplacedID string
	// Altered is set if the call reused the idempotency key for a different payload.
	Altered bool
}

// State is a job's state, by its name in the API.
type State string

// The states that the checks distinguish. Missing means that the API does not know the job.
const (
	Delayed     State = "delayed"
	Leased      State = "leased"
	Succeeded   State = "succeeded"
	Failed      State = "failed"
	Cancelled   State = "cancelled"
	Expired     State = "expired"
	Quarantined State = "quarantined"
	Missing     State = "missing"
)

// Final reports whether a job in this state has finished.
func (s State) Final() bool {
	return s == Succeeded || s == Failed || s == Cancelled || s == Expired || s == Quarantined
}

// A View is a job as one response showed it.
type View struct {
	Span
	State    State
	Payload  string // a digest; empty if the response said that it was dropped
	Result   string // likewise
	Failures int
	Losses   int     // attempts whose lease expired
	Calls    float64 // the usage of that resource
	Error    string
	// Dropped is set if the response said that the payload or the result is no longer kept.
	Dropped bool
}

// Ending is how a handler's run ended.
type Ending string

// The endings.
const (
	Returned    Ending = "returned"
	Erred       Ending = "failed"
	Fatal       Ending = "failed fatally"
	TimedOut    Ending = "timed out"
	Throttled   Ending = "was throttled"
	Snoozed     Ending = "snoozed"
	Yielded     Ending = "yielded"
	Interrupted Ending = "was told to stop"
	Killed      Ending = "died with its worker"
)

// A Checkpoint is a cursor that a handler stored. Cursors count completed steps.
type Checkpoint struct {
	Span
	Cursor int
	// Confirmed is set if the SDK said that the cursor is on disk.
	Confirmed bool
}

// A Run is one call of a handler.
type Run struct {
	Span
	Worker string

	// What the handler was given.
	ID, Tenant, Operation, Payload string
	Attempt                        int
	Resumed                        int

	// What it did.
	Reached     int // the cursor at the end
	Checkpoints []Checkpoint
	Calls       []time.Duration // when it reported a call as usage
	Ending      Ending
	Pause       time.Duration // the wait that it asked for
	Result      string        // a digest
	// Overtaken is set if it chose its ending although it had been told to stop, so that the worker
	// may report either.
	Overtaken bool
}

// Condition says when a batch's follow-up job runs.
type Condition string

// The conditions.
const (
	Then      Condition = "then"
	OnSuccess Condition = "on success"
	OnFailure Condition = "on failure"
)

// A Request is what a user asked for when it submitted a job.
type Request struct {
	Name              string // unique, and part of the payload
	Tenant, Operation string
	Payload           string // a digest
	PayloadBytes      int
	Background        bool // the batch class
	Attempts          int
	AtMostOnce        bool
	BackoffMax        time.Duration
	Timeout           time.Duration // 0 for the default
	Delay, Deadline   time.Duration // from the submission
	Priority          time.Duration
	Retention         time.Duration
	Sequence          string
	ConcurrencyKey    string
	ConcurrencyMax    int
	UniqueKey         string
	Replace           bool
	After             string // the name of a job
	RunOnFailure      bool
	Batch             string
	Follows           Condition // set for a follow-up job of Batch
	Webhook           bool
	// Poison is set if the handler kills its worker.
	Poison bool
	// Iterates is set if the handler uses the iteration helper.
	Iterates bool
}

// A Delivery is a webhook that reached the user's receiver.
type Delivery struct {
	At       time.Duration
	State    State
	Signed   bool
	Accepted bool // the receiver answered with 2xx
}

// A Job is everything that is known about one request.
type Job struct {
	Request
	Submissions []Submission
	Runs        []Run
	Views       []View
	// A cancellation is Applied if the response said that it won, and NotApplied if the job had
	// finished. A bulk cancellation does not say, so it is Unknown.
	Cancellations []Call
	Retries       []Call
	Deliveries    []Delivery
	// FinishedBy, if set, is when a bulk cancellation that included the job was complete.
	FinishedBy time.Duration
}

// A Pause is an operator's pause of a tenant.
type Pause struct {
	Set, Lifted Call
	Rejects     bool   // it also rejects submissions
	Operation   string // set if it stops only that one
}

// A Tenant is a tenant's settings, and what the operator did to it.
type Tenant struct {
	Name, Cell string // the cell in which it began
	// Traits describe the tenant's habits, such as "backlog".
	Traits                        []string
	Weight                        float64
	RunningMax, Quota, BacklogMax int
	SubmitRate, StartRate         int // per second

	Pauses   []Pause
	Deletion *Call
	// Purged is set once the deletion's receipt is complete.
	Purged bool
	// Listed holds the job IDs that the API listed at the end. It is nil if no list was read.
	Listed []string
}

// A Budget limits an operation. Either Rate or Concurrency is set.
type Budget struct {
	Name, Operation string
	Rate            int // per second
	Concurrency     int
	PerTenant       bool
	// Metered is set if the rate counts reported calls instead of starts.
	Metered bool
}

// A Batch is a job batch as the API showed it at the end.
type Batch struct {
	Name, Tenant     string
	Closed           Call
	State            State
	Total, Succeeded int
}

// A Schedule fires at a fixed interval and catches up on every fire time.
type Schedule struct {
	Name, Tenant     string
	Every            time.Duration
	Created, Deleted Call
	Firings          []Firing
}

// A Firing is one run of a schedule's job.
type Firing struct {
	At, FireTime time.Duration
	ID           string
}

// A Move is a migration as the operator saw it.
type Move struct {
	Span
	Tenant, Source, Target string
	State                  string // the last one that was seen
	Ended                  bool
	Want, Got              string // the cell in which the tenant should be at the end, and is
	// Obstacle is the reason for which it was held, or the checks that it failed.
	Obstacle string
	// Shadowed is a period in which the copy was complete and no class had switched, if the operator
	// waited there.
	Shadowed Span
}

// A Disturbance is a fault or a change that the users made, until the cluster has had time to
// recover from it. Promises about time do not apply during one.
type Disturbance struct {
	Span
	What string
	// Cell or Worker is set if only that one was affected.
	Cell, Worker string
	// Tenant is set if only that tenant was affected.
	Tenant string
	// LosesLeases is set if a worker may have lost its jobs or their outcomes.
	LosesLeases bool
	// Graceful is set if a worker started or stopped in an orderly way.
	Graceful bool
	// FillsDisk is set if other files took the free space of Cell.
	FillsDisk bool
	// Outage is the period in which Cell could not serve at all, if there was one.
	Outage Span
}

// A Problem is one line of the health summary.
type Problem struct {
	Kind string // such as "no_worker"
	// Names are the tenants, operations, budgets and cells that it mentions.
	Names []string
}

// A Report is the health summary at one time.
type Report struct {
	Span
	Problems []Problem
}

// A Probe is a case of a promise that a user could judge on the spot, such as a request that must
// be rejected.
type Probe struct {
	At      time.Duration
	Promise string // the name of the promise
	What    string
	// Wrong says how the promise was broken. It is empty if the promise was kept.
	Wrong string
}

// A Shift is the time during which a worker ran.
type Shift struct {
	Span
	Worker     string
	Slots      int
	Operations []string // names, or prefixes that end with *
}

func (s Shift) offers(operation string) bool {
	return slices.ContainsFunc(s.Operations, func(offer string) bool {
		prefix, isPrefix := strings.CutSuffix(offer, "*")
		return offer == operation || isPrefix && strings.HasPrefix(operation, prefix)
	})
}
