package sched

import "github.com/fairlead/fairlead/cell/sched/headroom"

// A large tenant's short jobs pass its backlog of long ones, and count as a burst. Its
// notifications would otherwise wait for all of its exports.

// passingPart is the reciprocal of the part of its tenant's slots that passing jobs may take. A
// backlog of short jobs would otherwise stop the long ones.
const passingPart = 4

// letsPass reports whether a further short job may pass a large lane. Only the first of them may
// take a slot of the floor.
func (s *Scheduler) letsPass(l *lane) bool {
	h := l.owner.holder
	return l.large && len(l.queues) > 1 && h != nil && passingPart*h.short < l.held() &&
		(h.passed == 0 || s.aboveFloor(l.active) > 0)
}

// passes reports whether a queue's jobs pass its lane. Those of an operation that is running long do
// not, whatever its earlier jobs did.
func (s *Scheduler) passes(q *queue) bool {
	l := q.lane
	return l.letsPass && l.rank == headroom.Bulk && l.owner.countOf(q.operation.name).long == 0 &&
		s.expectShort(l.owner, q.operation)
}

// reviewPassing must be called when a lease has begun or ceased to count as long.
func (s *Scheduler) reviewPassing(le *lease) {
	if t := le.job.owner; t.large {
		s.reclassify(t, s.offers.present(le.job.operation))
	}
}
