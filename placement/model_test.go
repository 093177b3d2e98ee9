package placement_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
	"github.com/fairlead/fairlead/placement"
)

// clusterSpec holds the inputs of a snapshot.
type clusterSpec struct {
	cfg     placement.Config
	cells   []placement.Cell
	tenants []placement.Tenant
	moves   []placement.Move
}

func (spec *clusterSpec) snapshot() *placement.Snapshot {
	return placement.NewSnapshot(spec.cfg, now, spec.cells, spec.tenants, spec.moves)
}

func pick[T any](random *rand.Rand, of ...T) T { return of[random.IntN(len(of))] }

// anyClusterSpec draws a small cluster that exercises every filter. Tenants may be unplaced, or
// placed against their rules.
func anyClusterSpec(random *rand.Rand) *clusterSpec {
	spec := &clusterSpec{cfg: placement.DefaultConfig()}
	spec.cfg.TenantsMax = pick(random, 5, 8, 1000)
	spec.cfg.OrganizationTenantsMin = pick(random, 2, 4, 100)
	spec.cfg.FailureReserve = random.IntN(2) == 0
	for i := range 2 + random.IntN(6) {
		c := placement.Cell{
			ID: cell.ID(fmt.Sprintf("cell-%d", i)), Kind: placement.KindPooled,
			Phase: placement.PhaseOpen,
			Capacity: placement.Load{
				Compute: cell.Rate(5+random.IntN(10)) * cell.Unit,
				Jobs:    int64(50 + random.IntN(100)),
			},
			Labels: []placement.Label{{Key: "residency", Value: pick(random, "eu", "us")}},
		}
		switch random.IntN(10) {
		case 0:
			c.Phase = pick(random, placement.PhaseForming, placement.PhaseCordoned,
				placement.PhaseDraining)
		case 1:
			c.Kind = placement.KindDedicated
			c.Labels = append(c.Labels, placement.Label{
				Key: placement.LabelTenant, Value: fmt.Sprintf("tenant-%02d", random.IntN(20)),
			})
		case 2:
			c.Kind = placement.KindDedicated
			c.Labels = []placement.Label{
				{Key: placement.LabelOrganization, Value: pick(random, "o1", "o2")},
			}
		case 3:
			c.Capacity, c.PinnedWorkers = placement.Load{}, true
		}
		spec.cells = append(spec.cells, c)
	}
	for i := range 1 + random.IntN(25) {
		spec.tenants = append(spec.tenants, anyTenant(random, i, spec.cells))
	}
	for range random.IntN(3) {
		t := pick(random, spec.tenants...)
		target := pick(random, spec.cells...).ID
		if t.Home != "" && t.Home != target &&
			!slices.ContainsFunc(spec.moves, func(m placement.Move) bool {
				return m.Tenant == t.ID
			}) {
			spec.moves = append(spec.moves, placement.Move{
				Tenant: t.ID, Source: t.Home, Target: target, Bytes: t.Bytes, Since: now,
			})
		}
	}
	return spec
}

func anyTenant(random *rand.Rand, i int, cells []placement.Cell) placement.Tenant {
	t := placement.Tenant{
		ID: cell.TenantID(fmt.Sprintf("tenant-%02d", i)), Bytes: random.Int64N(1 << 30),
		Organization: pick(random, "", "", cell.OrganizationID("o1"), cell.OrganizationID("o2")),
	}
	if random.IntN(3) > 0 {
		t.Profile = profile(random.Float64()*3*cell.Unit, random.IntN(24), random.Float64())
	}
	if random.IntN(4) == 0 {
		t.Rules.Require = []placement.Label{{Key: "residency", Value: pick(random, "eu", "us")}}
	}
	if random.IntN(4) == 0 {
		t.Rules.Apart = pick(random, "g1", "g2")
	}
	if random.IntN(10) == 0 {
		t.Rules.Cell = pick(random, cells...).ID
	}
	if random.IntN(5) == 0 {
		t.Rules.ComputeMin = cell.Rate(random.IntN(2 * cell.Unit))
	}
	if random.IntN(5) == 0 {
		t.Reserved = cell.Rate(random.IntN(2 * cell.Unit))
	}
	if random.IntN(3) > 0 {
		t.Home = pick(random, cells...).ID
		t.Since = now.Add(-time.Duration(random.IntN(100)) * time.Hour)
	}
	return t
}

// demand computes a tenant's demand from its profile.
func (spec *clusterSpec) demand(t placement.Tenant) placement.Day {
	floor := spec.cfg.DemandMin.Max(placement.Load{
		Compute: max(t.Rules.ComputeMin, t.Reserved), Bytes: t.Bytes,
	})
	var d placement.Day
	for h := range d {
		d[h] = t.Profile.Day(floor)[h]
	}
	return d
}

// moving returns the target of a tenant's migration, or "".
func (spec *clusterSpec) moving(id cell.TenantID) cell.ID {
	for _, m := range spec.moves {
		if m.Tenant == id && m.Ended == 0 {
			return m.Target
		}
	}
	return ""
}

// naiveLoad recomputes a cell's load from scratch.
func (spec *clusterSpec) naiveLoad(
	id cell.ID, except cell.TenantID,
) (hours, settled placement.Day, in []placement.Tenant) {
	for _, t := range spec.tenants {
		if t.ID == except {
			continue
		}
		to := spec.moving(t.ID)
		if t.Home == id || to == id {
			hours = hours.Add(spec.demand(t))
			in = append(in, t)
		}
		if to == id || to == "" && t.Home == id {
			settled = settled.Add(spec.demand(t))
		}
	}
	return hours, settled, in
}

// Loads equal sums from scratch, both in a new snapshot and after assumed decisions.
func TestLoadsAreSums(t *testing.T) {
	for seed := range seeds(150) {
		random := rand.New(rand.NewPCG(seed, 1))
		spec := anyClusterSpec(random)
		s := spec.snapshot()
		for step := range 6 {
			for i, l := range s.Loads() {
				hours, settled, in := spec.naiveLoad(l.Cell, "")
				if l.Hours != hours {
					t.Fatalf("seed %d, step %d, %s: load = %v, want %v",
						seed, step, l.Cell, l.Hours, hours)
				}
				if l.Settled != settled {
					t.Fatalf("seed %d, step %d, %s: settled load = %v, want %v",
						seed, step, l.Cell, l.Settled, settled)
				}
				if l.Tenants != len(in) {
					t.Fatalf("seed %d, step %d, %s: tenants = %v, want %v",
						seed, step, l.Cell, l.Tenants, len(in))
				}
				capacity := spec.cells[i].Capacity
				if capacity == (placement.Load{}) {
					capacity = placement.AssumedCapacity()
				}
				if want := settled.Peak().Dominant(capacity); math.Abs(l.Share-want) > 1e-9 {
					t.Fatalf("seed %d: %s has a share of %v, want %v", seed, l.Cell, l.Share, want)
				}
			}
			i := random.IntN(len(spec.tenants))
			target := pick(random, spec.cells...).ID
			s.Assume(placement.Decision{Tenant: spec.tenants[i].ID, Target: target})
			spec.moves = slices.DeleteFunc(spec.moves, func(m placement.Move) bool {
				return m.Tenant == spec.tenants[i].ID
			})
			if spec.tenants[i].Home == "" {
				spec.tenants[i].Home = target
			} else if spec.tenants[i].Home != target {
				spec.moves = append(spec.moves, placement.Move{
					Tenant: spec.tenants[i].ID, Target: target, Since: now,
				})
			}
		}
	}
}

// modelResult is the model's result for a cell: the filter that rejects it, or a score.
type modelResult struct {
	filter string
	score  float64
}

// filter applies every filter except the failure reserve to one cell.
func (spec *clusterSpec) filter(t placement.Tenant, c placement.Cell) modelResult {
	hours, settled, in := spec.naiveLoad(c.ID, t.ID)
	lacks := slices.ContainsFunc(t.Rules.Require, func(l placement.Label) bool {
		return !slices.Contains(c.Labels, l)
	})
	switch {
	case c.Phase != placement.PhaseOpen:
		return modelResult{filter: "phase"}
	case c.Kind == placement.KindDedicated && !spec.owns(t, c, in):
		return modelResult{filter: "kind"}
	case t.Rules.Cell != "" && t.Rules.Cell != c.ID:
		return modelResult{filter: "fixed cell"}
	case lacks:
		return modelResult{filter: "labels"}
	case t.Rules.Apart != "" &&
		slices.ContainsFunc(in, func(o placement.Tenant) bool {
			return o.Rules.Apart == t.Rules.Apart
		}):
		return modelResult{filter: "anti-affinity"}
	case len(in)+1 > spec.cfg.TenantsMax || spec.tooManyOf(t, c, in):
		return modelResult{filter: "blast radius"}
	}
	with := hours.Add(spec.demand(t))
	bound := c.Capacity.Scale(placement.FillMax)
	for h := range with {
		if !fits(with[h], bound) {
			return modelResult{filter: "capacity"}
		}
	}
	return modelResult{score: spec.score(t, c, settled)}
}

func (spec *clusterSpec) owns(t placement.Tenant, c placement.Cell, in []placement.Tenant) bool {
	mine := t.Rules.Cell == c.ID ||
		slices.Contains(c.Labels, placement.Label{
			Key: placement.LabelTenant, Value: string(t.ID),
		}) ||
		t.Organization != "" &&
			slices.Contains(c.Labels, placement.Label{
				Key: placement.LabelOrganization, Value: string(t.Organization),
			})
	return mine && !slices.ContainsFunc(in, func(o placement.Tenant) bool {
		return t.Organization == "" || o.Organization != t.Organization
	})
}

func (spec *clusterSpec) tooManyOf(
	t placement.Tenant, c placement.Cell, in []placement.Tenant,
) bool {
	if t.Organization == "" || c.Kind != placement.KindPooled || len(spec.allowed(t)) < 2 {
		return false
	}
	all, here := 0, 0
	for _, o := range spec.tenants {
		if o.Organization == t.Organization {
			all++
		}
	}
	for _, o := range in {
		if o.Organization == t.Organization {
			here++
		}
	}
	return all >= spec.cfg.OrganizationTenantsMin &&
		float64(here+1) > math.Ceil(placement.OrganizationShareMax*float64(all))
}

// allowed finds the open pooled cells with the labels that a tenant requires.
func (spec *clusterSpec) allowed(t placement.Tenant) (cells []placement.Cell) {
	for _, c := range spec.cells {
		if c.Kind == placement.KindPooled && c.Phase == placement.PhaseOpen &&
			(t.Rules.Cell == "" || t.Rules.Cell == c.ID) &&
			!slices.ContainsFunc(t.Rules.Require, func(l placement.Label) bool {
				return !slices.Contains(c.Labels, l)
			}) {
			cells = append(cells, c)
		}
	}
	return cells
}

func (spec *clusterSpec) capacity(c placement.Cell) placement.Load {
	if c.Capacity == (placement.Load{}) {
		return placement.AssumedCapacity()
	}
	return c.Capacity
}

// score is the sum of the parts as they are documented.
func (spec *clusterSpec) score(
	t placement.Tenant, c placement.Cell, settled placement.Day,
) float64 {
	capacity, mine := spec.capacity(c), spec.demand(t)
	size, share := mine.Peak().Dominant(capacity), settled.Peak().Dominant(capacity)
	after := settled.Add(mine).Peak().Dominant(capacity)
	unit := func(f float64) float64 { return max(0, min(1, f)) }
	large := unit((size - placement.SmallShare) / (placement.LargeShare - placement.SmallShare))
	score := placement.WeightFit * ((1-large)*unit(share) + large*(1-unit(share)))
	score += placement.WeightHours * unit(1-(after-share)/size)
	if t.Home == c.ID {
		score += placement.WeightStability
	}
	if c.Kind == placement.KindDedicated {
		return score + placement.WeightDedicated
	}
	total, n := size, 0.0
	for _, o := range spec.allowed(t) {
		_, there, _ := spec.naiveLoad(o.ID, t.ID)
		total += there.Peak().Dominant(spec.capacity(o))
		n++
	}
	return score - placement.WeightBalance*max(0, after-total/n*(1+placement.Tolerance))
}

// Place matches a model that recomputes every sum and score. Only the failure reserve may reject
// additional cells.
func TestPlaceMatchesBruteForce(t *testing.T) {
	t.Parallel()
	reserved := 0
	for seed := range seeds(150) {
		spec := anyClusterSpec(rand.New(rand.NewPCG(seed, 2)))
		s := spec.snapshot()
		for _, tenant := range spec.tenants {
			d := s.Place(tenant)
			if len(d.Candidates) != len(spec.cells) {
				t.Fatalf("seed %d: %d candidates of %d cells",
					seed, len(d.Candidates), len(spec.cells))
			}
			best, score := math.Inf(-1), math.Inf(-1)
			for n, c := range d.Candidates {
				i := slices.IndexFunc(spec.cells, func(o placement.Cell) bool {
					return o.ID == c.Cell
				})
				want := spec.filter(tenant, spec.cells[i])
				filter, _, _ := strings.Cut(c.Rejected, ":")
				if filter == "failure reserve" && want.filter == "" && spec.cfg.FailureReserve {
					reserved++
					continue
				}
				if filter != want.filter {
					t.Fatalf("seed %d: %s in %s is rejected by %q, want %q\n%v",
						seed, tenant.ID, c.Cell, c.Rejected, want.filter, d)
				}
				if filter != "" {
					continue
				}
				parts := 0.0
				for _, p := range c.Parts {
					parts += p.Value
				}
				if math.Abs(c.Score-want.score) > 1e-6 {
					t.Fatalf("seed %d, %s in %s: score = %v, want %v",
						seed, tenant.ID, c.Cell, c.Score, want.score)
				}
				if math.Abs(parts-c.Score) > 1e-6 {
					t.Fatalf("seed %d, %s in %s: sum of %v = %v, want %v",
						seed, tenant.ID, c.Cell, c.Parts, parts, c.Score)
				}
				best = max(best, want.score)
				if n == 0 {
					score = want.score
				}
			}
			if want := !math.IsInf(best, -1); (d.Target != "") != want {
				t.Fatalf("seed %d: target = %q, want having one to be %t\n%v",
					seed, d.Target, want, d)
			}
			if d.Target != "" && d.Target != d.Candidates[0].Cell {
				t.Fatalf("seed %d: target = %s, want the first candidate\n%v", seed, d.Target, d)
			}
			if d.Target != "" && score < best-1e-6 {
				t.Fatalf("seed %d: target's score = %v, want %v\n%v", seed, score, best, d)
			}
		}
	}
	if reserved == 0 {
		t.Error("the reserve never rejected anything: nothing was compared")
	}
}

// A cell that is skipped because of its score's upper bound is never the best.
func TestPruningKeepsTheBestCell(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 3))
	spec := &clusterSpec{
		cfg: placement.DefaultConfig(), cells: pooled(40, placement.Load{Compute: 20 * cell.Unit}),
	}
	spec.cfg.FailureReserve = false
	spec.tenants = zipf(random, 150, 0.8, 300*cell.Unit)
	for i := range spec.tenants {
		if i%3 > 0 {
			spec.tenants[i].Home = pick(random, spec.cells...).ID
		}
	}
	s := spec.snapshot()
	for _, tenant := range spec.tenants[:testenv.Size(3, 12)] {
		d := s.Place(tenant)
		best := math.Inf(-1)
		for _, c := range spec.cells {
			if v := spec.filter(tenant, c); v.filter == "" {
				best = max(best, v.score)
			}
		}
		others := 0
		for _, o := range d.Others {
			others += o.Cells
		}
		if len(d.Candidates)+others != len(spec.cells) {
			t.Fatalf("candidates and others = %v, want %v",
				len(d.Candidates)+others, len(spec.cells))
		}
		if n := len(d.Candidates); n > placement.CandidatesMax {
			t.Fatalf("got %d candidates, want at most %d", n, placement.CandidatesMax)
		}
		if want := !math.IsInf(best, -1); (d.Target != "") != want {
			t.Fatalf("%s: target = %q, want having one to be %t", tenant.ID, d.Target, want)
		}
		if d.Target != "" && math.Abs(d.Candidates[0].Score-best) > 1e-6 {
			t.Fatalf("%s: best score = %v, want %v", tenant.ID, d.Candidates[0].Score, best)
		}
	}
}

// allQueries returns the results of all queries of a snapshot, as text.
func allQueries(s *placement.Snapshot, spec *clusterSpec) string {
	var b strings.Builder
	plans := []placement.Plan{s.PlaceAll(), s.Rebalance()}
	for _, c := range slices.SortedFunc(slices.Values(spec.cells),
		func(a, b placement.Cell) int { return strings.Compare(string(a.ID), string(b.ID)) }) {
		plan, err := s.Evacuate(c.ID)
		if err != nil {
			panic(err)
		}
		plans = append(plans, plan)
	}
	for _, p := range plans {
		for _, d := range p.Decisions {
			b.WriteString(d.String())
		}
		fmt.Fprintln(&b, p.Held, p.ImbalanceBefore, p.ImbalanceAfter)
	}
	b.WriteString(findings(s.Check()))
	b.WriteString(whales(s.Whales()))
	for _, l := range s.Loads() {
		fmt.Fprintln(&b, l)
	}
	for _, t := range slices.SortedFunc(slices.Values(spec.tenants),
		func(a, b placement.Tenant) int { return strings.Compare(string(a.ID), string(b.ID)) }) {
		b.WriteString(s.Place(t).String())
	}
	return b.String()
}

// Results depend neither on the order of the inputs nor on earlier queries.
func TestOrderDoesNotMatter(t *testing.T) {
	for seed := range seeds(150) {
		random := rand.New(rand.NewPCG(seed, 4))
		spec := anyClusterSpec(random)
		s := spec.snapshot()
		first := allQueries(s, spec)
		if again := allQueries(s, spec); again != first {
			t.Fatalf("seed %d: asked again\n%s\nfirst\n%s", seed, again, first)
		}
		shuffled := &clusterSpec{
			cfg: spec.cfg, cells: slices.Clone(spec.cells), tenants: slices.Clone(spec.tenants),
			moves: slices.Clone(spec.moves),
		}
		random.Shuffle(len(spec.cells), func(i, j int) {
			shuffled.cells[i], shuffled.cells[j] = shuffled.cells[j], shuffled.cells[i]
		})
		random.Shuffle(len(spec.tenants), func(i, j int) {
			shuffled.tenants[i], shuffled.tenants[j] = shuffled.tenants[j], shuffled.tenants[i]
		})
		random.Shuffle(len(spec.moves), func(i, j int) {
			shuffled.moves[i], shuffled.moves[j] = shuffled.moves[j], shuffled.moves[i]
		})
		if other := allQueries(shuffled.snapshot(), shuffled); other != first {
			t.Fatalf("seed %d: in another order\n%s\nfirst\n%s", seed, other, first)
		}
	}
}

// Every planned move obeys the rules, fits beside the earlier moves, and stays within the budget.
func TestPlansKeepTheRules(t *testing.T) {
	t.Parallel()
	placed, moved := 0, 0
	for seed := range seeds(400) {
		spec := anyClusterSpec(rand.New(rand.NewPCG(seed, 5)))
		spec.cfg.MovesMax, spec.cfg.MoveBytesMax = 3, 1<<30
		s := spec.snapshot()
		evacuated := spec.cells[int(seed)%len(spec.cells)].ID
		evacuation, err := s.Evacuate(evacuated)
		if err != nil {
			t.Fatal(err)
		}
		for _, plan := range []placement.Plan{s.PlaceAll(), s.Rebalance(), evacuation} {
			during := &clusterSpec{
				cfg: spec.cfg, cells: slices.Clone(spec.cells), tenants: slices.Clone(spec.tenants),
				moves: slices.Clone(spec.moves),
			}
			// An evacuation cordons its cell before anybody moves.
			if len(plan.Decisions) > 0 && plan.Decisions[0].Reason == placement.ReasonEvacuate {
				during.cells[int(seed)%len(spec.cells)].Phase = placement.PhaseCordoned
			}

			moves, bytes := 0, int64(0)
			for _, d := range plan.Decisions {
				i := slices.IndexFunc(during.tenants,
					func(t placement.Tenant) bool { return t.ID == d.Tenant })
				if d.Target == "" {
					continue
				}
				if d.Target == d.Source {
					t.Fatalf("seed %d: target = %s, want another cell than the source\n%v",
						seed, d.Target, d)
				}
				if d.Reason == placement.ReasonEvacuate && d.Target == evacuated {
					t.Fatalf("seed %d: target = %s, want another cell than the evacuated one\n%v",
						seed, d.Target, d)
				}
				j := slices.IndexFunc(spec.cells,
					func(c placement.Cell) bool { return c.ID == d.Target })
				if v := during.filter(during.tenants[i], spec.cells[j]); v.filter != "" {
					t.Fatalf("seed %d: rejected by %s\n%v", seed, v.filter, d)
				}
				if d.Reason == placement.ReasonPlace {
					placed++
					during.tenants[i].Home = d.Target
					continue
				}
				moves, bytes = moves+1, bytes+d.Bytes
				during.moves = append(during.moves, placement.Move{
					Tenant: d.Tenant, Target: d.Target,
				})
				if d.Reason == placement.ReasonRebalance && d.Text == "" {
					t.Fatalf("seed %d: no reason\n%v", seed, d)
				}
			}
			before := len(spec.moves)
			if len(plan.Decisions) > 0 && plan.Decisions[0].Reason != placement.ReasonEvacuate &&
				moves > 0 && moves+before > 3 {
				t.Fatalf("seed %d: %d new and %d running moves, want at most 3 in total",
					seed, moves, before)
			}
			moved += moves
			if bytes > 1<<30 && plan.Decisions[0].Reason != placement.ReasonEvacuate {
				t.Fatalf("seed %d: %d bytes", seed, bytes)
			}
		}
	}
	if placed < 100 {
		t.Errorf("%d tenants were placed, want at least 100", placed)
	}
	if moved < 100 {
		t.Errorf("%d tenants were moved, want at least 100", moved)
	}
}

// fits reports whether l is within capacity. A capacity of 0 means unlimited.
func fits(l, capacity placement.Load) bool { return l.Dominant(capacity) <= 1 }
