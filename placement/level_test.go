package placement_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
	"github.com/fairlead/fairlead/placement"
)

// sharedCluster returns empty cells that have 16 slots each of one fleet.
func sharedCluster(cells int) *clusterSpec {
	return &clusterSpec{
		cfg: placement.DefaultConfig(), cells: sharedCells(cells, cell.Rate(16*cells)*cell.Unit),
	}
}

// working returns an hour in which a tenant starts some jobs a second and holds some slots.
func working(jobRate, slots float64) placement.Sample {
	return placement.Sample{
		Average: compute(slots), P95: compute(slots), Started: int64(jobRate * 3600), Counted: true,
	}
}

// uncounted returns the sample as an older cell reports it.
func uncounted(s placement.Sample) placement.Sample {
	s.Started, s.Counted = 0, false
	return s
}

// lasting returns the profile of a tenant whose last hours were all alike.
func lasting(hours int64, s placement.Sample) (p placement.Profile) {
	for ago := hours; ago > 0; ago-- {
		p = p.Record(placement.HourMax.Of(now)-ago, s)
	}
	return p
}

// populate adds n copies of a tenant, and returns the ID of the last.
func (spec *clusterSpec) populate(n int, t placement.Tenant) cell.TenantID {
	for range n {
		t.ID = cell.TenantID(fmt.Sprintf("t%06d", len(spec.tenants)))
		spec.tenants = append(spec.tenants, t)
	}
	return t.ID
}

// carryOut completes the moves of a plan. It starts no cool-down, which would hide a move back.
func (spec *clusterSpec) carryOut(plan placement.Plan) {
	for _, d := range plan.Decisions {
		spec.tenants[numberOf(d.Tenant)].Home = d.Target
	}
}

// converge carries out plans until one is empty, which must take at most a day's budgets. It returns
// the number of moves.
func (spec *clusterSpec) converge(t *testing.T) (moves int) {
	t.Helper()
	for range placement.HoursPerDay {
		plan := spec.snapshot().Rebalance()
		if len(plan.Decisions) == 0 {
			return moves
		}
		spec.carryOut(plan)
		moves += len(plan.Decisions)
	}

	t.Fatalf("tenants still move after a day and %d moves", moves)
	return moves
}

// checkTenants checks that each cell has the wanted number of tenants, give or take 15%.
func (spec *clusterSpec) checkTenants(t *testing.T, want ...int) {
	t.Helper()
	for i, l := range spec.snapshot().Loads() {
		if 100*max(l.Tenants-want[i], want[i]-l.Tenants) > 15*want[i] {
			t.Errorf("%s has %d tenants, want about %d", l.Cell, l.Tenants, want[i])
		}
	}
}

func TestNewCellFills(t *testing.T) {
	small := working(0.1, 0.112) // 120 of them take 84% of 16 slots
	for name, c := range map[string]struct {
		sample   placement.Sample
		declared [2]float64
		pinned   bool
		want     int // of 120 tenants
	}{
		"idle tenants":      {sample: working(0, 0), want: 60},
		"shared workers":    {sample: small, want: 60},
		"pinned workers":    {sample: small, pinned: true, want: 60},
		"no count of jobs":  {sample: uncounted(small), want: 60},
		"declared compute":  {sample: small, declared: [2]float64{16, 16}, want: 60},
		"only one declares": {sample: small, declared: [2]float64{200, 0}, want: 60},
		"a larger cell":     {sample: small, declared: [2]float64{16, 48}, want: 90},
	} {
		t.Run(name, func(t *testing.T) {
			spec := sharedCluster(2)
			for i, slots := range c.declared {
				spec.cells[i].Capacity, spec.cells[i].PinnedWorkers = compute(slots), c.pinned
			}
			spec.populate(120, placement.Tenant{Home: "c0", Profile: lasting(48, c.sample)})

			if plan := spec.snapshot().Rebalance(); plan.ImbalanceAfter >= plan.ImbalanceBefore {
				t.Errorf("the imbalance goes from %v to %v", plan.ImbalanceBefore, plan.ImbalanceAfter)
			}
			if moves := spec.converge(t); moves > c.want {
				t.Errorf("%d moves, want at most %d", moves, c.want)
			}
			spec.checkTenants(t, 120-c.want, c.want)
		})
	}
}

func TestNewCellFillsBesideTenThousandTenantsInADay(t *testing.T) {
	testenv.NeedFull(t, "it repeats a smaller test at a large size")
	t.Parallel()
	spec := sharedCluster(2)
	spec.populate(10_000, placement.Tenant{Home: "c0", Profile: lasting(48, working(0.01, 0.001))})

	spec.converge(t)
	spec.checkTenants(t, 5000, 5000)
}

func TestNewCellFillsWhenTheReserveIsExhausted(t *testing.T) {
	for name, sample := range map[string]placement.Sample{
		"by tenants": working(0, 0), "by compute": working(0.1, 0.112),
	} {
		for full := 2; full <= 4; full++ {
			t.Run(fmt.Sprint(name, " ", full), func(t *testing.T) {
				spec := sharedCluster(full + 1)
				if sample.Started == 0 {
					spec.cfg.TenantsMax = 120
				}
				for i := range spec.cells {
					spec.cells[i].Capacity = compute(16)
				}
				for _, c := range spec.cells[:full] {
					spec.populate(120, placement.Tenant{Home: c.ID, Profile: lasting(48, sample)})
				}

				spec.converge(t)
				got, mean := spec.snapshot().Loads()[full].Tenants, 120*full/(full+1)
				if got < mean*80/100 {
					t.Errorf("the new cell has %d tenants, want at least 80%% of %d", got, mean)
				}
			})
		}
	}
}

// Two cells have as many tenants, but the active ones of the first are heavier in one respect.
func TestWhichDifferencesAreLeveled(t *testing.T) {
	light, busy, slow, stored := working(1, 0.02), working(5, 0.02), working(1, 0.1), working(1, 0.02)
	stored.Average.Bytes, stored.P95.Bytes = 3<<20, 3<<20

	var interrupted placement.Profile
	for ago := int64(96); ago > 0; ago-- {
		if ago > 60 || ago < 5 {
			interrupted = interrupted.Record(placement.HourMax.Of(now)-ago, light)
		}
	}

	for name, c := range map[string]struct {
		first, second placement.Profile
		pinned        bool
		want          string // the measure that is leveled, if any
	}{
		"jobs":               {lasting(48, busy), lasting(48, light), false, "jobs"},
		"bytes":              {lasting(48, stored), lasting(48, light), false, "bytes"},
		"pinned slots":       {lasting(48, slow), lasting(48, light), true, "slots"},
		"shared slots":       {lasting(48, slow), lasting(48, light), false, ""},
		"a small difference": {lasting(48, working(1.15, 0.02)), lasting(48, light), false, ""},
		"less than a day":    {lasting(23, busy), lasting(23, light), false, ""},
		"one older cell":     {lasting(48, busy), lasting(48, uncounted(busy)), false, ""},
		"two older cells":    {lasting(48, uncounted(slow)), lasting(48, uncounted(light)), false, ""},
		"missing hours":      {lasting(96, light), interrupted, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			spec := sharedCluster(2)
			spec.cells[0].PinnedWorkers, spec.cells[1].PinnedWorkers = c.pinned, c.pinned
			spec.populate(100, placement.Tenant{Home: "c0", Profile: c.first})
			spec.populate(100, placement.Tenant{Home: "c1", Profile: c.second})
			spec.populate(100, placement.Tenant{Home: "c0"})
			spec.populate(100, placement.Tenant{Home: "c1"})

			plan := spec.snapshot().Rebalance()
			if (len(plan.Decisions) > 0) != (c.want != "") {
				t.Fatalf("%d moves, want the plan to level %q", len(plan.Decisions), c.want)
			}
			if c.want != "" && !strings.HasPrefix(plan.Decisions[0].Text, "evens out "+c.want) {
				t.Errorf("want a move that evens out %s, got\n%v", c.want, plan.Decisions[0])
			}
			if c.want != "" && plan.ImbalanceAfter > 1.35 {
				t.Errorf("imbalance after the plan = %.2f, want at most 1.35", plan.ImbalanceAfter)
			}
			spec.converge(t)
		})
	}
}

func TestSmallRegionIsLeveledBesideALargeOne(t *testing.T) {
	spec := sharedCluster(3)
	eu, us := []placement.Label{{Key: "in", Value: "eu"}}, []placement.Label{{Key: "in", Value: "us"}}
	spec.cells[0].Labels, spec.cells[1].Labels, spec.cells[2].Labels = us, eu, eu
	spec.populate(2000, placement.Tenant{Home: "c0", Rules: placement.Rules{Require: us}})
	spec.populate(60, placement.Tenant{Home: "c1", Rules: placement.Rules{Require: eu}})

	spec.converge(t)
	spec.checkTenants(t, 2000, 30, 30)
}

func TestLevelingLeavesTenantsThatMayNotMove(t *testing.T) {
	spec := sharedCluster(2)
	for _, home := range []cell.ID{"c0", "c1"} {
		spec.populate(1, placement.Tenant{Home: home, Rules: placement.Rules{Apart: "rivals"}})
		spec.populate(10, placement.Tenant{Home: home, Organization: "giant"})
	}
	spec.populate(20, placement.Tenant{Home: "c0", Rules: placement.Rules{Cell: "c0"}})
	spec.populate(20, placement.Tenant{Home: "c0", Since: now.Add(-time.Hour)})
	free := spec.populate(1, placement.Tenant{Home: "c0"})

	plan := spec.snapshot().Rebalance()
	if len(plan.Decisions) != 1 || plan.Decisions[0].Tenant != free {
		t.Errorf("want only %s to move, got %v", free, plan.Decisions)
	}
	for _, want := range []string{"20 that arrived less than", "11 that no other cell can take"} {
		if !strings.Contains(fmt.Sprint(plan.Held), want) {
			t.Errorf("held = %q, want it to say %q", plan.Held, want)
		}
	}
}

func TestEvacuationSpreadsTenantsAndJobs(t *testing.T) {
	spec := sharedCluster(4)
	spec.populate(6, placement.Tenant{Home: "c0", Profile: lasting(48, working(50, 0.01))})
	spec.populate(294, placement.Tenant{Home: "c0", Profile: lasting(48, working(0.1, 0.02))})

	plan, err := spec.snapshot().Evacuate("c0")
	if err != nil {
		t.Fatal(err)
	}
	if plan.ImbalanceAfter > 1.05 {
		t.Errorf("imbalance = %.2f, want at most 1.05", plan.ImbalanceAfter)
	}
}

func TestSmallMovesLeaveTheBudgetForAWhale(t *testing.T) {
	spec := sharedCluster(3)
	spec.cells[2].Kind, spec.cells[2].Spare = placement.KindDedicated, true
	spec.populate(1000, placement.Tenant{Home: "c0"})
	for _, d := range spec.snapshot().Rebalance().Decisions {
		spec.moves = append(spec.moves, placement.Move{Tenant: d.Tenant, Target: d.Target, Since: now})
	}
	if len(spec.moves) != spec.cfg.SmallMovesMax {
		t.Fatalf("%d moves, want %d", len(spec.moves), spec.cfg.SmallMovesMax)
	}

	whale := spec.populate(1, placement.Tenant{Home: "c0", Profile: lasting(6, working(150, 1))})
	if got := spec.snapshot().Rebalance().Decisions; len(got) != 1 || got[0].Tenant != whale {
		t.Errorf("want only the whale to move, got %v", got)
	}
}

// Migrations that an operator applies keep their records for a rollback window of a day.
func TestRollbackWindowsLimitSmallMoves(t *testing.T) {
	spec := sharedCluster(2)
	spec.populate(3000, placement.Tenant{Home: "c0"})
	for _, moved := range spec.tenants[:490] {
		spec.moves = append(spec.moves, placement.Move{
			Tenant: moved.ID, Target: "c1", Since: now.Add(-2 * time.Hour), CutOver: true,
		})
	}

	plan := spec.snapshot().Rebalance()
	if len(plan.Decisions) != 10 || !strings.Contains(fmt.Sprint(plan.Held), "500 migrations") {
		t.Errorf("%d moves, held %q; want 10, and the limit of 500", len(plan.Decisions), plan.Held)
	}
}

// BenchmarkLevel plans an hour's moves to a new cell beside 50,000 tenants.
func BenchmarkLevel(b *testing.B) {
	spec := sharedCluster(11)
	for _, c := range spec.cells[:10] {
		spec.populate(5000, placement.Tenant{Home: c.ID, Profile: lasting(48, working(0.01, 0.001))})
	}

	s := spec.snapshot()
	for b.Loop() {
		s.Rebalance()
	}
}
