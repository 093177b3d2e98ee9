package budget

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Needs has the units that a job takes from each of its shared budgets, by the budget's ID.
type Needs map[string]int64

const (
	// turn is how long the line keeps its order. Units are idle for a moment whenever they change
	// cells, so a shorter turn would waste more of a small budget.
	turn = 4 * time.Second
	// servedMemory is the time in which a wait's past service counts for e times less.
	servedMemory = 10 * time.Second
	// servedMin is the service below which a wait that has ended is forgotten.
	servedMin = 1e-9

	notInLine = math.MaxInt
)

// line decides which cells get enough units to start a job, and which get the units that rounding
// leaves. All budgets follow this one order. If each had its own, two cells could each get one of
// the budgets that their jobs need, and neither would start a job.
type line struct {
	standings map[waitKey]*standing
	ranked    time.Duration // since the ranks were last set
}

// waitKey names the waiting jobs of one cell that need the same budgets.
type waitKey struct {
	cell    cell.ID
	budgets string
}

// standing is what the line remembers about a wait.
type standing struct {
	// served is the fraction of a budget that its cell has recently used, for each unit of weight.
	// rank is served at the beginning of this turn. The lowest rank comes first.
	served, rank float64
	hasTurn      bool
	// grace is how much longer its cell's share does not count as service. See [wait.drains].
	grace time.Duration
}

// wait is the working state of the jobs that a waitKey names.
type wait struct {
	*standing
	claims []claim
	joint  bool // it needs several budgets, even if claims has lost some to claim.idle
}

// claim is what the next job of a wait needs from one budget.
type claim struct {
	*bid
	units int64
	here  bool // jobs of the wait are queued at this budget
}

// giveTurns sets aside the units of one job for each wait, in the order of the line. A wait gets
// them from all its budgets or from none.
func (l *line) giveTurns(elapsed time.Duration, offers []*offer, bids map[partKey]*bid) {
	waits := l.collect(offers, bids)
	l.rank(elapsed, waits)

	for place, w := range waits {
		for _, c := range w.claims {
			c.claimed = max(c.claimed, c.units)
		}

		w.claims = slices.DeleteFunc(w.claims, claim.idle)
		if c := &w.claims[0]; !w.joint && c.tooLarge() && c.AloneUnits > 0 {
			c.units = c.AloneUnits // smaller jobs pass one that their cell's share cannot start
		}

		fits := !slices.ContainsFunc(w.claims, claim.tooLarge)
		for _, c := range w.claims {
			if fits {
				c.grant(place, w)
			} else if w.hasTurn && c.place == notInLine {
				c.recent = 0 // the usage has ended with the turn
			}
		}
		w.hasTurn = fits
	}
}

// collect returns the waits that the cells have reported.
func (l *line) collect(offers []*offer, bids map[partKey]*bid) (waits []*wait) {
	if l.standings == nil {
		l.standings = map[waitKey]*standing{}
	}

	found := map[waitKey]*wait{}
	for _, o := range offers {
		for _, b := range o.bids {
			for _, needs := range b.waiting() {
				key, claims := claimsOf(b, needs, bids)
				if found[key] == nil {
					l.standings[key] = cmp.Or(l.standings[key], &standing{})
					found[key] = &wait{l.standings[key], claims, len(claims) > 1}
					waits = append(waits, found[key])
				}
				found[key].merge(claims)
			}
		}
	}
	return waits
}

// waiting returns the needs of the jobs that are queued at a bid's budget. They are nil for jobs
// that need no other budget.
func (b *bid) waiting() []Needs {
	switch {
	case b.Jobs == 0:
		return nil
	case b.AloneUnits > 0 || len(b.Joint) == 0:
		return append(slices.Clip(b.Joint), nil)
	}
	return b.Joint
}

// claimsOf returns the claims of jobs that are queued at a bid's budget, in the order of the
// budgets' IDs. It omits budgets that have been deleted.
func claimsOf(at *bid, needs Needs, bids map[partKey]*bid) (key waitKey, claims []claim) {
	if id := string(at.offer.Budget); needs[id] == 0 {
		needs = Needs{id: at.NextUnits}
	}

	var budgets strings.Builder
	for _, id := range slices.Sorted(maps.Keys(needs)) {
		if b := bids[partKey{cell.BudgetID(id), at.Cell}]; b != nil {
			claims = append(claims, claim{b, needs[id], b == at})
			budgets.WriteString(id + "\n")
		}
	}
	return waitKey{at.Cell, budgets.String()}, claims
}

func (w *wait) merge(claims []claim) {
	for i, c := range claims {
		own := &w.claims[i]
		own.units, own.here = max(own.units, c.units), own.here || c.here
	}
}

// rank counts the service that the waits have had, and sorts them.
func (l *line) rank(elapsed time.Duration, waits []*wait) {
	fade := math.Exp(-elapsed.Seconds() / servedMemory.Seconds())
	for _, s := range l.standings { // order-free: entries are independent
		s.served *= fade
	}
	for _, w := range waits {
		if !w.drains(elapsed) {
			w.served += (1 - fade) * w.usage()
		}
	}

	l.ranked += elapsed
	if l.ranked >= turn {
		l.ranked = 0
		for key, s := range l.standings { // order-free: entries are independent
			s.rank = s.served
			if s.served < servedMin {
				delete(l.standings, key)
			}
		}
	}
	slices.SortStableFunc(waits, func(a, b *wait) int { return cmp.Compare(a.rank, b.rank) })
}

// drains reports whether a large job probably still waits for the smaller jobs that passed it while
// its cell's share grew. Their units return about as slowly as those of the other cells did.
func (w *wait) drains(elapsed time.Duration) bool {
	passed := func(c claim) bool { return c.here && c.AloneUnits > 0 && c.AloneUnits < c.units }
	switch i := slices.IndexFunc(w.claims, passed); {
	case i < 0 || !w.hasTurn:
		w.grace = 0
	case w.claims[i].Share < w.claims[i].Kept+w.claims[i].units:
		w.grace += 2 * elapsed
	default:
		w.grace = max(0, w.grace-elapsed)
	}
	return w.grace > 0
}

// usage returns the largest fraction that a wait's cell uses of a budget at which its jobs are
// queued, for each unit of weight. Jobs queue only if their cell's units are spent or are too few
// for one job, so this needs no sample of the usage, which could miss short jobs.
func (w *wait) usage() (most float64) {
	for _, c := range w.claims {
		if c.here && c.Held >= c.Kept+c.units {
			most = max(most, float64(c.Held-c.Kept)/float64(c.offer.Limit)/c.weight)
		}
	}
	return most
}

// idle reports whether the cell has left its share unused for so long that other cells should have
// it, although its jobs will need it again. It may keep a share for as long as it waited for it.
// Otherwise a job that needs two slow budgets would lose each before it had the other.
func (c claim) idle() bool { return !c.here && c.unused > max(turn, c.awaited) }

// missing returns the units that the cell's least lacks for the job.
func (c claim) missing() int64 { return max(0, c.Kept+c.units-c.least) }

func (c claim) tooLarge() bool { return c.missing() > max(0, c.offer.room) }

func (c claim) grant(place int, w *wait) {
	missing := c.missing()
	c.least, c.offer.room = c.least+missing, c.offer.room-missing
	c.place, c.queued = min(c.place, place), c.queued || c.here
	c.joint, c.alone = c.joint || w.joint, c.alone || !w.joint

	elsewhere := false
	for _, other := range w.claims {
		if other.here && other.bid != c.bid {
			c.weight, elsewhere = max(c.weight, other.weight), true
		}
	}
	c.tightest = c.tightest || (c.here && !elsewhere)
}
