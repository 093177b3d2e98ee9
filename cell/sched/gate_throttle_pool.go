package sched

import (
	"time"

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

func (gk *gatekeeper) poolIdle(_ budget.Account, p *budget.Pool) bool { return p.Idle(gk.now) }

// poolRejection adds a rejection to the evidence of all tenants together, which delays no job.
func (gk *gatekeeper) poolRejection(
	le *lease, d destination, a budget.Attempt, delay time.Duration,
) budget.Verdict {
	if le.private {
		return budget.Verdict{}
	}

	pools := &gk.rejections
	if pools.Get(d.pool()) == nil && pools.Full() {
		pools.Sweep(1, gk.poolIdle)
		return budget.Verdict{} // the tenant's own evidence still applies
	}
	return pools.Open(d.pool(), gk.poolIdle).Reject(gk.now, le.job.owner.node.ID(), a, delay)
}

func (gk *gatekeeper) poolSuccess(le *lease, a budget.Attempt) {
	pools := &gk.rejections
	if pools.Len() == 0 || le.private {
		return
	}

	var buf [budget.NeedsMax]destination
	for _, d := range gk.destinationsOf(buf[:0], le.job) {
		switch p := pools.Get(d.pool()); {
		case p == nil:
		case p.Idle(gk.now):
			pools.Sweep(1, gk.poolIdle)
		default:
			p.Succeed(gk.now, le.job.owner.node.ID(), a)
		}
	}
}
