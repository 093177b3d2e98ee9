package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

// Each destination that has rejected a job lately has one [budget.Pool] for all tenants and budget
// keys. A tenant's own workers are not trusted with evidence that affects other tenants.

// pool returns the name of the destination's pool.
func (d destination) pool() budget.Account {
	if d.budget == nil {
		return d.account
	}
	return budget.Account{Budget: d.account.Budget}
}

func (ts *Throttles) poolIdle(_ budget.Account, p *budget.Pool) bool { return p.Idle(ts.s.now) }

// PoolRejection is like [Throttles.Rejected] for the evidence of all tenants together. It reports
// whether that excuses the rejection, and delays no job.
func (ts *Throttles) PoolRejection(
	id cell.JobID, retries int32, delay time.Duration,
) (excused bool) {
	le := ts.s.leaseOf(id)
	if le == nil || le.private {
		return false
	}

	pools := &ts.rejections
	a := budget.Attempt{Job: id, Began: le.granted, Retries: retries}
	for _, d := range ts.destinationsOf(nil, le.job) {
		if pools.Get(d.pool()) == nil && pools.Full() {
			pools.Sweep(1, ts.poolIdle)
			continue // the tenant's own evidence still applies
		}
		if pools.Open(d.pool(), ts.poolIdle).Reject(ts.s.now, a, delay) {
			excused = true
		}
	}
	return excused
}

func (ts *Throttles) poolSuccess(le *lease, a budget.Attempt) {
	pools := &ts.rejections
	if pools.Len() == 0 || le.private {
		return
	}

	var buf [budget.NeedsMax]destination
	for _, d := range ts.destinationsOf(buf[:0], le.job) {
		switch p := pools.Get(d.pool()); {
		case p == nil:
		case p.Idle(ts.s.now):
			pools.Sweep(1, ts.poolIdle)
		default:
			p.Succeed(ts.s.now, a)
		}
	}
}
