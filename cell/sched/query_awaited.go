package sched

import (
	"math/bits"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// awaitedQueuesMax limits the queues that Awaited examines. It ignores further ones.
const awaitedQueuesMax = 256

// Waiter describes a tenant's queue of jobs that lack only a slot.
type Waiter struct {
	Tenant cell.TenantID
	Age    time.Duration // of its next job
	Left   time.Duration // until its soonest deadline; centuries if there is none
}

// Awaited reports whether an operation has a matching waiter.
func (qy Query) Awaited(name cell.Operation, matches func(Waiter) bool) bool {
	queues := qy.s.offers.known(name).queues
	return slices.ContainsFunc(queues[:min(len(queues), awaitedQueuesMax)], func(q *queue) bool {
		runnable := q.top != nil && !q.lane.owner.blocked() && !q.lane.suspended()
		return runnable && matches(Waiter{
			Tenant: q.lane.owner.node.ID(),
			Age:    qy.s.now.Sub(q.top.head().Created), Left: q.soonest().Sub(qy.s.now),
		})
	})
}

// AwaitedFor reports whether an operation has a waiter of at least the given age.
func (qy Query) AwaitedFor(name cell.Operation, age time.Duration) bool {
	return qy.Awaited(name, func(w Waiter) bool { return w.Age >= age })
}

// ExpiringOperations returns the sorted operations that have a waiter near its deadline, and one of
// at least the given age.
func (qy Query) ExpiringOperations(age, within time.Duration) (names []cell.Operation) {
	expiring := func(w Waiter) bool { return w.Left <= within }
	for name, op := range qy.s.offers.operations { // order-free: sorted below
		if op.sets != 0 && qy.Awaited(name, expiring) && qy.AwaitedFor(name, age) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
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
