package auction

import (
	"math"
	"slices"
)

// A job that kills its worker interrupts the other cells' jobs there. Each worker therefore serves
// few cells, and a cell that keeps killing workers gets only those that it names.

// mayUse reports whether a cell may lease jobs for a worker.
func (s *source) mayUse(w *worker) bool {
	return !s.status.Crashing || s.summoned[w.Session] != 0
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
		return other != s && other.status.Crashing && other.mayUse(w)
	})
}
