package cell

import "time"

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
