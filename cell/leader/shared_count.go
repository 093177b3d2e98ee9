package leader

import (
	"github.com/fairlead/fairlead/cell"
)

// Every cell has a session with all slots of a shared worker, but must not report them all. A
// diagnosis needs the slots that the cell could use now. A sum over the cells needs each slot once.

// CountSlots returns how many slots of the live workers are idle or run the cell's jobs. It visits
// every session.
func (l *Leader) CountSlots(now cell.Instant) int64 {
	return max(0, l.liveSlots(now)-l.sched.Sharing().Away())
}

// OwnSlots is like CountSlots, but has only the cell's part of the idle slots of shared workers.
func (l *Leader) OwnSlots(now cell.Instant) int64 {
	return max(0, l.liveSlots(now)-l.SlotsElsewhere())
}

// SlotsElsewhere returns how many of the sessions' slots other cells count as their own.
func (l *Leader) SlotsElsewhere() int64 { return l.sched.Sharing().CountedElsewhere() }

// awayIn returns the slots of some offer sets that run other cells' jobs.
func (l *Leader) awayIn(sets uint64) int64 { return l.sched.Sharing().AwayIn(sets) }

// lastSeen returns when the cell last heard of a worker. Gateways speak for the workers in their rosters.
func (l *Leader) lastSeen(s *session) cell.Instant {
	if s.listed > 0 && len(s.leases) == 0 {
		return max(s.seen, l.shared.called)
	}
	return s.seen
}
