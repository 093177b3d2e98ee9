package auction

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sharing"
)

// Turn is one call to a cell on behalf of a worker's open poll.
type Turn struct {
	sharing.Turn
	Result
	Cell    cell.ID
	Session string
	Slots   int64            // the worker's, as the roster has them
	Group   cell.WorkerGroup // the worker's, in this cell
	// Narrowed replaces the poll's operations if the worker is slowed, and is nil otherwise.
	Narrowed []cell.Operation

	worker *worker
	source *source
	total  *total  // nil without jobs
	flight *flight // likewise
	wins   []win
	// taking is the free slots that the jobs get, and small is the small tenants' part.
	taking headroom.Use
	small  int64
	// urgent is set if the jobs may take slots of the headroom.
	urgent bool
	// besideFloor is set if they are prefetched although the worker has free slots.
	besideFloor bool

	began, finished cell.Instant
	sent, discarded bool

	sourceAt, timelyAt int32 // in source.turns and flights.timely
}

// win counts the jobs that one bid has in a turn.
type win struct {
	bid  *bid
	jobs int64
}

// Result is a cell's response to a turn.
type Result struct {
	Status  *sharing.Status // nil if the call failed
	Granted int64
	Bytes   int
	// Leases is for the caller's use. The board does not touch it.
	Leases any
}

// turn returns this round's turn of a worker with a cell, and begins one if necessary.
func (r *round) turn(w *worker, s *source) *Turn {
	if t := w.turnWith(s); t != nil {
		return t
	}

	t := &Turn{
		Pool: w.pool.id, Away: w.occupied - w.Leases[s.ID],
		Cell: s.ID, Session: w.Session, Slots: max(1, w.listed), Group: w.pool.groupIn(s),
		worker: w, source: s, began: r.now,
	}
	if len(r.slowdowns[w.Session]) > 0 {
		t.Narrowed = w.pool.Operations
	}
	if w.Leaving {
		t.Slots = w.Slots // it has left the roster, but its jobs keep their slots
	}

	w.turns = append(w.turns, t)
	s.turns.Push(t)
	r.begun = append(r.begun, t)
	return t
}

// offer adds jobs of a bid to the turn, and slots for some of them.
func (t *Turn) offer(b *bid, jobs, slots int64, rank headroom.Rank) {
	if t.total == nil {
		t.total = b.total
		t.total.flights.add(t)
		for _, own := range t.source.bids {
			if own.total == t.total {
				t.Parts = append(t.Parts, own.parts...)
			}
		}
	}

	at := slices.IndexFunc(t.wins, func(w win) bool { return w.bid == b })
	if at < 0 {
		at = len(t.wins)
		t.wins = append(t.wins, win{bid: b})
	}
	t.wins[at].jobs += jobs
	t.Jobs += jobs
	t.Won[b.Class.Index()] += jobs
	b.offered += jobs

	t.Free += slots
	t.flight.free += slots
	t.total.vacant -= slots
	if b.Priority <= sharing.Ahead {
		t.small += slots
	}

	taking := headroom.Use{Busy: slots}
	if rank == headroom.Bulk {
		taking.Large = slots
	}
	t.taking = t.taking.Plus(taking)
	t.flight.timely = t.flight.timely.Plus(taking)
	t.urgent = t.urgent || rank < headroom.Bulk
}

// markSent closes the turn to further jobs.
func (t *Turn) markSent() {
	t.sent = true
	if t.total != nil {
		t.total.flights.inflow += t.small
	}
}

// vacate removes the slots that are on offer to the turn's cell from the other cells' use. Cells
// report the end of short jobs late, but the workers have said that these slots are free. The cell
// would otherwise find the fleet full and refuse them.
func (t *Turn) vacate() {
	if t.total == nil || t.Elsewhere == nil {
		return
	}

	all, offered := t.total, t.flight.free
	excess := min(0, all.Leases[0]+all.Leases[1]-all.Slots) + offered

	busyMax := all.Slots - all.vacant - offered
	for _, own := range t.source.status.Uses {
		if own.Pool == t.Pool {
			busyMax -= own.Busy
		}
	}

	for i := range t.Elsewhere.Uses {
		use := &t.Elsewhere.Uses[i]
		if use.Pool != t.Pool {
			continue
		}

		use.Busy = min(use.Busy, max(use.Long, busyMax))
		use.Large = min(use.Large, use.Busy)

		// The class of the finished jobs is not known, and the larger one is more likely.
		leases := &use.Leases[slices.Index(use.Leases[:], slices.Max(use.Leases[:]))]
		*leases = max(0, *leases-max(0, excess))
	}
}

func (t *Turn) late(now cell.Instant) bool { return now.Sub(t.began) >= Patience }

// reserves reports whether the turn keeps its slots from other cells. A slow cell may not tie up the
// headroom. It does keep the slots of its backlogs, which would otherwise always go to faster cells.
func (t *Turn) reserves(now cell.Instant) bool {
	return !t.late(now) || (t.Jobs > 0 && !t.urgent && t.source.downSince == 0)
}

// Finish records the result of a turn.
func (b *Board) Finish(now cell.Instant, t *Turn, result Result) {
	w, s := t.worker, t.source
	t.Result, t.finished = result, now
	if result.Granted > 0 || t.late(now) { // a turn without grants need not wait for the cell's disk
		s.took = now.Sub(t.began)
	}
	w.turns = without(w.turns, t)
	b.touch(w)
	s.turns.Remove(t)
	if t.total != nil {
		t.total.flights.remove(t)
	}
	for _, won := range t.wins {
		won.bid.offered -= won.jobs
		won.bid.refusalsOf(t).note(now, result.Granted)
	}

	if result.Status != nil {
		b.Observe(now, s.ID, result.Status)
	}
	switch {
	case result.Granted == 0 && result.Status == nil && t.Jobs > 0:
		w.doubt(s) // a response with grants may have been lost
	case result.Granted == 0:
	case t.discarded:
		w.doubt(s)
		b.undelivered = append(b.undelivered, t)
	default:
		w.inbox = append(w.inbox, t)
	}
	b.noteDoubts(w)
}
