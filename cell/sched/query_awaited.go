package sched

import (
	"math/bits"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// awaitedQueuesMax limits the queues that anyRunnable examines. It ignores further ones.
const awaitedQueuesMax = 256

// Awaited reports whether a job of an operation lacks only a slot, and is at least of the given age.
// It leaves out the jobs of some tenants.
func (qy Query) Awaited(name cell.Operation, except []cell.TenantID, age time.Duration) bool {
	return qy.anyRunnable(name, func(q *queue) bool {
		oldEnough := qy.s.now.Sub(q.top.head().Created) >= age
		return oldEnough && !slices.Contains(except, q.lane.owner.node.ID())
	})
}

// Expiring reports whether jobs of an operation lack only a slot, and the deadline of one is near.
// It leaves out the jobs of some tenants.
func (qy Query) Expiring(name cell.Operation, except []cell.TenantID, within time.Duration) bool {
	return qy.anyRunnable(name, func(q *queue) bool {
		return q.soonest() <= qy.s.now.Add(within) && !slices.Contains(except, q.lane.owner.node.ID())
	})
}

// ExpiringOperations returns the sorted operations for which [Query.Expiring] holds, and that have
// a waiting job of at least the given age.
func (qy Query) ExpiringOperations(age, within time.Duration) (names []cell.Operation) {
	for name, op := range qy.s.offers.operations { // order-free: sorted below
		if op.sets != 0 && qy.Expiring(name, nil, within) && qy.Awaited(name, nil, age) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// anyRunnable reports whether a queue of an operation lacks only a slot, and matches.
func (qy Query) anyRunnable(name cell.Operation, matches func(*queue) bool) bool {
	queues := qy.s.offers.known(name).queues
	return slices.ContainsFunc(queues[:min(len(queues), awaitedQueuesMax)], func(q *queue) bool {
		return q.top != nil && !q.lane.owner.blocked() && !q.lane.suspended() && matches(q)
	})
}

// OfBacklog reports whether a job was leased while its tenant was not quiet, and is not one of the
// everyday jobs that pass the tenant's backlog.
func (qy Query) OfBacklog(id cell.JobID) bool {
	le := qy.s.store.leaseOf(id)
	if le == nil || le.passed {
		return false
	}
	l := le.job.owner.lanes[le.class()]
	return l != nil && l.ready > 0 && (le.laneRank > headroom.Quiet || !le.measured)
}

// LiveOffers returns the number of offer sets that have workers.
func (qy Query) LiveOffers() int { return bits.OnesCount64(qy.s.offers.live) }
