package cell

import "time"

// TenantPolicy holds a tenant's entitlements and limits, as recorded by the control plane. It is
// the only input from which a cell opens the tenant's lanes. Policies are comparable with ==.
type TenantPolicy struct {
	Tenant TenantID
	// Organization is the tenant's parent, or empty. The parent's policy must be set first.
	Organization OrganizationID
	// Plan labels the tenant's statistics in a cell. The control plane stores it apart from the
	// policy, and adds it when it sends the policy. It needs Level6.
	Plan   PlanID
	Weight Weight
	// Reservation is the tenant's guaranteed rate in each class, by Class.Index; 0 is none.
	Reservation [2]Rate
	// Limit is the maximum rate of both classes together, even in an idle cell; 0 is none.
	Limit Rate
	// Credit lifts the tenant above its reservation for a while.
	Credit Credit
	// RunningMax limits the leased jobs of both lanes together; 0 is none.
	RunningMax int64
	// Starts limits how often jobs start.
	Starts StartRate
	// Limits on each lane's backlog; 0 uses the cell's limit.
	BacklogJobsMax  int64
	BacklogBytesMax int64
	// Groups is the tenant's shuffle shard: the worker groups that may run its jobs, with bit i for
	// group i+1. If it is 0, the jobs run on workers without a group.
	Groups uint64
	// Terms are the limits that consist of a single number.
	Terms Terms
	// Quotas limit its submissions per hour, day or month.
	Quotas Quotas
	// QuotaResets records when an operator last reset each quota.
	QuotaResets QuotaResets
	// Budgets lists the budgets that its jobs may name.
	Budgets BudgetList
	// TimeZone is the zone in which the schedules of its plan fire.
	TimeZone TimeZone
	// PlanSchedules defines the schedules of its plan. The control plane stores them with the plan,
	// and adds them when it sends the policy to a cell.
	PlanSchedules PlanSchedules
	// PlanJoined is when the tenant joined its plan, if the plan had schedules then. Earlier fire
	// times get no job.
	PlanJoined Instant
	// Pauses lists the work that an operator has paused.
	Pauses Pauses
	// DataKey encrypts its payloads and results; empty for none.
	DataKey DataKey
	// Epoch increases with every change of the record, or of the assignment that makes this cell
	// the lanes' home. It is at least 1.
	Epoch Epoch
	// PredecessorEpoch is the epoch at which an earlier tenant with this id was deleted, or 0. The
	// control plane adds it when it sends the policy. It needs Level7.
	PredecessorEpoch Epoch
}

// OrganizationPolicy holds the entitlements and limits that an organization's tenants share, as
// recorded by the control plane.
type OrganizationPolicy struct {
	Organization OrganizationID
	Weight       Weight
	// Reservation of each class, by Class.Index: 0, or no less than the sum of the tenants'.
	Reservation [2]Rate
	// Limit of both classes together: 0 for none, or more than the sum of the tenants'
	// reservations, or those without one starve.
	Limit Rate
	// Epoch increases with every change of the record or of a share. It is at least 1.
	Epoch Epoch
	// Divided is set if the organization spans cells. The cell that receives the policy then
	// enforces Share instead of Limit and Reservation. It needs Level6.
	Divided bool
	Share   OrganizationShare
}

// OrganizationShare is an amount of an organization's limit and of its reservations. A Limit of 0
// is nothing, not unlimited.
type OrganizationShare struct {
	Limit       Rate
	Reservation [2]Rate // by Class.Index
}

// Enforced returns the limit and the reservations that a cell with this policy enforces. The limit
// is 0 only if the organization has none.
func (p OrganizationPolicy) Enforced() (limit Rate, reservation [2]Rate) {
	if !p.Divided {
		return p.Limit, p.Reservation
	}
	for i, r := range p.Share.Reservation {
		reservation[i] = min(p.Reservation[i], max(0, r))
	}
	return min(p.Limit, max(1, p.Share.Limit)), reservation
}

// OrganizationUse is an organization's usage and demand in one cell.
type OrganizationUse struct {
	// Used is the recent rate of charges. Overrun is the part of it that running jobs took beyond
	// their estimates, which a lower limit cannot stop.
	Used, Overrun Rate
	// Wanted is the share that the cell could use now.
	Wanted OrganizationShare
	// Reserved is the sum of the reservations of the cell's tenants, by Class.Index.
	Reserved [2]Rate
}

// Rate is cost per second, in micro-units of the cell's cost unit. One busy slot is charged
// 1,000,000 per second.
type Rate int64

// RateMax is the maximum rate: a million slots.
const RateMax Rate = 1e12

// Credit is a token bucket that allows bursts above the reservation. The zero value is none.
type Credit struct {
	Max    Cost // the bucket's size and initial balance
	Refill Rate // how fast it fills while it is not being spent
	Extra  Rate // how fast it may be spent
}

// StartRate limits the job starts in any sliding window of length Per. The zero value is no limit.
type StartRate struct {
	Jobs int64 // 1 to StartsMax
	Per  time.Duration
}

// StartsMax limits StartRate.Jobs, because every start in the window is stored. For a higher rate,
// use a shorter period.
const StartsMax = 1000

// ConcurrencyKey limits how many of a tenant's jobs with the same key are leased at once, in both
// classes together. If jobs give different limits for one key, that of the last accepted job
// applies to all.
type ConcurrencyKey struct {
	Key string // 1 to IDBytesMax bytes
	Max int64  // 1 to ConcurrencyMax
}

// Limits of concurrency keys.
const (
	ConcurrencyKeysMax = 4       // keys per job
	ConcurrencyMax     = 100_000 // maximum of ConcurrencyKey.Max
)

// LaneAccount is a lane's scheduling account in a form that can be persisted.
type LaneAccount struct {
	Rounds  int64 // rounds behind the current one, in its parent's rotation; 0 when it is not in debt
	Deficit int64 // micro-units of cost in that round; negative is debt
	// How far its reservation tag is ahead of virtual time; negative if behind
	Ahead time.Duration
}

// TenantAccount is the state of a tenant's limit and credit.
type TenantAccount struct {
	LimitTag  Instant // no job may start before this; 0 if never charged
	CreditTag Instant // no credit may be spent before this
	Credit    Cost    // the bucket's balance at CreditAt
	CreditAt  Instant // 0 when it was never spent: the bucket is full
}

// OrganizationAccount is the state of an organization's share of each class, by Class.Index, and of
// its limit.
type OrganizationAccount struct {
	Lanes    [2]LaneAccount
	LimitTag Instant
}
