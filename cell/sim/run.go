package sim

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Run is the result of simulating a scenario under a policy.
type Run struct {
	Scenario string
	Policy   string
	Seed     uint64
	Unit     string // what costs are counted in
	Slots    int
	Workers  []Workers // slots are numbered consecutively across groups
	// Records lists all jobs in arrival order.
	Records []Record
	// Revoked lists the preempted attempts in end order. Their jobs restarted from the beginning.
	Revoked []Attempt
	// Rules holds the limits that the policy guarantees, for Check.
	Rules Rules
	// End is when the last thing happened, or Scenario.Until.
	End   time.Duration
	Notes []string
}

// Record is the result of one job.
type Record struct {
	Job *Job
	// Start and End of the attempt that completed, or that is still running; meaningless in other
	// states. End is 0 while it runs.
	Start, End time.Duration
	// Charged is the total cost of all its attempts.
	Charged   cell.Cost
	Slot      int32 // where it ran, from 0; -1 if nowhere
	Preempted int32 // number of preempted attempts
	place     int32 // in Run.Records
	State     State
}

// State is a simulated job's state.
type State uint8

// The states. A job is in one of the first two only where Scenario.Until cut the simulation short,
// or where no worker offers its operation to its tenant.
const (
	StateWaiting   State = 0
	StateRunning   State = 1
	StateCompleted State = 2
	StateRejected  State = 3 // by the bound on the tenant's backlog
	StateExpired   State = 4 // at its deadline
)

func (s State) String() string {
	if s > StateExpired {
		return fmt.Sprintf("state(%d)", uint8(s))
	}
	return [...]string{"waiting", "running", "completed", "rejected", "expired"}[s]
}

// Attempt is a preempted run of a job.
type Attempt struct {
	Job        *Job
	Start, End time.Duration
	Slot       int32
}

// Rules are the limits that a policy always enforces. Concurrency keys come from the jobs and are
// enforced unless KeysIgnored is set.
type Rules struct {
	// KeysIgnored is set for the production FIFO policy, a baseline that ignores concurrency keys.
	KeysIgnored bool
	// RunningMax limits the jobs of each tenant that run at a time; 0 is no bound.
	RunningMax int64
	// RunningMaxOf overrides RunningMax for individual tenants.
	RunningMaxOf map[string]int64
	// HandOf holds each tenant's shuffle shard, as in tenancy.TenantPolicy.Groups. It is nil if the
	// policy ignores shards.
	HandOf map[string]uint64
	// ClassMax limits the slots of each class, by cell.Class.Index; 0 is no bound.
	ClassMax [2]int64
}

// Wait returns how long the job waited for the start of the attempt that completed.
func (r *Record) Wait() time.Duration { return r.Start - r.Job.Arrival }

// Latency returns the time from the job's arrival to its completion.
func (r *Record) Latency() time.Duration { return r.End - r.Job.Arrival }
