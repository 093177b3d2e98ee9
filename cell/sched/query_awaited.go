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

// Awaited reports whether a job of an operation lacks only a slot, and is at least of the given age.
// It leaves out the jobs of some tenants.
func (qy Query) Awaited(name cell.Operation, except []cell.TenantID, age time.Duration) bool {
	queues := qy.s.offers.known(name).queues
	return slices.ContainsFunc(queues[:min(len(queues), awaitedQueuesMax)], func(q *queue) bool {
		t := q.lane.owner
		runnable := q.top != nil && !t.blocked() && !q.lane.suspended()
		return runnable && qy.s.now.Sub(q.top.head().Created) >= age &&
			!slices.Contains(except, t.node.ID())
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
