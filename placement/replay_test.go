package placement_test

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
	"github.com/fairlead/fairlead/placement"
)

var (
	replayTrace = flag.String("replay.trace", "", "replay only this gzipped trace")
	replayDays  = flag.Int("replay.days", 28, "the days of that trace to replay")
	replaySkip  = flag.Int("replay.skip", 0, "the days of that trace to skip")
)

// TestReplay passes populations through placement hour by hour, and scores each midnight's
// assignment on the following day. One cell is added midway. There is no spare, and moves take no
// time. Run it with -v to see the figures.
func TestReplay(t *testing.T) {
	testenv.NeedFull(t, "it replays days of large populations")
	t.Parallel()
	if *replayTrace != "" {
		p := tracedPopulation(readTrace(t, *replayTrace), *replaySkip, *replayDays)
		checkReplay(t, p, math.Inf(1), 0, 3, 5, 7)
		return
	}

	t.Run("generated", func(t *testing.T) {
		// Its largest tenant is half of a cell, and varies by 40% a day unpredictably.
		checkReplay(t, generatePopulation(10_000, 6), 1.25, 3, 4)
	})
	for _, trace := range []struct {
		file       string
		skip, days int
		whalesMin  int
	}{
		{"AzureFunctions2019-background.csv.gz", 0, 10, 3},
		{"LCG.swf.gz", 0, 11, 0},
		{"LPC-EGEE-2004.csv.gz", 60, 60, 3},
	} {
		t.Run(trace.file, func(t *testing.T) {
			jobs := readTrace(t, "../../shared/traces/"+trace.file)
			checkReplay(t, tracedPopulation(jobs, trace.skip, trace.days), 1.2,
				trace.whalesMin, 3, 5, 7)
		})
	}
}

// checkReplay replays a population on clusters of several sizes, and checks the mean results.
func checkReplay(t *testing.T, p population, overOracleMax float64, whalesMin int, sizes ...int) {
	t.Helper()
	const hashSeeds = 20

	var placed, hashed balance
	var moves, undone, whales, smallWhales int
	for _, cells := range sizes {
		r := replayPlacement(t, p, cells)
		placed.add(p, r.history, 1/float64(len(sizes)))
		moves, undone = moves+r.moves, undone+r.undone
		whales, smallWhales = whales+len(r.whales), smallWhales+r.smallWhales()

		for seed := range uint64(hashSeeds) {
			hashed.add(p, r.hashed(seed), 1/float64(len(sizes)*hashSeeds))
		}
	}

	movesPerTenant := float64(moves) / float64(p.tenants*len(sizes))
	t.Logf("%d tenants: jobs against the oracle %.2f (hash %.2f), tenants against the mean %.2f "+
		"(hash %.2f), %d of %d new cells filled, %.2f moves per tenant, %d of %d undone, "+
		"%d of %d whales small", p.tenants, placed.jobs/placed.oracle, hashed.jobs/hashed.oracle,
		placed.tenants, hashed.tenants, placed.filled, len(sizes), movesPerTenant, undone, moves,
		smallWhales, whales)

	if whales < whalesMin {
		t.Errorf("whales = %d, want at least %d", whales, whalesMin)
	}
	for _, figure := range []struct {
		name      string
		got, most float64
	}{
		{"the busiest cell's jobs against the oracle", placed.jobs / placed.oracle, overOracleMax},
		{"the busiest cell's jobs against the hash", placed.jobs / hashed.jobs, 1},
		{"the largest cell's tenants against the mean", placed.tenants, 1.15},
		{"new cells that did not fill in two days", float64(len(sizes) - placed.filled), 0},
		{"moves per tenant", movesPerTenant, 1},
		{"moves undone within three days", float64(undone), math.Ceil(0.01 * float64(moves))},
		{"whales that were small on the next day", float64(smallWhales), 1},
	} {
		if figure.got > figure.most {
			t.Errorf("%s = %.2f, want at most %.2f", figure.name, figure.got, figure.most)
		}
	}
}

// history records where a policy put the tenants.
type history struct {
	cells    int     // at the start
	addedDay int     // the day on which one more opens
	homes    [][]int // by day and tenant: the cell at midnight or at sign-up, or -1
}

func (h history) cellsOn(day int) int { return h.cells + min(1, day/h.addedDay) }

// byCell sums an amount per tenant for each cell of a day.
func (h history) byCell(day int, amounts []float64) []float64 {
	cells := make([]float64, h.cellsOn(day))
	for tenant, home := range h.homes[day] {
		if home >= 0 {
			cells[home] += amounts[tenant]
		}
	}
	return cells
}

// hashed returns the history of the same sign-ups under a consistent hash.
func (h history) hashed(seed uint64) history {
	random := rand.New(rand.NewPCG(seed, 2))
	hashed := history{cells: h.cells, addedDay: h.addedDay}
	homes := slices.Repeat([]int{-1}, len(h.homes[0]))
	for day := range h.homes {
		for tenant, home := range h.homes[day] {
			switch {
			case home < 0:
			case homes[tenant] < 0:
				homes[tenant] = random.IntN(h.cellsOn(day))
			case day == h.addedDay && random.IntN(h.cells+1) == 0:
				homes[tenant] = h.cells
			}
		}
		hashed.homes = append(hashed.homes, slices.Clone(homes))
	}
	return hashed
}

// balance holds the largest cell over the mean, averaged over histories. The oracle is a lower bound
// for jobs: it knows each day in advance, and only cannot split the largest tenant.
type balance struct {
	jobs, oracle, tenants float64
	filled                int // histories whose new cell had 80% of the mean tenants in two days
}

func (b *balance) add(p population, h history, weight float64) {
	const warmDays = 2

	var mostJobs, oracleJobs, meanJobs, mostTenants, meanTenants float64
	filled, ones := false, slices.Repeat([]float64{1}, p.tenants)
	for day := warmDays; day < p.days(); day++ {
		byTenant, _ := p.dayFrom(day * 24)
		jobs, tenants := h.byCell(day, byTenant), h.byCell(day, ones)

		mostJobs, meanJobs = mostJobs+slices.Max(jobs), meanJobs+meanOf(jobs)
		oracleJobs += max(meanOf(jobs), slices.Max(byTenant))
		mostTenants, meanTenants = mostTenants+slices.Max(tenants), meanTenants+meanOf(tenants)
		if day >= h.addedDay && day <= h.addedDay+2 && tenants[h.cells] >= 0.8*meanOf(tenants) {
			filled = true
		}
	}

	b.jobs += weight * mostJobs / meanJobs
	b.oracle += weight * oracleJobs / meanJobs
	b.tenants += weight * mostTenants / meanTenants
	if filled {
		b.filled++
	}
}

func meanOf(amounts []float64) (mean float64) {
	for _, n := range amounts {
		mean += n / float64(len(amounts))
	}
	return mean
}

// replay is a run of package placement on shared workers.
type replay struct {
	history

	population population
	tenants    []placement.Tenant
	previous   map[cell.TenantID]cell.ID
	whales     map[int]int // by tenant: the hour of the first proposal
	moves      int
	undone     int // moves back to the previous cell within three days
}

func replayPlacement(t *testing.T, p population, cells int) *replay {
	t.Helper()
	r := &replay{
		cells: cells, addedDay: p.days() / 2, population: p,
		previous: map[cell.TenantID]cell.ID{}, whales: map[int]int{},
	}

	fleet := p.fleet()
	for hour, active := range p.hours {
		for len(active) > 0 && len(r.tenants) <= active[len(active)-1].tenant {
			id := cell.TenantID(fmt.Sprintf("t%06d", len(r.tenants)))
			r.tenants = append(r.tenants, placement.Tenant{ID: id})
		}
		r.decide(t, hour, sharedCells(r.cellsOn(hour/24), fleet))
		r.measure(hour)
	}
	return r
}

// sharedCells returns pooled cells named c0, c1 and so on, which share a fleet of workers.
func sharedCells(n int, fleet cell.Rate) []placement.Cell {
	cells := make([]placement.Cell, n)
	for i := range cells {
		cells[i] = placement.Cell{
			ID: cell.ID(fmt.Sprint("c", i)), Kind: placement.KindPooled, Phase: placement.PhaseOpen,
			Measured: fleet / cell.Rate(n),
		}
	}
	return cells
}

// numberOf returns the number that follows the first letter of a generated name.
func numberOf[T ~string](name T) int {
	n, _ := strconv.Atoi(string(name[1:]))
	return n
}

// decide carries out an hour's moves, and places its sign-ups.
func (r *replay) decide(t *testing.T, hour int, cells []placement.Cell) {
	t.Helper()
	s := placement.NewSnapshot(placement.DefaultConfig(), hourStart(hour), cells, r.tenants, nil)
	plan := s.Rebalance()
	for _, w := range plan.Whales {
		if i := numberOf(w.Tenant); w.Verdict == placement.VerdictPropose && r.whales[i] == 0 {
			r.whales[i] = hour
		}
	}
	for _, d := range plan.Decisions {
		s.Assume(d)
		r.moves++
	}

	for _, d := range slices.Concat(plan.Decisions, s.PlaceAll().Decisions) {
		if d.Target == "" {
			t.Fatalf("a sign-up was rejected: %v", d)
		}

		tenant := &r.tenants[numberOf(d.Tenant)]
		if d.Target == r.previous[d.Tenant] && tenant.Since >= hourStart(hour-3*24) {
			r.undone++
		}
		r.previous[d.Tenant], tenant.Home, tenant.Since = tenant.Home, d.Target, hourStart(hour)
	}
}

// measure records an hour in the profiles and in the history.
func (r *replay) measure(hour int) {
	if hour%24 == 0 {
		r.homes = append(r.homes, slices.Repeat([]int{-1}, r.population.tenants))
	}

	active := r.population.hours[hour]
	for i := range r.tenants {
		sample := placement.Sample{Counted: true}
		if len(active) > 0 && active[0].tenant == i {
			sample, active = active[0].Sample, active[1:]
		}

		tenant := &r.tenants[i]
		tenant.Profile = tenant.Profile.Record(int64(firstHour+hour), sample)
		tenant.Bytes = sample.P95.Bytes
		if home := &r.homes[hour/24][i]; *home < 0 {
			*home = numberOf(tenant.Home)
		}
	}
}

// smallWhales counts the whales that had under a fifth of a mean cell's jobs and slot time on the
// day after their proposal.
func (r *replay) smallWhales() (n int) {
	for tenant, hour := range r.whales {
		jobs, slots := r.population.dayFrom(hour)
		fifth := 0.2 * float64(r.population.tenants) / float64(r.cellsOn(hour/24))
		if jobs[tenant] < fifth*meanOf(jobs) && slots[tenant] < fifth*meanOf(slots) {
			n++
		}
	}
	return n
}
