package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sharing"
)

// A shared worker serves all cells, so its polls wait at a gateway. The gateway watches the cell's
// bids, and passes a poll on as a turn when the cell may have some of the worker's slots. Reports
// arrive as from any worker. See package sharing.

// turnLasts is how long after a turn the cell may refill the worker's slots even beyond its share.
// Instant jobs could not afford a gateway's decision each.
const turnLasts = 100 * time.Millisecond

// Watch is a gateway's request for the cell's next status.
type Watch struct {
	Gateway string
	// RosterVersion identifies the gateway's workers, which Roster lists if HasRoster is set. Once
	// the call is done, it is the version that the cell has, or 0.
	RosterVersion uint64
	HasRoster     bool
	Roster        sharing.Roster
	Elsewhere     *sharing.Elsewhere // nil to keep the last
	// Leader and Version identify the status that the gateway has.
	Leader, Version uint64

	Status *sharing.Status

	until cell.Instant
}

// Turn is the part of a shared worker's poll that its gateway adds.
type Turn struct {
	sharing.Turn

	Status *sharing.Status // after the grants; nil if the leader had no time for one
}

// sharedWorkers is the leader's state for shared workers.
type sharedWorkers struct {
	core     *core
	sessions *sessionTable

	rosters
	publisher

	turns []*Turn // of the entry that is being sealed

	slowed          []sharing.Slowdown // see [outliers]
	slowedElsewhere []string           // see [sharing.Elsewhere]
}

// sharedSession is a session's part in that.
type sharedSession struct {
	pool   sharing.PoolID // 0 unless the worker is shared
	listed int64          // its slots by the gateways' rosters; 0 once it has left
	size   int64          // its slots in its last turn, which was at turnAt
	turnAt cell.Instant
	wonAt  [2]cell.Instant // when each class last won a turn
	leftAt cell.Instant    // see farewellLasts; 0 while it asks for jobs

	extra, extraLarge int64 // see [sched.Sharing.AddExtra]
}

func (s *session) shared() bool { return s.pool != 0 }

// pool returns the pool of a poll's worker, or 0 if the worker is not shared.
func (p *Poll) pool() sharing.PoolID {
	if p.Turn == nil {
		return 0
	}
	return p.Turn.Pool
}

// openTurn applies a turn to a session that its poll has just updated.
func (sw *sharedWorkers) openTurn(s *session, p *Poll) {
	s.listed, s.leftAt = p.Slots, 0
	if p.Leaving {
		s.listed, s.leftAt = 0, sw.core.draft.now
	}
	sw.sessions.fit(s)

	if p.Want > 0 {
		s.size, s.turnAt = p.Slots, sw.core.draft.now
		sw.core.sched.Sharing().DivideWeights(p.Turn.Parts)
	}
	for i, won := range p.Turn.Won {
		if won > 0 {
			s.wonAt[i] = sw.core.draft.now
		}
	}
	if e := p.Turn.Elsewhere; e != nil {
		sw.core.sched.Sharing().Observe(e)
	}
	sw.turns = append(sw.turns, p.Turn)
}

// roomFor reports whether a call's next job would get a slot at once, and whether the worker can
// take it at all. Other cells may hold any of a shared worker's slots.
func (sw *sharedWorkers) roomFor(c *Call) (slot, room bool) {
	s := c.session
	slot, room = s.freeLeases(false) > 0, s.freeLeases(true) > 0
	switch {
	case !s.shared():
		return slot, room
	case c.Poll != nil:
		return slot && int64(c.granted) < c.Poll.Turn.Free, room
	case sw.core.sched.Sharing().Contested():
		return slot && sw.withinShare(c), room
	default:
		return slot, room
	}
}

// idleSlots estimates a worker's free slots. Other cells' jobs are known only for its whole pool.
func (sw *sharedWorkers) idleSlots(s *session) int64 {
	away := sw.core.sched.Sharing().AwayIn(1<<s.offer) / max(1, sw.sizes[s.pool])
	return max(0, s.freeLeases(false)-away)
}

// barred returns the classes that have used up their parts of a call. A cell without rivals chooses
// the class itself, because its choice can delay no other cell.
func (sw *sharedWorkers) barred(c *Call) (classes [2]bool) {
	if !c.session.shared() || !sw.core.sched.Sharing().Contested() {
		return classes
	}

	for i := range classes {
		classes[i] = c.byClass[i] >= sw.classJobsMax(c, i)
	}
	return classes
}

// classJobsMax returns how many jobs of class i a shared worker's call may get: those won in a
// turn, or those that a report replaces. When the class's turn is over, the cell gives up its slots
// gradually, so that the worker keeps busy if the next turn goes to this cell again.
func (sw *sharedWorkers) classJobsMax(c *Call, i int) int64 {
	switch {
	case c.Poll != nil:
		return c.Poll.Turn.Won[i]
	case sw.core.draft.now.Sub(c.session.wonAt[i]) < turnLasts, sw.withinShare(c):
		return c.freed[i]
	default:
		return c.freed[i] / 2
	}
}

// withinShare reports whether the cell would win the slots again that a report has freed.
func (sw *sharedWorkers) withinShare(c *Call) bool {
	for i, freed := range c.freed {
		if freed > c.byClass[i] && !sw.core.sched.Sharing().MayRefill(c.session.offer, i) {
			return false
		}
	}
	return true
}
