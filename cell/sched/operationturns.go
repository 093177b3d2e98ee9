package sched

import (
	"cmp"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// A lane's operations take turns, so that a tenant's import does not delay its own invoices.
//
// Turns do not replace the lane's order (see [job.before]), because the two together would not be
// transitive. The first job in that order is chosen, and is then replaced by the first job that may
// pass it, for as long as there is one.

// newQueueLead is the number of turns that a new queue counts as having waited. It usually goes
// first, but a stream of new operation names cannot starve the others.
const newQueueLead = headsScanned

// operationTurns compares the operations of a lane on the workers of an offer set.
type operationTurns struct {
	s    *Scheduler
	lane *lane
	// serial is set if those workers have a single slot. Their users rely on the order of
	// submission, so only the prefixes, which stand for separate queues, take turns.
	serial   bool
	prefixes []cell.Operation
}

// turnsOf returns a lane's turns in the first live one of some offer sets, or false if its jobs
// start strictly in order.
func (s *Scheduler) turnsOf(l *lane, sets uint64) (operationTurns, bool) {
	sets &= s.offers.live
	oneAtATime := l.owner.caps != nil && l.owner.caps.runningMax == 1
	if sets == 0 || oneAtATime || l.overflow || !s.headroomEnabled() {
		return operationTurns{}, false
	}

	o := s.offers.sets[first(sets)]
	serial := o.pools[l.class.Index()].slots+o.pools[2].slots <= 1
	return operationTurns{s, l, serial, o.prefixes}, !serial || len(o.prefixes) > 0
}

// nextOf returns the lane's next job for an offer set with a rank up to admits, or nil.
func (s *Scheduler) nextOf(l *lane, set drr.SetID, admits headroom.Rank) *job {
	j := l.best(set, s.offers.sets[set].operations, admits)
	if j == nil || len(l.queues) == 1 {
		return j
	}

	turns, ok := s.turnsOf(l, 1<<set)
	for ok && turns.useOf(j) != (operationUse{}) {
		next := l.bestAmong(admits, func(q *queue) bool {
			return q.sets>>set&1 == 1 && turns.passes(q.top.head(), j)
		})
		if next == nil {
			break
		}
		j = next
	}
	return j
}

// nextClaim is like nextOf for a tenant's queues in a budget's waitlist.
func (s *Scheduler) nextClaim(m *member, fits func(*claim) bool) *claim {
	c := m.best(fits)
	if c == nil || len(m.claims) == 1 {
		return c
	}

	turns, ok := s.turnsOf(c.queue.lane, c.sets)
	for ok {
		next := m.best(func(other *claim) bool {
			return other.queue.lane == turns.lane && turns.passes(other.job(), c.job()) && fits(other)
		})
		if next == nil {
			break
		}
		c = next
	}
	return c
}

// noteTurn records that a waiting job is about to start.
func (s *Scheduler) noteTurn(j *job, set drr.SetID) {
	l := j.group.queue.lane
	turns, ok := s.turnsOf(l, 1<<set)
	if !ok {
		return
	}

	l.turns++
	l.queue(j.group.queue.operation).turn = l.turns
	if turns.serial {
		if l.prefixTurns == nil {
			l.prefixTurns = map[cell.Operation]int64{}
		}
		l.prefixTurns[turns.nameOf(j)] = l.turns
	}
}

// nameOf returns the name under which a job takes its turn.
func (t operationTurns) nameOf(j *job) cell.Operation {
	if !t.serial {
		return j.operation.name
	}
	for i, prefix := range t.prefixes {
		if cell.Offers(t.prefixes[i:i+1], j.operation.name) {
			return prefix
		}
	}
	return ""
}

// operationUse is how much an operation has been served.
type operationUse struct {
	deferred int // 1 if short jobs go before it
	slots    int64
	turn     int64 // its last one
}

func (t operationTurns) useOf(j *job) operationUse {
	if t.serial {
		return operationUse{turn: t.lane.prefixTurns[t.nameOf(j)]}
	}

	// A search of a wide lane's index stays short only if few operations fail to pass.
	use := operationUse{slots: j.owner.countOf(j.operation.name).leases}
	if len(t.lane.queues) > headsScanned {
		return use
	}
	use.turn = t.lane.queue(j.group.queue.operation).turn

	// Short jobs go first while they hold under half of the tenant's slots. Beside more operations
	// than slots, they would otherwise start one job for each long one.
	h := j.owner.holder
	shortFirst := h != nil && 2*h.short < j.owner.slotsHeld()
	if shortFirst && j.operation.tried && !t.s.expectShort(j.owner, j.operation) {
		use.deferred = 1
	}
	return use
}

// passes reports whether j goes before an earlier job. It does if its operation holds fewer slots,
// or as many and has waited longer for a turn.
func (t operationTurns) passes(j, earlier *job) bool {
	own, other := t.useOf(j), t.useOf(earlier)
	return t.mayPass(j, earlier) && cmp.Or(
		cmp.Compare(own.deferred, other.deferred), cmp.Compare(own.slots, other.slots),
		cmp.Compare(own.turn, other.turn),
	) < 0
}

// mayPass reports whether turns can ever put j before an earlier job. They overrule neither a
// priority nor a deadline.
func (t operationTurns) mayPass(j, earlier *job) bool {
	laterDeadline := j.head() == earlier.head() && j.due() > earlier.due()
	return j.Priority >= earlier.Priority && !laterDeadline && t.nameOf(j) != t.nameOf(earlier)
}

// alternates reports whether a job takes turns with a queue's jobs, and does not wait for them.
func (s *Scheduler) alternates(j *job, op *operation, q *queue) bool {
	if op == nil || q.top == nil {
		return false
	}
	turns, ok := s.turnsOf(q.lane, op.sets&q.sets)
	return ok && turns.mayPass(j, q.top.head())
}
