package sched

import (
	"iter"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// FrontJobs yields the jobs at the front of a lane's queues for an operation, among which is
// usually the one that has waited longest. It includes paused jobs and those of the overflow queue.
// With each job comes a lower bound on the time when it became ready.
//
// From each queue it yields a small multiple of depth jobs: the heads of some key groups, and some
// jobs behind them. Under FIFO, tenants share a queue, so the jobs may be those of other tenants.
func (qy Query) FrontJobs(
	id cell.Lane, name cell.Operation, depth int,
) iter.Seq2[cell.JobID, cell.Instant] {
	return func(yield func(cell.JobID, cell.Instant) bool) {
		s, class := qy.s, id.Class.Index()
		t, op := s.tenantOf(id.Tenant), s.offers.operations[name]
		if t == nil || op == nil {
			return
		}

		lanes := [...]*lane{t.lanes[class], s.overflow.of(t, class), nil}
		if s.fifoTenant != nil {
			lanes[2] = s.fifoTenant.lanes[class]
		}

		for _, l := range lanes {
			if l == nil {
				continue
			}
			for q := l.queue(op); q != nil; q = q.sibling {
				if !q.front(depth, yield) {
					return
				}
			}
		}
	}
}

// front yields the first jobs of the queue's first key groups, and reports whether to continue.
func (q *queue) front(depth int, yield func(cell.JobID, cell.Instant) bool) bool {
	heads := q.heads(max(1, depth))
	for _, head := range heads {
		for _, j := range head.group.jobs.Some(1 + depth/len(heads)) {
			if !yield(j.ID, j.since()) {
				return false
			}
		}

		// When many workers stop, their jobs return to the front with a new wait, and fill the
		// sample. The first job in the slabs is behind them, and has the backlog's wait.
		if store := head.group.store; store != nil {
			slab := store.slabs[0]
			first := &slab.jobs[slab.head]
			if !yield(first.id, first.created.Add(time.Duration(first.delayed)*time.Second)) {
				return false
			}
		}
	}
	return true
}
