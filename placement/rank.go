package placement

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// constraints holds the constraints of one placement.
type constraints struct {
	except    int  // a cell to skip, or none
	only      Kind // the kind of cell to consider; 0 for all
	reserve   bool // whether to enforce the failure reserve
	crowd     bool // whether the tenant may use up the reserve of its anti-affinity group
	spare     bool // whether the tenant may claim a spare
	unstaffed bool // whether to allow cells that cannot get workers
	keep      int  // how many feasible cells are kept
	stay      int  // the tenant's current cell, or none

	target     cell.ID // the only cell to consider; empty for all
	weightless bool    // whether to ignore the cells' demand, because the tenant adds none
}

// leaving returns the constraints of a move out of a cell, to a cell of one kind or, for 0, of any.
func (s *Snapshot) leaving(source int, only Kind) constraints {
	return constraints{except: source, only: only, reserve: true, keep: s.keep(), stay: none}
}

// considers reports whether a cell takes part in the placement at all.
func (s *Snapshot) considers(i int, limits constraints) bool {
	return i != limits.except && (limits.only == 0 || s.cells[i].kind == limits.only) &&
		(limits.target == "" || s.cells[i].ID == limits.target)
}

// ranking holds the results of filtering and scoring the cells.
type ranking struct {
	limits    constraints
	pool      *pool
	best      []choice     // up to limits.keep feasible cells, best first
	outscored int          // the number of feasible cells that are not in best
	rejected  [filters]int // the number of cells that each filter rejected
	first     [filters]int // the first of those cells, if there are any
}

// rank filters and scores every cell for a tenant that is not counted in any cell.
func (s *Snapshot) rank(t *tenantState, limits constraints) ranking {
	r := ranking{limits: limits, pool: s.poolOf(t, limits.stay), best: make([]choice, 0, limits.keep)}
	for i := range s.cells {
		if !s.considers(i, limits) {
			continue
		}

		if f := s.filter(t, i, limits); f != feasible {
			r.reject(i, f)
			continue
		}

		candidate, contends := s.contender(t, i, &r)
		if !contends {
			r.outscored++
			continue
		}

		// The search for a backup is the most expensive filter, so only contenders get it.
		if limits.reserve && s.cfg.FailureReserve && !s.exempt(t, i) {
			candidate.backup = s.backupFor(t, i)
			if candidate.backup == none && !limits.weightless && s.elsewhere(t, i) {
				r.reject(i, failureReserve)
				continue
			}
		}

		r.insert(candidate)
	}
	return r
}

// rankRelaxing ranks the cells, and gives up soft constraints while no cell is feasible.
func (s *Snapshot) rankRelaxing(t *tenantState, limits constraints) ranking {
	r := s.rank(t, limits)

	// A cell without workers at least accepts the tenant's jobs.
	if len(r.best) == 0 && r.rejected[workers] > 0 {
		limits.unstaffed = true
		r = s.rank(t, limits)
	}

	// A group may have as many tenants as there are cells. Give up its reserve instead of leaving
	// its last tenant unplaced.
	if len(r.best) == 0 && t.apart != 0 && limits.reserve {
		limits.crowd = true
		r = s.rank(t, limits)
	}
	return r
}

// contender scores a feasible cell, and reports whether it belongs among the best so far.
func (s *Snapshot) contender(t *tenantState, i int, r *ranking) (choice, bool) {
	c := &s.cells[i]

	// An upper bound on the score rules out most cells without a pass over the hours.
	if r.full() && s.score(t, i, c.atLeast(t), r.pool) < r.worst().score-noise {
		return choice{}, false
	}

	candidate := choice{cell: i, after: c.after(t), tie: mix(t.hash ^ c.hash), backup: none}
	candidate.score = exact(s.score(t, i, candidate.after, r.pool))
	return candidate, !r.full() || better(&candidate, r.worst()) < 0
}

func (r *ranking) full() bool { return len(r.best) == r.limits.keep }

func (r *ranking) worst() *choice { return &r.best[len(r.best)-1] }

func (r *ranking) reject(i int, f filter) {
	if r.rejected[f] == 0 {
		r.first[f] = i
	}
	r.rejected[f]++
}

// insert adds a contender to the best, evicting the worst if there are too many.
func (r *ranking) insert(candidate choice) {
	if r.full() {
		r.outscored++
		r.best = r.best[:len(r.best)-1]
	}

	at := len(r.best)
	for at > 0 && better(&candidate, &r.best[at-1]) < 0 {
		at--
	}
	r.best = slices.Insert(r.best, at, candidate)
}
