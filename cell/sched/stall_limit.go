package sched

import (
	"math"

	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sched/stall"
)

// This file keeps stalled operations within their bulkhead.
//
// The queues of a limited operation have a rank of their own, above all others. A worker pool whose
// bulkhead is full receives only the lower ranks. The jobs therefore keep their place in the
// rotation, and no queue is touched when a slot becomes free or is taken.

// rankLimited is the rank of a limited operation's jobs. No job has a higher one.
const rankLimited = headroom.Bulk + 1

// reachesBulkhead reports whether a picked job must wait, because its operation is stalled and the
// worker's pool has no further slot for those. The operation is limited from then on.
func (s *Scheduler) reachesBulkhead(j *job, ask Ask) bool {
	q, c := j.group.queue, s.workerPoolOf(ask.Offer, ask.Classes)
	op := q.operation
	if c == nil || !s.headroomEnabled() {
		return false
	}

	if w := s.workersFor(j.owner, j.class.Index(), op); w != (workers{}) {
		s.reviewStall(op, s.demand(w))
	}
	if !s.limitIfFull(op, c) {
		return false
	}

	s.countStalled(q)
	s.setRank(q, s.classifyQueue(q))
	return q.rank == rankLimited
}

// limitIfFull limits a stalled operation that has waiting jobs if a pool's bulkhead is full, and
// reports whether that is so.
func (s *Scheduler) limitIfFull(op *operation, c *workerPool) bool {
	if op.stall.state == stall.Healthy || op.stall.queued == 0 || c == nil {
		return false
	}

	s.review()
	if !c.bulkheadFull {
		return false
	}
	op.stall.Limit()
	s.applyStall(op)
	return true
}

// firstSought limits the queues that one search for an operation's first job visits.
const firstSought = 16

// chooseFirst lets a limited operation without a running job start one. Otherwise another
// operation's hang would stop it, and it could never show that it has recovered. If the evidence
// is another cell's, that cell runs the job.
func (s *Scheduler) chooseFirst(op *operation) {
	x := &op.stall
	wanted := x.limited && len(x.leases) == 0 && x.Reported() != stall.Healthy
	old := x.first
	if !wanted && old == nil || wanted && old != nil && old.offers() {
		return
	}

	x.first = nil
	for i := 0; wanted && x.first == nil && i < min(len(op.queues), firstSought); i++ {
		x.firstAt = (x.firstAt + 1) % len(op.queues)
		if q := op.queues[x.firstAt]; q.offers() && !q.lane.overflow && !q.lane.owner.blocked() {
			x.first = q
		}
	}

	for _, q := range [...]*queue{old, x.first} {
		if q != nil {
			s.setRank(q, s.classifyQueue(q))
		}
	}
}

// isLimited reports whether a queue's jobs wait for the bulkhead. A reservation goes before it.
func (q *queue) isLimited() bool {
	x := &q.operation.stall
	return (x.limited && x.first != q || q.followsLimited) && !q.lane.access.Reserved
}

// countStalled updates a queue's parts of the counts after its jobs have changed.
func (s *Scheduler) countStalled(q *queue) {
	// Jobs with a deadline make no flood, because a limit could make them expire.
	var part int64
	if q.top != nil && q.size > 0 && !q.lane.overflow && q.top.head().due() == math.MaxInt64 {
		part = stall.FloodPart(int64(q.size), s.bulkheads.slots)
	}
	q.operation.stall.waiting += part - q.floodPart
	q.floodPart = part

	var queued, limited int
	if !q.paused {
		queued = q.size
	}
	q.operation.stall.queued += queued - q.queued
	q.queued = queued

	if q.operation.stall.limited {
		limited = queued
	}
	q.lane.limited += limited - q.limited
	s.stalls.waiting += limited - q.limited
	q.limited = limited
}

// forgetStalled must be called when a queue has left its operation's list.
func (s *Scheduler) forgetStalled(q *queue) {
	op := q.operation
	if op.stall.first == q {
		op.stall.first = nil
	}
	s.applyStall(op)
}

// reviewBulkhead decides whether a demand's workers have another slot for stalled operations.
func (s *Scheduler) reviewBulkhead(d *demand) {
	var slots, held int64
	worst := stall.Healthy
	if len(s.stalls.operations) > 0 {
		worst = stall.Floods
	}
	s.eachWorkerPool(d.who, func(_ drr.SetID, c *workerPool) {
		slots += c.slots - c.absent
		held += c.occupied.stalled + c.away.Stalled
		if c.occupied.hung > 0 || c.away.Stalled > 0 && s.hangsElsewhere() {
			worst = stall.Hangs
		}
	})

	var load float64
	for _, other := range s.headroom.demands {
		if worst != stall.Healthy && d.who.includes(other.who) {
			load += other.healthyMean + other.fleet.Healthy
		}
	}
	if held < d.bulkhead.SlotsMax(s.headroomSettings(), worst, slots, load) {
		return
	}

	s.headroom.falls = sooner(s.headroom.falls, s.nextFloorReview())
	s.eachWorkerPool(d.who, func(_ drr.SetID, c *workerPool) { c.bulkheadFull = true })
}

// receives returns the highest rank that a pool's workers currently receive, up to rankLimited.
func (s *Scheduler) receives(c *workerPool) headroom.Rank {
	if c.admits() < headroom.Bulk || c.bulkheadFull && s.stalls.limited > 0 {
		return c.admits()
	}
	return rankLimited
}

// openUnlimited opens the rotations that leave out the limited operations, if there are any.
func (s *Scheduler) openUnlimited() {
	for sets := s.offers.live; sets != 0 && s.stalls.limited > 0; sets &= sets - 1 {
		s.openRank(first(sets), headroom.Bulk)
	}
}
