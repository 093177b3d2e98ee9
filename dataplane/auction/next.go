package auction

import (
	"cmp"
	"math"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sharing"
)

// Next returns the turns to begin now. Call it after every change, and pass each turn's result to
// [Board.Finish].
func (b *Board) Next(now cell.Instant) []*Turn {
	r := round{Board: b, now: now}
	r.checkWorkers()
	if b.informed(now) {
		for _, p := range b.pools {
			if t := b.totals[p.id]; t != nil && len(t.bids) > 0 {
				r.divide(p, t)
			}
		}
	}

	for _, t := range r.begun {
		t.Elsewhere = b.Elsewhere(now, t.Cell)
		t.vacate()
		t.sent = true
	}
	for _, p := range b.pools {
		if t := b.totals[p.id]; t != nil {
			t.vacant = 0
		}
	}
	return r.begun
}

// round is one call of Next.
type round struct {
	*Board
	now   cell.Instant
	begun []*Turn
}

// divide gives a pool's free slots to the best bid, one at a time.
func (r *round) divide(p *pool, t *total) {
	workers, prefetching := r.available(p), true
	t.vacant = r.vacant(workers)
	awaiting := t.awaiting
	t.awaiting = 0

	// A job that waits on a worker would delay any long job that is due the worker's next slot.
	allShort := !slices.ContainsFunc(t.bids, func(x *bid) bool { return !x.Short })
	streams := func(x *bid) bool {
		return (x.Instant || allShort) && r.now >= x.forPrefetch.notBefore
	}

	var bids []*bid
	for _, x := range t.bids {
		jobs, slots, _ := r.startable(r.now, x)
		wants := jobs > 0 && (slots > 0 || streams(x))
		if wants && r.now >= x.forSlots.notBefore && x.source.responsive(r.now) && p.serves(x.source) {
			bids = append(bids, x)
		}
	}
	if len(bids) == 0 {
		return
	}
	t.weigh()
	t.advanceLeads(r.now)

	for len(bids) > 0 && len(workers) > 0 {
		class := t.firstClass()
		best := slices.MinFunc(bids, func(a, b *bid) int { return compareBids(a, b, class) })
		jobs, slots, rank := r.startable(r.now, best)
		if jobs <= 0 || slots <= 0 && !streams(best) {
			bids = without(bids, best)
			continue
		}

		prefetches := streams(best) || best.goesAhead(r.now)
		want := request{
			source: best.source, slot: slots > 0, prefetch: prefetches && prefetching,
			besideFloor: best.waitsBesideFloor() && rank == headroom.Bulk &&
				r.now >= best.besideFloor.notBefore,
			spread: r.spreadOf(r.now, best, rank),
		}
		w := r.choose(workers, want)
		if w == nil {
			// Workers that keep prefetching would never have a free slot for this bid.
			needsFreeSlot := !prefetches || !want.slot && best.Priority <= sharing.Ahead
			prefetching = prefetching && !needsFreeSlot
			bids = without(bids, best)
			continue
		}

		delay := want.spread.delay(r.intrusion(w, want.spread))
		if r.overtakes(p, best) {
			delay = max(delay, want.spread.step)
		}
		if delay > 0 && t.awaitsBetterWorker(r.now, awaiting, delay) {
			// A rival with shorter jobs would otherwise take every slot that this flood waits out.
			bids = slices.DeleteFunc(bids, func(x *bid) bool {
				_, _, rank := r.startable(r.now, x)
				return x.floods() && rank == headroom.Bulk
			})
			continue
		}

		portion := int64(1)
		free, room := w.capacity(r.now)
		if best.Instant && want.prefetch {
			portion = min(jobs, room) // instant jobs need large batches, and the next turn is near
			if want.slot && free > slots {
				portion = min(portion, slots)
			}
		}

		turn := r.turn(w, best.source)
		if !want.slot && free > 0 {
			free, turn.besideFloor = 0, true
		}
		turn.offer(best, portion, min(portion, max(0, free)), rank)
		if portion == room {
			workers = without(workers, w)
		}
	}
}

// waitsBesideFloor reports whether a bid's cell may prefetch its jobs beside free slots.
func (x *bid) waitsBesideFloor() bool { return x.Instant || x.Short && len(x.total.bids) == 1 }

// goesAhead reports whether a bid has short jobs that may wait on a worker beside any other bid.
func (x *bid) goesAhead(now cell.Instant) bool {
	return x.Short && x.Priority <= sharing.Ahead && now >= x.forPrefetch.notBefore
}

// available returns the workers of a pool that can take jobs.
func (r *round) available(p *pool) (workers []*worker) {
	for _, w := range p.workers {
		if _, room := w.capacity(r.now); room <= 0 || w.Leaving || !w.waiting(r.now) {
			continue
		}
		if r.hosts[w.Session].source == nil {
			workers = append(workers, w)
		}
	}
	return workers
}

// vacant returns the free slots of some workers.
func (r *round) vacant(workers []*worker) (slots int64) {
	for _, w := range workers {
		free, _ := w.capacity(r.now)
		slots += max(0, free)
	}
	return slots
}

// request describes the place that a cell's next job needs.
type request struct {
	source   *source
	slot     bool // the headroom has a slot for it
	prefetch bool // it may wait on a worker
	// besideFloor is set if the cell can keep it out of the worker's free slots.
	besideFloor bool
	spread      spread
}

// fits reports whether a worker with so many free slots can take the job. Unless the headroom has a
// slot for it, the job can only wait for one that its cell holds already.
func (q request) fits(w *worker, free int64) bool {
	held := w.Leases[q.source.ID]
	switch {
	case q.slot:
		return free > 0 || q.prefetch
	case q.besideFloor && w.Prefetch > 0 && held > 0:
		return q.prefetch
	default:
		return q.prefetch && free <= 0 && held >= w.Slots
	}
}

// choose returns the best worker for a cell's next job, or nil.
func (r *round) choose(workers []*worker, want request) (best *worker) {
	s := want.source
	rivals := r.hasRivals(s)
	var bestCost int
	var bestIntrusion, bestFree int64
	for _, w := range workers {
		free, _ := w.capacity(r.now)
		if t := w.turnWith(s); t != nil && t.sent || !want.fits(w, free) || w.mixesSpeeds(r.now, s) {
			continue
		}

		cost := 0
		if rivals {
			cost = mixingCost(w, s, free)
		}
		intrusion := int64(math.Ceil(r.intrusion(w, want.spread)))
		order := cmp.Or(
			cmp.Compare(intrusion, bestIntrusion), cmp.Compare(cost, bestCost), cmp.Compare(bestFree, free),
		)
		if best == nil || order < 0 {
			best, bestIntrusion, bestCost, bestFree = w, intrusion, cost, free
		}
	}
	return best
}
