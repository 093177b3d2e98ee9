package sched

import (
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// heldRanks is the number of ranks for which slots are held.
const heldRanks = int(headroom.Bulk)

// classifyQueue returns the rank of a queue's jobs. It follows from the size of their tenant. A
// run time only decides whether a small tenant may use the slot for short jobs.
func (s *Scheduler) classifyQueue(q *queue) headroom.Rank {
	l := q.lane
	switch {
	case l.overflow || !s.headroomEnabled():
		return headroom.Short // the rank is unused in this case
	case l.belowReservation:
		return headroom.Short // other quiet jobs may not take reserved slots
	case !l.owner.large && s.instant(l.owner, q.operation):
		return headroom.Short // a few milliseconds' worth of them would otherwise pass for a burst
	case s.passes(q):
		return headroom.Burst
	case l.rank > headroom.Quiet || l.owner.large:
		return max(headroom.Quiet, l.rank)
	case s.expectShort(l.owner, q.operation):
		return headroom.Short
	case !q.operation.tried:
		return headroom.Short // otherwise a short operation could never show that it is short
	}
	return headroom.Quiet
}

// reclassifyAll has later calls reclassify every queue of an operation.
func (s *Scheduler) reclassifyAll(op *operation) {
	if op.unclassified == 0 && len(op.queues) > 0 {
		s.headroom.classifying.push(op)
	}
	op.unclassified = len(op.queues)
}

// catchUp continues work that earlier calls deferred. It iterates backwards, because a removed
// element is replaced by the last one, which has already been visited.
func (s *Scheduler) catchUp() {
	s.refileSome()
	k, n := &s.headroom, &s.work.classified
	for k.classifying.len() > 0 && *n > 0 {
		op := k.classifying.items[k.classifying.from]
		for op.unclassified = min(op.unclassified, len(op.queues)); op.unclassified > 0 && *n > 0; *n-- {
			op.unclassified--
			q := op.queues[op.unclassified]
			s.classifyTenant(q.lane.owner)
			s.setRank(q, s.classifyQueue(q))
		}
		if op.unclassified == 0 {
			k.classifying.pop()
		}
	}
	s.fillRotations()
}

// reclassify recomputes the rank of a tenant's queues of an operation, which may be nil.
func (s *Scheduler) reclassify(t *tenant, op *operation) {
	for _, l := range t.lanes {
		if l == nil || op == nil {
			continue
		}
		for q := l.queue(op); q != nil; q = q.sibling {
			s.setRank(q, s.classifyQueue(q))
		}
	}
}

// setRank sets a queue's rank and updates its lane's rank rotations.
func (s *Scheduler) setRank(q *queue, l headroom.Rank) {
	if q.rank == l {
		return
	}
	q.rank = l
	q.reindex()
	for sets := q.lane.active & q.sets; sets != 0; sets &= sets - 1 {
		s.refresh(q.lane, first(sets))
	}
}
