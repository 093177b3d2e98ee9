package engine

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Entry is one entry of a cell's log: ordered facts that share a time. Submissions and outcomes
// come first, followed by the grants that they permit.
type Entry struct {
	// Time is when the entry was sealed. The log's time is the greater of it and the last entry's.
	Time cell.Instant
	// Proposer is the id of the leadership that proposed the entry, 0 for none. It does not change
	// the state.
	Proposer uint64
	// Slots is for the replicas' flight recorders, and nil in most entries. It does not change the
	// state.
	Slots *SlotCount
	// Lateness is for the recorders too. It does not change the state.
	Lateness []Lateness
	// Facts are applied in order and independently: a rejected fact does not stop the others.
	Facts []Fact
	// The accounts hold the scheduler state of the lanes, tenants and organizations that were
	// charged, as of the end of this entry. Accounts that equal the default may be omitted.
	Accounts             []AccountFact
	TenantAccounts       []TenantAccountFact
	OrganizationAccounts []OrganizationAccountFact
	// Usages holds the usage of each tenant with rate limits or quotas whose jobs the entry
	// accepts, or whose UseFact begins a new period.
	Usages []UsageFact

	// Logged is not encoded. A caller that can read the log sets it to the entry's bytes, and the
	// state then refers to their large payloads instead of copying them.
	Logged []byte
}

// Fact is one state change in an entry. Only this package implements it.
type Fact interface {
	record
	kind() factKind
}

type factKind uint8

// The kinds of fact, as encoded in the log. Numbers are never reused.
const (
	kindPolicy       factKind = 1
	kindSubmit       factKind = 2
	kindOutcome      factKind = 3
	kindCancel       factKind = 4
	kindRetry        factKind = 5
	kindGrant        factKind = 6
	kindCharge       factKind = 7
	kindLimits       factKind = 8
	kindOrganization factKind = 9
	kindStage        factKind = 10
	kindTrack        factKind = 11
	kindMode         factKind = 12
	kindImport       factKind = 13
	kindWipe         factKind = 14
	kindProve        factKind = 15
	kindPackedSubmit factKind = 16
	kindObject       factKind = 17
	kindBatch        factKind = 18
	kindPost         factKind = 19
	kindBudgets      factKind = 24
	kindSpend        factKind = 36
	kindBudgetStop   factKind = 37
)

// PolicyFact opens a tenant's lanes or changes its policy. Its organization, if any, must exist.
type PolicyFact struct{ Policy tenancy.TenantPolicy }

// OrganizationFact creates an organization or changes its policy.
type OrganizationFact struct{ Policy tenancy.OrganizationPolicy }

// SubmitFact accepts a job.
type SubmitFact struct {
	ID     cell.JobID
	Tenant cell.TenantID
	Class  cell.Class
	// Packed encodes the job's Content verbatim instead of field by field: see replay.go.
	Packed   bool
	BodyHash [16]byte
	Spec     Spec
	// Epoch is the lane's epoch as the caller knows it, or 0 if not given. The same holds for Epoch
	// in the facts below.
	Epoch cell.Epoch
	// Estimate is the job's charge to resource quotas in the entry's UsageFact, or nil.
	Estimate *cell.Resources
}

// OutcomeFact ends the lease that Token names.
type OutcomeFact struct {
	ID    cell.JobID
	Token Token
	Kind  OutcomeKind
	// Result of a success.
	Result Payload
	// Error of a failure, or of a success that is [OutcomeFact.RetriedByFramework].
	Error string
	// WakeAt is when a requeued job may run again. It is ready at once unless WakeAt is after the
	// entry's time.
	WakeAt cell.Instant
	// Charged is the attempt's total charge, with the estimate corrected.
	Charged cell.Cost
	// Used is the attempt's resource usage as reported by its worker, or nil.
	Used *cell.Resources
	// Ran is how long its handler ran, as far as the cell can tell.
	Ran   time.Duration
	Epoch cell.Epoch // the routing epoch; the token's epoch is never compared with the lane's
	// Throttled marks a failure that the job's destination caused by throttling it. It spends no
	// attempt.
	Throttled bool
	// TimedOut marks a failure that the execution timeout caused. Brief records only the outline of
	// Error in the job's history, for lack of capacity.
	TimedOut, Brief bool
	// Progressed marks an attempt that changed the job's checkpoint, so that earlier failures and
	// crashes no longer count.
	Progressed bool
	// Recovered marks an advance after which earlier throttled attempts no longer lengthen the
	// backoff. Carryover, unless it is nil, replaces the job's.
	Recovered bool
	Carryover *Carryover
	// Rejected marks a failure that spends an attempt although the destination only asked the job to
	// wait. Only statistics depend on it.
	Rejected bool
	// Continues exempts the job's next wait from its deadline, because it resumes from a checkpoint.
	Continues bool
	// Wait, unless it is nil, parks the job of a release. It replaces WakeAt.
	Wait *Wait
}

// RejectedAfterStep reports whether the fact records [ThrottlingAfterStep].
func (f *OutcomeFact) RejectedAfterStep() bool { return f.Throttled && f.Recovered }

// CountsAsThrottled reports whether statistics count the attempt as throttled instead of failed,
// given the job's next state. The rejection that uses a job's last attempt is a failure.
func (f *OutcomeFact) CountsAsThrottled(next JobState) bool {
	return f.Throttled || (f.Rejected && next != Failed)
}

// RetriedByFramework reports whether the run failed, and the worker's framework retries it as a new
// job. This job succeeds, or retrying all failed jobs would duplicate the work.
func (f *OutcomeFact) RetriedByFramework() bool { return f.Kind == OutcomeSuccess && f.Error != "" }

// CountsAs returns the kind under which statistics count the attempt. Kind decides the job's state.
func (f *OutcomeFact) CountsAs() OutcomeKind {
	if f.RetriedByFramework() {
		return OutcomeFailure
	}
	return f.Kind
}

// Teaches reports whether the attempt updates its operation's estimates. A throttled attempt says
// nothing about the cost of the work.
func (f *OutcomeFact) Teaches() bool { return f.Kind.Teaches() && !f.Throttled }

// OutcomeKind is the way an attempt ended. The numbers are part of the log's format.
type OutcomeKind uint8

// The kinds of outcome. A Failure spends an attempt; a Release, a Loss, a Crash and a Preempt do
// not, but Limits.CrashesMax crashes quarantine.
const (
	OutcomeNone    OutcomeKind = 0
	OutcomeSuccess OutcomeKind = 1
	OutcomeFailure OutcomeKind = 2 // the handler failed; it may be tried again
	OutcomeFatal   OutcomeKind = 3 // the handler failed, and says that no retry can help
	OutcomeRelease OutcomeKind = 4 // returned: not started, or the worker shut down
	OutcomeLoss    OutcomeKind = 5 // the infrastructure lost the attempt; the job is not at fault
	OutcomeCrash   OutcomeKind = 6 // the job apparently crashed its worker
	// The cell reclaimed the slot for the class that owns it. The job is ready at once and keeps
	// its position.
	OutcomePreempt OutcomeKind = 7
)

// Teaches reports whether an attempt with this outcome updates its operation's cost estimate. Only
// attempts whose handler ran to completion do.
func (k OutcomeKind) Teaches() bool {
	return k == OutcomeSuccess || k == OutcomeFailure || k == OutcomeFatal
}

func (k OutcomeKind) String() string {
	switch k {
	case OutcomeNone:
		return "none"
	case OutcomeSuccess:
		return "success"
	case OutcomeFailure:
		return "failure"
	case OutcomeFatal:
		return "fatal failure"
	case OutcomeRelease:
		return "release"
	case OutcomeLoss:
		return "loss"
	case OutcomeCrash:
		return "crash"
	case OutcomePreempt:
		return "preempt"
	default:
		return fmt.Sprintf("outcome(%d)", uint8(k))
	}
}

// CancelFact ends a job that has not ended.
type CancelFact struct {
	ID     cell.JobID
	Tenant cell.TenantID // the caller's tenant, which must own the job
	// Charged is the total charge of the running attempt, if any.
	Charged cell.Cost
	Epoch   cell.Epoch
	// MayHaveRun makes the job fail instead, because a restore has lost track of it. See hold.go.
	MayHaveRun bool
}

// GrantFact leases a ready job to a worker session.
type GrantFact struct {
	ID    cell.JobID
	Lease Lease // Token.Epoch and Token.Attempt are set by Apply
	// Resume continues a lost lease as the same attempt. Only Lease.Token is used.
	Resume bool
	// Units holds the grant's units of budgets that are settled by use.
	Units cell.Units
}

// ChargeFact charges an attempt that has run longer than it was charged for.
type ChargeFact struct {
	ID      cell.JobID
	Token   Token
	Charged cell.Cost // the new total
}

// LimitsFact changes the cell's limits. Limits must come from the log: a replica that read them
// from its configuration would diverge from the others, or from itself after a restart.
type LimitsFact struct{ Limits Limits }

// AccountFact records a lane's position in the scheduler's rotation and its reservation usage, so
// that both, including any overspending, survive a restart.
type AccountFact struct {
	Lane    cell.Lane
	Account cell.LaneAccount
}

// TenantAccountFact records a tenant's limit and credit state.
type TenantAccountFact struct {
	Tenant  cell.TenantID
	Account cell.TenantAccount
}

// OrganizationAccountFact records an organization's scheduler state.
type OrganizationAccountFact struct {
	Organization cell.OrganizationID
	Account      cell.OrganizationAccount
}

func (*PolicyFact) kind() factKind  { return kindPolicy }
func (*OutcomeFact) kind() factKind { return kindOutcome }
func (*CancelFact) kind() factKind  { return kindCancel }
func (*RetryFact) kind() factKind   { return kindRetry }
func (*GrantFact) kind() factKind   { return kindGrant }
func (*ChargeFact) kind() factKind  { return kindCharge }
func (*LimitsFact) kind() factKind  { return kindLimits }

func (*OrganizationFact) kind() factKind { return kindOrganization }

func (f *SubmitFact) kind() factKind {
	if f.Packed {
		return kindPackedSubmit
	}
	return kindSubmit
}

// records returns the number of records in the encoded entry.
func (e *Entry) records() int {
	accounts := len(e.Accounts) + len(e.TenantAccounts) + len(e.OrganizationAccounts)
	n := len(e.Facts) + len(e.Lateness) + accounts + len(e.Usages) + int(min(e.Proposer, 1))
	if e.Slots != nil {
		n++
	}
	return n
}

// Empty reports whether e has nothing but its time.
func (e *Entry) Empty() bool { return e.records() == 0 }
