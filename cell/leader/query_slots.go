package leader

import "github.com/fairlead/fairlead/cell"

// Every cell has a session with all slots of a shared worker, but must not report them all. A
// diagnosis needs the slots that the cell could use now. A sum over the cells needs each slot once.

// CountSlots returns how many slots of the live workers are idle or run the cell's jobs. It visits
// every session.
func (q *Query) CountSlots(now cell.Instant) int64 {
	return max(0, q.liveSlots(now)-q.core.sched.Sharing().Away())
}

// OwnSlots is like CountSlots, but has only the cell's part of the idle slots of shared workers.
func (q *Query) OwnSlots(now cell.Instant) int64 {
	return max(0, q.liveSlots(now)-q.SlotsElsewhere())
}

// SlotsElsewhere returns how many of the sessions' slots other cells count as their own.
func (q *Query) SlotsElsewhere() int64 { return q.core.sched.Sharing().CountedElsewhere() }

// awayIn returns the slots of some offer sets that run other cells' jobs.
func (q *Query) awayIn(sets uint64) int64 { return q.core.sched.Sharing().AwayIn(sets) }

// KnownSlots is like OwnSlots, but includes the workers that seem to have ended.
func (q *Query) KnownSlots() int64 { return q.sessions.slots - q.SlotsElsewhere() }

// liveSlots returns how many slots the cell's live workers have.
func (q *Query) liveSlots(now cell.Instant) int64 {
	n := q.sessions.slots
	for _, s := range q.sessions.byID { // order-free: a sum
		if !s.private() && s.gone(now) {
			n -= s.slots
		}
	}
	return n
}
