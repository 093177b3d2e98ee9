package tenancy

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// TenantPolicy holds a tenant's entitlements and limits, as recorded by the control plane. It is
// the only input from which a cell opens the tenant's lanes. Policies are comparable with ==.
type TenantPolicy struct {
	Tenant cell.TenantID
	// Organization is the tenant's parent, or empty. The parent's policy must be set first.
	Organization cell.OrganizationID
	// Plan labels the tenant's statistics in a cell. The control plane stores it apart from the
	// policy, and adds it when it sends the policy.
	Plan   PlanID
	Weight cell.Weight
	// Reservation is the tenant's guaranteed rate in each class, by Class.Index; 0 is none.
	Reservation [2]cell.Rate
	// Limit is the maximum rate of both classes together, even in an idle cell; 0 is none.
	Limit cell.Rate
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
	// Quotas limit its submissions and its reported usage per hour, day or month.
	Quotas Quotas
	// QuotaResets records when an operator last reset each quota and budget.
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
	PlanJoined cell.Instant
	// Pauses lists the work that an operator has paused.
	Pauses Pauses
	// Restore outlasts its hold, because schedules catch up only afterward.
	Restore Restore
	// DataKey encrypts its payloads and results; empty for none.
	DataKey DataKey
	// Epoch increases with every change of the record, or of the assignment that makes this cell
	// the lanes' home. It is at least 1.
	Epoch cell.Epoch
	// PredecessorEpoch is the epoch at which an earlier tenant with this id was deleted, or 0. The
	// control plane adds it when it sends the policy.
	PredecessorEpoch cell.Epoch
}

// OrganizationPolicy holds the entitlements and limits that an organization's tenants share, as
// recorded by the control plane.
type OrganizationPolicy struct {
	Organization cell.OrganizationID
	Weight       cell.Weight
	// Reservation of each class, by Class.Index: 0, or no less than the sum of the tenants'.
	Reservation [2]cell.Rate
	// Limit of both classes together: 0 for none, or more than the sum of the tenants'
	// reservations, or those without one starve.
	Limit cell.Rate
	// Epoch increases with every change of the record or of a share. It is at least 1.
	Epoch cell.Epoch
	// Divided is set if the organization spans cells. The cell that receives the policy then
	// enforces Share instead of Limit and Reservation.
	Divided bool
	Share   OrganizationShare
}

// OrganizationShare is an amount of an organization's limit and of its reservations. A Limit of 0
// is nothing, not unlimited.
type OrganizationShare struct {
	Limit       cell.Rate
	Reservation [2]cell.Rate // by Class.Index
}

// Enforced returns the limit and the reservations that a cell with this policy enforces. The limit
// is 0 only if the organization has none.
func (p OrganizationPolicy) Enforced() (limit cell.Rate, reservation [2]cell.Rate) {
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
	Used, Overrun cell.Rate
	// Wanted is the share that the cell could use now.
	Wanted OrganizationShare
	// Reserved is the sum of the reservations of the cell's tenants, by Class.Index.
	Reserved [2]cell.Rate
}

// Credit is a token bucket that allows bursts above the reservation. The zero value is none.
type Credit struct {
	Max    cell.Cost // the bucket's size and initial balance
	Refill cell.Rate // how fast it fills while it is not being spent
	Extra  cell.Rate // how fast it may be spent
}

// StartRate limits the job starts in any sliding window of length Per. The zero value is no limit.
type StartRate struct {
	Jobs int64 // 1 to StartsMax
	Per  time.Duration
}

// StartsMax limits StartRate.Jobs, because every start in the window is stored. For a higher rate,
// use a shorter period.
const StartsMax = 1000
