package placement

import (
	"maps"
	"slices"
)

// Rows of a score table.
const (
	// CandidatesMax limits the rows of a score table. With more cells, the table shows the best
	// ones and one per rejection reason, and counts the rest.
	CandidatesMax = 16
	// candidatesKept is the number of feasible cells shown when not all fit. candidatesOfMany
	// replaces it in large plans, so that ten thousand tables stay fast and small.
	candidatesKept   = 8
	candidatesOfMany = 4
)

// constraints holds the constraints of one placement.
type constraints struct {
	except  int  // a cell to skip, or none
	only    Kind // the kind of cell to consider; 0 for all
	reserve bool // whether to enforce the failure reserve
	crowd   bool // whether it may use up the reserve of its anti-affinity group
	spare   bool // whether a move may claim a spare if no other cell fits
	keep    int  // how many feasible cells are kept
	stay    int  // the tenant's current cell, or none
	// unstaffed allows cells that cannot get workers.
	unstaffed bool
}

// leaving returns the constraints of a move out of a cell, to a cell of one kind or, for 0, of any.
func (s *Snapshot) leaving(source int, only Kind) constraints {
	return constraints{except: source, only: only, reserve: true, keep: s.keep(), stay: none}
}

// ranking holds the results of filtering and scoring the cells.
type ranking struct {
	of     *pool
	best   []choice     // of the feasible ones, best first
	first  [filters]int // the first cell that each filter rejected
	counts [filters]int // rejections by filter; for feasible, the cells not in best
}

// pick filters and scores every cell for a tenant that is not counted in any cell. An upper bound
// on the score rules out most cells with a few comparisons.
func (s *Snapshot) pick(t *tenantState, a constraints) ranking {
	of := s.poolOf(t, a.stay)
	ans := ranking{of: of, best: s.scratch[:0]}
	for f := range ans.first {
		ans.first[f] = none
	}
	for i := range s.cells {
		if i == a.except || a.only != 0 && s.cells[i].kind != a.only {
			continue
		}
		if f := s.filter(t, i, a); f != feasible {
			ans.reject(i, f)
			continue
		}
		if len(ans.best) == a.keep && s.score(t, i, s.cells[i].atLeast(t), of) < ans.best[a.keep-1].score-noise {
			ans.counts[feasible]++
			continue
		}
		ch := choice{cell: i, tie: mix(t.hash ^ s.cells[i].hash), backup: none}
		ch.after = s.cells[i].after(t)
		ch.score = exact(s.score(t, i, ch.after, of))
		if len(ans.best) == a.keep && better(&ch, &ans.best[a.keep-1]) > 0 {
			ans.counts[feasible]++
			continue
		}
		if a.reserve && s.cfg.FailureReserve && !s.exempt(t, i) {
			ch.backup = s.backupFor(t, i)
			if ch.backup == none && s.elsewhere(t, i) {
				ans.reject(i, failureReserve)
				continue
			}
		}
		ans.insert(ch, a.keep)
	}
	s.scratch = ans.best
	return ans
}

func (a *ranking) reject(i int, f filter) {
	a.counts[f]++
	if a.first[f] == none {
		a.first[f] = i
	}
}

// insert adds a choice to the best, evicting the worst if there are too many.
func (a *ranking) insert(ch choice, keep int) {
	at := len(a.best)
	for at > 0 && better(&ch, &a.best[at-1]) < 0 {
		at--
	}
	if len(a.best) == keep {
		a.counts[feasible]++
		a.best = a.best[:keep-1]
	}
	a.best = slices.Insert(a.best, at, ch)
}

// Place chooses a cell for a tenant. A tenant that is already in the snapshot is evaluated as if it
// were removed, which shows whether it would be placed in the same cell again. The snapshot is
// unchanged.
func (s *Snapshot) Place(t Tenant) Decision {
	i := s.tenant(t.ID)
	if i != none {
		was := s.tenants[i]
		s.relocate(int32(i), none, none, none)
		defer func() { s.relocate(int32(i), was.home, was.going, was.backup) }()
	}
	classes, groups, of := len(s.classes), len(s.apartOf), s.organizations[t.Organization]
	st := s.newTenantState(&t)
	defer s.forget(classes, groups, st.of, of)
	a := constraints{except: none, reserve: true, keep: s.keep(), stay: st.home}
	st.home = none // it is not counted in any cell
	if st.of != nil && (i == none || s.tenants[i].of != st.of) {
		st.of.tenants++ // one more than were counted
		defer func() { st.of.tenants-- }()
	}
	return s.decide(&st, ReasonPlace, a)
}

// forget removes the class, group and organization that a temporary tenant added to the snapshot.
func (s *Snapshot) forget(classes, groups int, of, known *organization) {
	maps.DeleteFunc(s.classOf, func(_ string, i int32) bool { return int(i) >= classes })
	maps.DeleteFunc(s.apartOf, func(_ string, i int32) bool { return int(i) > groups })
	s.classes = s.classes[:classes]
	if of != nil && known == nil {
		delete(s.organizations, of.id)
	}
}

// keep returns how many feasible cells fit in a score table.
func (s *Snapshot) keep() int {
	if len(s.cells) <= CandidatesMax {
		return CandidatesMax
	}
	return candidatesKept
}

// PlaceAll places all unplaced tenants, largest first, each accounting for the earlier ones. The
// snapshot is unchanged.
func (s *Snapshot) PlaceAll() Plan {
	plan := Plan{ImbalanceBefore: s.Imbalance()}
	list := s.bySize(func(t *tenantState) bool { return t.home == none && t.going == none })
	plan.Decisions = make([]Decision, 0, len(list))
	keep := s.keep()
	if keep < CandidatesMax && len(list) > CandidatesMax {
		keep = candidatesOfMany
	}
	defer s.save(list)()
	for _, i := range list {
		d := s.decide(&s.tenants[i], ReasonPlace, constraints{except: none, reserve: true, keep: keep, stay: none})
		if d.Target != "" {
			s.relocate(i, s.scratch[0].cell, none, s.scratch[0].backup)
		}
		plan.Decisions = append(plan.Decisions, d)
	}
	plan.ImbalanceAfter = s.Imbalance()
	return plan
}

// save returns a function that restores the cells and the given tenants. Copying the cells is
// cheaper than undoing more than a few steps.
func (s *Snapshot) save(moved []int32) (restore func()) {
	cells := slices.Clone(s.cells)
	copies := make([]sums, len(cells))
	for i := range cells {
		c := &cells[i]
		copies[i] = *c.sums
		c.sums = &copies[i]
		c.tenants, c.apart, c.members, c.backing = slices.Clone(c.tenants), maps.Clone(c.apart),
			maps.Clone(c.members), slices.Clone(c.backing)
		for x, b := range c.backing {
			if b != nil {
				c.backing[x] = &backed{load: b.load, tenants: b.tenants, apart: slices.Clone(b.apart)}
			}
		}
	}
	shares := slices.Clone(s.shares)
	type seat struct{ home, going, backup int }
	seats := make([]seat, len(moved))
	for n, i := range moved {
		t := &s.tenants[i]
		seats[n] = seat{t.home, t.going, t.backup}
	}
	return func() {
		s.cells = cells
		copy(s.shares, shares) // in place: cells point to theirs
		for n, i := range moved {
			t := &s.tenants[i]
			t.home, t.going, t.backup = seats[n].home, seats[n].going, seats[n].backup
		}
	}
}

// decide returns the decision for a tenant that is not counted in any cell. It leaves the chosen
// cell in s.scratch[0].
func (s *Snapshot) decide(t *tenantState, why Reason, a constraints) Decision {
	ans := s.pick(t, a)
	if len(ans.best) == 0 && ans.counts[workers] > 0 {
		// A cell without workers at least accepts the tenant's jobs.
		a.unstaffed = true
		ans = s.pick(t, a)
	}
	if len(ans.best) == 0 && t.apart != 0 && a.reserve {
		// A group may have as many tenants as there are cells. Give up its reserve instead of
		// leaving its last tenant unplaced.
		a.crowd = true
		ans = s.pick(t, a)
	}
	d := Decision{Tenant: t.ID, Source: t.Home, Reason: why, Demand: t.top, Bytes: s.bytesToCopy(t)}
	if t.unknown {
		d.Source = ""
	}
	if len(ans.best) > 0 {
		c := s.cells[ans.best[0].cell].Cell
		d.Target, d.Generation = c.ID, c.Generation
		d.Groups = Deal(HandSeed(t.ID, c.ID), c.Groups, c.Hand)
	}
	d.TooLarge = d.Target == "" && s.tooLarge(t)
	s.table(t, &ans, a, &d)
	return d
}

// tooLarge reports whether the tenant would fit in no pooled cell, and no dedicated cell of its
// own, even if they were empty.
func (s *Snapshot) tooLarge(t *tenantState) (tooLarge bool) {
	for i := range s.cells {
		if c := &s.cells[i]; c.Kind == KindPooled || named(t, c) {
			tooLarge = !within(t.top, c.bound)
			if !tooLarge {
				break
			}
		}
	}
	return tooLarge
}

// table writes the score table into a decision.
func (s *Snapshot) table(t *tenantState, ans *ranking, a constraints, d *Decision) {
	rejections, rows := 0, len(ans.best)
	for _, n := range ans.counts[phase:] {
		rejections += n
		rows += min(n, 1)
	}
	all := ans.counts[feasible] == 0 && len(ans.best)+rejections <= CandidatesMax
	if all {
		rows = len(ans.best) + rejections
	}
	d.Candidates = make([]Candidate, 0, rows)
	parts := make([]Part, 0, len(ans.best)*partsOfScore)
	for _, ch := range ans.best {
		from := len(parts)
		weighed := s.scoreParts(t, ch.cell, ch.after, ans.of)
		parts = append(parts, weighed[:]...)
		d.Candidates = append(d.Candidates, Candidate{
			Cell: s.cells[ch.cell].ID, Score: ch.score, Parts: parts[from:len(parts):len(parts)],
		})
	}
	if n := ans.counts[feasible]; n > 0 {
		d.Others = append(d.Others, Count{Name: "scored lower", Cells: n})
	}
	if all {
		s.everyRejection(t, ans, a, d)
		return
	}
	for f := phase; f < filters; f++ {
		if ans.counts[f] == 0 {
			continue
		}
		i := ans.first[f]
		d.Candidates = append(d.Candidates, Candidate{Cell: s.cells[i].ID, Rejected: s.rejected(t, i, f)})
		if more := ans.counts[f] - 1; more > 0 {
			d.Others = append(d.Others, Count{Name: f.String(), Cells: more})
		}
	}
}

// everyRejection lists the rejected cells in the order of their names.
func (s *Snapshot) everyRejection(t *tenantState, ans *ranking, a constraints, d *Decision) {
	for i := range s.cells {
		if i == a.except || a.only != 0 && s.cells[i].kind != a.only ||
			slices.ContainsFunc(ans.best, func(ch choice) bool { return ch.cell == i }) {
			continue
		}
		f := s.filter(t, i, a)
		if f == feasible { // it was rejected for lack of a backup
			f = failureReserve
		}
		d.Candidates = append(d.Candidates, Candidate{Cell: s.cells[i].ID, Rejected: s.rejected(t, i, f)})
	}
}
