package auction

import (
	"math"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// A job that kills its worker interrupts the other cells' jobs there. Each worker therefore serves
// few cells, and a cell that keeps killing workers gets new ones slowly: one in exposedShare per
// exposedWindow, and at least one.
const (
	exposedShare  = 4
	exposedWindow = time.Minute
)

// exposure records that a crashing cell has been given a worker.
type exposure struct {
	session string
	at      cell.Instant
}

// mayUse reports whether a cell may lease jobs for a worker.
func (s *source) mayUse(now cell.Instant, w *worker) bool {
	if !s.status.Crashing || s.uses(w) {
		return true
	}

	recent, live := 0, 0
	for _, e := range s.exposed {
		if now.Sub(e.at) < exposedWindow {
			recent++
		}
	}
	for _, peer := range w.pool.workers {
		if peer.open {
			live++
		}
	}
	return recent < max(1, live/exposedShare)
}

func (s *source) uses(w *worker) bool {
	return w.Leases[s.ID] > 0 ||
		slices.ContainsFunc(s.exposed, func(e exposure) bool { return e.session == w.Session })
}

func (s *source) expose(now cell.Instant, w *worker) {
	s.exposed = slices.DeleteFunc(s.exposed, func(e exposure) bool {
		return now.Sub(e.at) >= exposedWindow
	})
	if s.status.Crashing && !s.uses(w) {
		s.exposed = append(s.exposed, exposure{w.Session, now})
	}
}

// mixingCost ranks a worker for a cell's job, lowest first. A cell fills its workers halfway, then
// takes empty ones, then fills its own, and only then joins other cells.
func (r *round) mixingCost(w *worker, s *source, free int64) int {
	cells := len(w.Leases) + len(w.turns)
	serves := w.Leases[s.ID] > 0 || w.turnWith(s) != nil
	switch {
	case free <= 0:
		return math.MaxInt
	case r.endangered(w, s):
		return math.MaxInt - 1
	case serves && 2*free > w.Slots:
		return 0
	case cells == 0:
		return 1
	case serves:
		return 2
	default:
		return 2 + cells
	}
}

// endangered reports whether a crashing cell other than s uses a worker.
func (r *round) endangered(w *worker, s *source) bool {
	return slices.ContainsFunc(r.troubled, func(other *source) bool {
		return other != s && other.status.Crashing && other.uses(w)
	})
}
