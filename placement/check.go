package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// FindingKind classifies a [Finding].
type FindingKind string

// The kinds of findings.
const (
	// A cell is over its tested capacity, or has none.
	FindingCapacity FindingKind = "capacity"
	// A tenant of a lost cell would fit nowhere.
	FindingFailureReserve FindingKind = "failure_reserve"
	FindingResidency      FindingKind = "residency"     // a tenant's rules do not allow its cell
	FindingAntiAffinity   FindingKind = "anti_affinity" // tenants that are to be kept apart are together
	FindingBlastRadius    FindingKind = "blast_radius"  // too many tenants are lost with a cell
	FindingUnplaced       FindingKind = "unplaced"      // a tenant is in no cell
	FindingUnknownCell    FindingKind = "unknown_cell"  // a tenant is in a cell that is not known
	FindingWorkers        FindingKind = "workers"       // a cell cannot get workers
	FindingCellDown       FindingKind = "cell_down"     // a cell does not serve; the control plane reports it
)

// Finding is one problem with the current placement.
type Finding struct {
	Kind   FindingKind
	Lost   cell.ID // the cell whose loss would cause it; empty if it exists now
	Cell   cell.ID
	Tenant cell.TenantID // empty when it is about the cell
	Text   string
}

// Check reports current problems, then simulates the loss of each cell and places its tenants in
// the others. It uses the filters of [Snapshot.Place], except the failure reserve and the
// per-organization limit, and fills cells to their tested capacity. It skips tenants that are
// pinned, have a dedicated cell or are migrating. [Config.DemandMin] does not count as demand.
//
// No findings proves that the loss of any one cell is survivable. A finding means that three
// heuristics, including the reserve's backups, and a search of up to [CheckStepsMax] combinations
// all failed. With few tenants that search is exhaustive.
func (s *Snapshot) Check() []Finding { return s.withoutDemandMin().findings() }

func (s *Snapshot) findings() []Finding {
	var found []Finding
	for i := range s.cells {
		found = s.checkCell(i, found)
	}
	for i := range s.tenants {
		found = s.checkTenant(int32(i), found)
	}
	for x := range s.cells {
		found = s.lose(x, found)
	}
	return found
}

// Violations returns about limit findings of tenants whose cells violate their rules now.
func (s *Snapshot) Violations(limit int) (found []Finding) {
	for i := 0; i < len(s.tenants) && len(found) < limit; i++ {
		if s.tenants[i].home != none {
			found = s.checkTenant(int32(i), found)
		}
	}
	return found
}

func (s *Snapshot) checkCell(i int, found []Finding) []Finding {
	c := &s.cells[i]
	tenants := 0
	organizations := map[*organization]int{}
	classes := map[*organization]*tenantState{}
	for _, o := range c.tenants {
		t := &s.tenants[o]
		if t.settledCell() != i {
			continue
		}

		tenants++
		if t.org != nil {
			organizations[t.org]++
			if classes[t.org] == nil || len(t.class.open) > len(classes[t.org].class.open) {
				classes[t.org] = t
			}
		}
	}

	found = s.checkWorkers(c, tenants, found)
	if tenants > 0 && c.Capacity.Compute <= 0 && c.Measured == 0 {
		found = append(found, Finding{Kind: FindingCapacity, Cell: c.ID, Text: "it has no declared compute " +
			"capacity, so nothing limits its load"})
	}

	if !within(c.settled.Peak(), c.capacity) {
		text := c.overfull(c.settled, c.capacity, "is")
		found = append(found, Finding{Kind: FindingCapacity, Cell: c.ID, Text: text})
	}

	if tenants > s.cfg.TenantsMax {
		found = append(found, Finding{
			Kind: FindingBlastRadius, Cell: c.ID, Text: fmt.Sprintf(
				"has %d tenants, but the limit is %d", tenants, s.cfg.TenantsMax),
		})
	}

	var over []Finding
	for of, n := range organizations { // order-free: sorted below
		if most := s.membersMax(classes[of], c); n > most {
			over = append(over, Finding{Kind: FindingBlastRadius, Cell: c.ID, Text: fmt.Sprintf(
				"has %d of the %d tenants of %s, but the limit is %d", n, of.tenants, of.id, most)})
		}
	}

	slices.SortFunc(over, func(a, b Finding) int { return strings.Compare(a.Text, b.Text) })
	return append(found, over...)
}

func (s *Snapshot) checkTenant(i int32, found []Finding) []Finding {
	t := &s.tenants[i]
	switch {
	case t.unknown && t.movingTo == none:
		return append(found, Finding{
			Kind: FindingUnknownCell, Cell: t.Home, Tenant: t.ID, Text: "is assigned to an unknown cell",
		})
	case t.home == none && t.movingTo == none:
		return append(found, Finding{Kind: FindingUnplaced, Tenant: t.ID, Text: "has no cell"})
	case t.home == none || t.movingTo != none:
		return found // its move will fix it; the target has passed its rules
	}

	if f := s.violatedRule(i); f != feasible && f != apart {
		found = append(found, Finding{
			Kind: FindingResidency, Cell: s.cells[t.home].ID, Tenant: t.ID, Text: s.because(t, t.home, f),
		})
	}
	if s.violatesAntiAffinity(i) {
		found = append(found, Finding{
			Kind: FindingAntiAffinity, Cell: s.cells[t.home].ID, Tenant: t.ID, Text: s.because(t, t.home, apart),
		})
	}
	return found
}

// CheckStepsMax bounds the combinations that are tried for the tenants of one lost cell.
const CheckStepsMax = 20_000

// loss is a simulated placement of a lost cell's tenants.
type loss struct {
	s       *Snapshot
	lost    int
	tenants []int32 // the largest first
	homes   []int   // the cell chosen for each of them
	extra   []taken // by cell
	steps   int
}

func (s *Snapshot) newLoss(lost int, tenants []int32) *loss {
	return &loss{
		s: s, lost: lost, tenants: tenants, homes: make([]int, len(tenants)),
		extra: make([]taken, len(s.cells)),
	}
}

// lose reports the tenants that fit nowhere when a cell is lost.
func (s *Snapshot) lose(x int, found []Finding) []Finding {
	l := s.newLoss(x, s.bySizeIn(x, func(t *tenantState) bool {
		return t.home == x && t.movingTo == none && !s.pinnedOrDedicated(t, x)
	}))
	fewest := l.solve(l.backup, l.emptiest, l.fullest)
	if len(fewest) == 0 {
		return found
	}

	// Place the problem tenants last, so that their findings name what actually blocks them.
	trouble := func(i int32) bool { return slices.Contains(fewest, i) }
	l.tenants = append(slices.DeleteFunc(slices.Clone(l.tenants), trouble), fewest...)
	for _, i := range l.greedy(l.emptiest) {
		found = append(found, l.finding(&s.tenants[i]))
	}
	return found
}

// solve tries each heuristic and then a search, until every tenant has a home. If all fail, it
// returns the tenants that the best heuristic left over.
func (l *loss) solve(heuristics ...func(*tenantState) int) (fewest []int32) {
	for n, choose := range heuristics {
		left := l.greedy(choose)
		if len(left) == 0 {
			return nil
		}
		if n == 0 || len(left) < len(fewest) {
			fewest = left
		}
	}

	clear(l.extra)
	if l.search(0) {
		return nil
	}
	return fewest
}

// bySizeIn is bySize of the tenants of one cell.
func (s *Snapshot) bySizeIn(x int, wanted func(*tenantState) bool) []int32 {
	list := slices.DeleteFunc(slices.Clone(s.cells[x].tenants), func(i int32) bool {
		return !wanted(&s.tenants[i])
	})
	slices.SortStableFunc(list, func(a, b int32) int {
		return cmp.Compare(s.tenants[b].size, s.tenants[a].size)
	})
	return list
}

// taken holds the tenants of the lost cell that one other cell has received.
type taken struct {
	load    Day
	tenants int
	apart   []int32
}

func (tk *taken) add(t *tenantState) {
	tk.load.add(t.day)
	tk.tenants++
	if t.apart != 0 {
		tk.apart = append(tk.apart, t.apart)
	}
}

func (tk *taken) drop(t *tenantState) {
	tk.load.sub(t.day)
	tk.tenants--
	if t.apart != 0 {
		tk.apart = tk.apart[:len(tk.apart)-1]
	}
}

// greedy places one tenant after the other and returns those that find no place.
func (l *loss) greedy(choose func(*tenantState) int) (left []int32) {
	clear(l.extra)
	for n, i := range l.tenants {
		t := &l.s.tenants[i]
		if b := choose(t); b != none {
			l.extra[b].add(t)
			l.homes[n] = b
		} else {
			left = append(left, i)
		}
	}
	return left
}

// rejects returns the filter that keeps a tenant out of cell b.
func (l *loss) rejects(t *tenantState, b int) filter {
	c, with := &l.s.cells[b], &l.extra[b]
	switch {
	case t.apart != 0 && (c.apart[t.apart] > 0 || slices.Contains(with.apart, t.apart)):
		return apart
	case len(c.tenants)+with.tenants >= l.s.cfg.TenantsMax:
		return blastRadius
	case !c.fitsCapacity(t.day, &with.load):
		return capacity
	default:
		return feasible
	}
}

// backup returns the tenant's backup cell, or else the first feasible cell from a position given by
// the tenant's hash.
func (l *loss) backup(t *tenantState) int {
	if t.backup != none && t.backup != l.lost && t.class.static[t.backup] == feasible &&
		l.rejects(t, t.backup) == feasible {
		return t.backup
	}
	open := t.class.open
	for n := range open {
		b := int(open[(int(t.hash%uint64(len(open)))+n)%len(open)])
		if b != l.lost && l.rejects(t, b) == feasible {
			return b
		}
	}
	return none
}

func (l *loss) emptiest(t *tenantState) int { return l.choose(t, 1) }
func (l *loss) fullest(t *tenantState) int  { return l.choose(t, -1) }

// choose returns the feasible cell that would be emptiest, or fullest if sign is -1.
func (l *loss) choose(t *tenantState, sign float64) int {
	best, least := none, math.Inf(1)
	for _, i := range t.class.open {
		b := int(i)
		if b == l.lost || l.rejects(t, b) != feasible {
			continue
		}
		c := &l.s.cells[b]
		full := sign * c.dominant(c.load.Add(l.extra[b].load).Add(*t.day).Peak())
		if full < least {
			best, least = b, full
		}
	}
	return best
}

// search backtracks over all assignments of the tenants from index from onward.
func (l *loss) search(from int) bool {
	if from == len(l.tenants) {
		return true
	}

	t := &l.s.tenants[l.tenants[from]]
	for _, i := range t.class.open {
		b := int(i)
		if b == l.lost {
			continue
		}

		l.steps++
		if l.steps > CheckStepsMax {
			return false
		}
		if l.rejects(t, b) != feasible {
			continue
		}

		l.extra[b].add(t)
		l.homes[from] = b
		if l.search(from + 1) {
			return true
		}
		l.extra[b].drop(t)
	}
	return false
}

// finding explains why no other cell can take a tenant, using the latest filter that rejects it in
// any cell.
func (l *loss) finding(t *tenantState) Finding {
	s := l.s
	last, where := feasible, none
	for b := range s.cells {
		if b == l.lost || s.cells[b].Kind != KindPooled {
			continue
		}

		why := t.class.static[b]
		if why == feasible {
			why = l.rejects(t, b)
		}
		if why > last {
			last, where = why, b
		}
	}
	return l.findingIn(t, where, last)
}

// findingIn describes a tenant whose most promising cell rejects it because of the filter last.
func (l *loss) findingIn(t *tenantState, where int, last filter) Finding {
	s := l.s
	f := Finding{Kind: FindingFailureReserve, Lost: s.cells[l.lost].ID, Cell: s.cells[l.lost].ID, Tenant: t.ID}
	switch last {
	case feasible, kind, workers, failureReserve, filters:
		f.Text = "there is no other pooled cell"
	case phase:
		f.Text = "no other pooled cell is open"
	case fixed, labels:
		f.Kind = FindingResidency
		f.Text = "its rules allow no other open cell: " + string(s.cells[where].ID) + ": " +
			s.because(t, where, last)
	case apart:
		f.Kind = FindingAntiAffinity
		f.Text = "every other cell that could take it has a tenant of the group " + t.Rules.Apart
	case blastRadius:
		f.Kind = FindingBlastRadius
		f.Text = fmt.Sprintf("every other cell that could take it would have more than %d tenants",
			s.cfg.TenantsMax)
	case capacity:
		c := &s.cells[where]
		f.Text = fmt.Sprintf("no other cell has capacity for it: in %s %s",
			c.ID, c.overfull(c.load.Add(*t.day).Add(l.extra[where].load), c.capacity, "would be"))
	}
	return f
}
