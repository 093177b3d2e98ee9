package sched

import (
	"iter"
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// awaitedQueuesMax limits the queues that Waiters examines. It ignores further ones.
const awaitedQueuesMax = 256

// Waiter describes a tenant's queue of jobs that lack only a slot. Under FIFO, all tenants share
// one queue, whose Tenant is none of them.
type Waiter struct {
	Tenant cell.TenantID
	Job    cell.JobID    // the next one
	Age    time.Duration // of that job
	Left   time.Duration // until its soonest deadline; centuries if there is none

	queue *queue
}

// Waiters yields an operation's waiters.
func (qy Query) Waiters(name cell.Operation) iter.Seq[Waiter] {
	return func(yield func(Waiter) bool) {
		now, queues := qy.s.now, qy.s.offers.known(name).queues
		for _, q := range queues[:min(len(queues), awaitedQueuesMax)] {
			if q.top == nil || q.lane.owner.blocked() || q.lane.suspended() {
				continue
			}
			j := q.top.head()
			age, left := now.Sub(j.Created), q.soonest().Sub(now)
			if !yield(Waiter{q.lane.owner.node.ID(), j.ID, age, left, q}) {
				return
			}
		}
	}
}

// Awaited returns the greatest age of an operation's waiters, and the least time that one has left.
func (qy Query) Awaited(name cell.Operation) (age, left time.Duration) {
	left = math.MaxInt64
	for w := range qy.Waiters(name) {
		age, left = max(age, w.Age), min(left, w.Left)
	}
	return age, left
}

// ExpiringOperations returns the sorted operations that have a waiter near its deadline, and one of
// at least the given age.
func (qy Query) ExpiringOperations(age, within time.Duration) (names []cell.Operation) {
	for name, op := range qy.s.offers.operations { // order-free: sorted below
		if oldest, left := qy.Awaited(name); op.sets != 0 && oldest >= age && left <= within {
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
