package auction

import (
	"slices"
	"time"
)

// A check is a turn that offers no slot. It shows a cell the worker's list of leases, so that the
// cell can repeat or release a grant that did not arrive, or start a job that must run alone.

// checkEvery is the least time between the checks that cells request for one worker.
const checkEvery = 500 * time.Millisecond

// checkWorkers begins the checks that are due.
func (r *round) checkWorkers() {
	r.doubters = slices.DeleteFunc(r.doubters, func(w *worker) bool {
		w.doubted = slices.DeleteFunc(w.doubted, func(s *source) bool {
			return s.downSince != 0 || r.check(w, s)
		})
		return len(w.doubted) == 0 || !w.open
	})

	for _, s := range r.troubled {
		for _, summons := range s.status.Summons {
			w := r.workers[summons.Session]
			if w != nil && r.now.Sub(w.checked) >= checkEvery && r.honors(s, summons) && r.check(w, s) {
				w.checked = r.now
			}
		}
	}
}

// check begins a check, and reports whether that was possible.
func (r *round) check(w *worker, s *source) bool {
	ready := w.waiting(r.now) || w.open && w.Leaving
	if !ready || w.turnWith(s) != nil || !s.responsive(r.now) {
		return false
	}

	exclusive := len(w.turns) == 0 && r.mayHaveAlone(s, w)
	r.turn(w, s).Exclusive = exclusive
	return true
}

// noteDoubts has the next round check a worker whose grants may not have arrived.
func (b *Board) noteDoubts(w *worker) {
	if len(w.doubted) > 0 && !slices.Contains(b.doubters, w) {
		b.doubters = append(b.doubters, w)
	}
}

// announceDeparture passes a worker's last poll to the cells whose jobs it still runs. They would
// otherwise suspect those jobs if it is killed before they finish.
func (b *Board) announceDeparture(w *worker, last *Poll) {
	for _, s := range b.sources {
		if last.Leases[s.ID] > 0 {
			w.doubt(s)
		}
	}
}
