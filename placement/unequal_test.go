package placement_test

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
)

// Each cell has tenants in proportion to its slots, and uses 80% or 40% of them.
func TestEquallyBusyCellsStayAsTheyAre(t *testing.T) {
	shared := placement.Cell{Measured: 8 * cell.Unit}
	pinned := func(slots cell.Rate) placement.Cell {
		return placement.Cell{Measured: slots * cell.Unit, PinnedWorkers: true}
	}
	zoned := placement.Cell{Measured: 32 * cell.Unit, SeparateWorkers: true}

	for name, cells := range map[string][]placement.Cell{
		"one has pinned workers": {pinned(8), shared},
		"a large pinned cell":    {pinned(64), shared, shared},
		"unequal pinned cells":   {pinned(64), pinned(8)},
		"a fleet for each zone":  {zoned, zoned, shared, shared},
		"one declares compute":   {{Measured: shared.Measured, Capacity: compute(8)}, shared},
	} {
		for _, sample := range []placement.Sample{working(1, 0.4), uncounted(working(1, 0.2))} {
			spec := sharedCluster(len(cells))
			for i, c := range cells {
				c.ID, c.Kind, c.Phase = spec.cells[i].ID, placement.KindPooled, placement.PhaseOpen
				spec.cells[i] = c

				slots := int(c.Measured / cell.Unit)
				spec.populate(2*slots, placement.Tenant{Home: c.ID, Profile: lasting(24, sample)})
				spec.populate(5*slots, placement.Tenant{Home: c.ID})
			}

			if plan := spec.snapshot().Rebalance(); len(plan.Decisions) > 0 || plan.ImbalanceBefore > 1.01 {
				t.Errorf("%s (counted: %t): %d moves at an imbalance of %.2f, want none at 1",
					name, sample.Counted, len(plan.Decisions), plan.ImbalanceBefore)
			}
		}
	}
}

func TestOverloadedCellAttractsNoTenants(t *testing.T) {
	stored := working(1, 0.1)
	stored.Average.Bytes = 1000 << 20

	for name, c := range map[string]struct {
		resident placement.Sample
		storage  *placement.Storage
	}{
		"jobs":    {resident: working(1500, 1)},
		"backlog": {resident: stored},
		"disk":    {storage: &placement.Storage{ArrivalMax: placement.Space{Memory: 1 << 30}}},
		"memory":  {storage: &placement.Storage{ArrivalMax: placement.Space{Disk: 1 << 30}}},
	} {
		t.Run(name, func(t *testing.T) {
			spec := sharedCluster(2)
			spec.cells[1].Storage = c.storage
			spec.populate(100, placement.Tenant{Home: "c0", Profile: lasting(48, working(0, 0))})
			spec.populate(1, placement.Tenant{Home: "c1", Profile: lasting(48, c.resident)})

			if moves := spec.converge(t); moves > 0 {
				t.Errorf("%d tenants moved, want none", moves)
			}
			if d := spec.snapshot().Place(placement.Tenant{ID: "new"}); d.Target != "c0" {
				t.Errorf("a newcomer goes to %q, want c0", d.Target)
			}

			spec.cells[0].Phase = placement.PhaseCordoned
			if d := spec.snapshot().Place(placement.Tenant{ID: "new"}); d.Target != "c1" {
				t.Errorf("with no other cell open, a newcomer goes to %q, want c1", d.Target)
			}
		})
	}
}

// The whale was busy yesterday, and the count of jobs began in the quiet of the evening.
func TestWhaleDoesNotReturnOnAPartlyCountedDay(t *testing.T) {
	spec := sharedCluster(2)
	spec.cfg.ReturnDays = 1
	spec.cells[1].Kind = placement.KindDedicated

	midnight := placement.HourMax.Of(now) / placement.HoursPerDay * placement.HoursPerDay
	profile := placement.Profile{}.
		Record(midnight-12, uncounted(working(150, 8))).
		Record(midnight-1, working(0, 0))
	spec.populate(1, placement.Tenant{Home: "c1", Profile: profile})

	if got := spec.snapshot().Whales(); len(got) > 0 {
		t.Errorf("want no proposal, got %v", got)
	}
}

// The new cell is at first the backup of most tenants, so the failure reserve slows its filling.
// Beside cells above FillMax it can take over two days, because the reserve leaves almost no space.
func TestNewCellFillsBesideNearlyFullCells(t *testing.T) {
	for full := 1; full <= 5; full++ {
		for _, percent := range []float64{70, 85} {
			spec := sharedCluster(full + 1)
			for i := range spec.cells {
				spec.cells[i].Capacity = compute(16)
			}
			profile := lasting(48, working(0.1, 16*percent/100/120))
			for _, c := range spec.cells[:full] {
				spec.populate(120, placement.Tenant{Home: c.ID, Profile: profile})
			}

			for range 2 * placement.HoursPerDay {
				spec.carryOut(spec.snapshot().Rebalance())
			}
			got, mean := spec.snapshot().Loads()[full].Tenants, 120*full/(full+1)
			if got < mean*80/100 {
				t.Errorf("beside %d cells at %v%%, the new cell has %d tenants, want 80%% of %d; held: %q",
					full, percent, got, mean, spec.snapshot().Rebalance().Held)
			}
		}
	}
}

func TestLevelingKeepsWorkersAndReplicas(t *testing.T) {
	for name, change := range map[string]func([]placement.Cell){
		"workers":  func(cells []placement.Cell) { cells[0].Uncovered = []cell.ID{"c1"} },
		"replicas": func(cells []placement.Cell) { cells[1].Replicas = 1 },
		"groups":   func(cells []placement.Cell) { cells[1].Groups, cells[1].Hand = 8, 1 },
	} {
		t.Run(name, func(t *testing.T) {
			spec := sharedCluster(3)
			for i := range spec.cells {
				spec.cells[i].Replicas = 3
			}
			change(spec.cells)
			spec.cells[2].Uncovered = spec.cells[0].Uncovered
			spec.populate(120, placement.Tenant{Home: "c0"})

			spec.converge(t)
			spec.checkTenants(t, 60, 0, 60)

			held := spec.snapshot().Rebalance().Held
			if !strings.Contains(strings.Join(held, "\n"), "could lose workers or replicas") {
				t.Errorf("held = %q, want it to say why c1 stays empty", held)
			}
		})
	}
}

func TestPlanNamesMissingWorkersBesideAPeak(t *testing.T) {
	spec := sharedCluster(2)
	spec.cells[0].PinnedWorkers, spec.cells[0].Uncovered = true, []cell.ID{"c1"}
	spec.populate(100, placement.Tenant{Home: "c0", Profile: lasting(48, working(0.1, 0.1))})

	held := spec.snapshot().Rebalance().Held
	if !strings.Contains(strings.Join(held, "\n"), "100 that could lose workers") {
		t.Errorf("held = %q, want it to say why c1 stays empty", held)
	}
}

func TestLevelingRespectsDeclaredStorage(t *testing.T) {
	for name, sizes := range map[string][2]placement.Load{
		"bytes": {{Bytes: 64 << 30}, {Bytes: 8 << 30}},
		"jobs":  {{Jobs: 800_000}, {Jobs: 100_000}},
	} {
		t.Run(name, func(t *testing.T) {
			spec := sharedCluster(2)
			spec.cells[0].Capacity, spec.cells[1].Capacity = sizes[0], sizes[1]
			spec.populate(180, placement.Tenant{Home: "c0"})

			spec.converge(t)
			spec.checkTenants(t, 160, 20)
		})
	}
}

// The dedicated cell may have pinned workers, which would not follow the whale to the pool.
func TestWhaleThatNeedsManySlotsKeepsItsCell(t *testing.T) {
	for name, whale := range map[string]placement.Tenant{
		"long jobs":     {Profile: lasting(10*24, working(0.01, 30))},
		"a reservation": {Profile: lasting(10*24, working(0, 0)), Reserved: 30 * cell.Unit},
	} {
		spec := sharedCluster(2)
		spec.cells[1].Kind, whale.Home = placement.KindDedicated, "c1"
		spec.populate(1, whale)

		if got := spec.snapshot().Whales(); len(got) > 0 {
			t.Errorf("%s: want no proposal, got %v", name, got)
		}
	}
}

func TestPlanNamesWhatKeepsANewCellEmpty(t *testing.T) {
	for name, c := range map[string]struct {
		old           placement.Cell
		text, command string
	}{
		"upgraded": {
			placement.Cell{MayBePinned: true},
			"c0 may have pinned workers", "fairlead cell update --pinned-workers=false c0",
		},
		"labels":   {placement.Cell{Uncovered: []cell.ID{"c1"}}, "another label", "fairlead cell get c1"},
		"replicas": {placement.Cell{Replicas: 3}, "fewer replicas", "fairlead cell get c1"},

		"runs on pinned workers": {old: placement.Cell{MayBePinned: true, PinnedWorkers: true}},
		"nothing":                {},
	} {
		spec := sharedCluster(2)
		c.old.ID, c.old.Kind, c.old.Phase = "c0", placement.KindPooled, placement.PhaseOpen
		spec.cells[0] = c.old
		spec.populate(20, placement.Tenant{Home: "c0"})

		got := spec.snapshot().Rebalance().Obstacles
		named := len(got) == 1 && strings.Contains(got[0].Text, c.text) && got[0].Command == c.command
		if (c.text == "" && len(got) > 0) || (c.text != "" && !named) {
			t.Errorf("%s: obstacles = %q, want %q with %q", name, got, c.text, c.command)
		}
	}
}

// The workers have the labels of both zones, but the labels rule out leveling.
func TestPeaksAreRelievedBetweenZones(t *testing.T) {
	spec := sharedCluster(2)
	spec.cells[0].Uncovered, spec.cells[1].Uncovered = []cell.ID{"c1"}, []cell.ID{"c0"}
	spec.populate(8, placement.Tenant{Home: "c0", Profile: lasting(48, working(0.5, 1))})

	spec.converge(t)
	if got := spec.snapshot().Loads()[1].Tenants; got < 3 {
		t.Errorf("the new cell has %d of 8 busy tenants, want at least 3", got)
	}
}

func TestLabelOfADedicatedCellDoesNotDivideThePool(t *testing.T) {
	spec := sharedCluster(3)
	spec.cells[2].Kind = placement.KindDedicated
	spec.cells[0].Uncovered, spec.cells[1].Uncovered = []cell.ID{"c2"}, []cell.ID{"c2"}
	spec.populate(8, placement.Tenant{Home: "c0", Profile: lasting(48, working(0.5, 1))})
	spec.populate(8, placement.Tenant{Home: "c1", Profile: lasting(48, working(0.5, 0.1))})

	if moves := spec.converge(t); moves > 0 {
		t.Errorf("%d tenants moved for slot time on shared workers", moves)
	}
}

// Between zones, the relief of a harmless peak stands in for leveling, with the same exceptions.
func TestLabelsDoNotLiftTheExceptionsOfLeveling(t *testing.T) {
	for name, c := range map[string]struct {
		change func(home, target *placement.Cell)
		chosen bool
	}{
		"pinned workers at home":   {change: func(home, _ *placement.Cell) { home.MayBePinned = true }},
		"pinned workers elsewhere": {change: func(_, to *placement.Cell) { to.MayBePinned = true }},
		"fewer replicas":           {change: func(home, _ *placement.Cell) { home.Replicas = 3 }},
		"other worker groups":      {change: func(_, to *placement.Cell) { to.Groups = 8 }},
		"an operator's choice":     {chosen: true},
	} {
		spec := sharedCluster(2)
		spec.cells[0].Uncovered, spec.cells[1].Uncovered = []cell.ID{"c1"}, []cell.ID{"c0"}
		spec.populate(8, placement.Tenant{Home: "c0", Profile: lasting(48, working(0.5, 1))})
		if c.change != nil {
			c.change(&spec.cells[0], &spec.cells[1])
		}

		s := spec.snapshot()
		if c.chosen {
			for i := range spec.tenants {
				s.MovedByOperator(spec.tenants[i].ID)
			}
		}
		if plan := s.Rebalance(); len(plan.Decisions) > 0 || len(plan.Held) == 0 {
			t.Errorf("%s: %d tenants move, and the plan holds %q", name, len(plan.Decisions), plan.Held)
		}
	}
}

func TestPeakReliefBetweenZonesKeepsResidency(t *testing.T) {
	eu := []placement.Label{{Key: "residency", Value: "eu"}}
	spec := sharedCluster(2)
	spec.cells[0].Labels = eu
	spec.cells[0].Uncovered, spec.cells[1].Uncovered = []cell.ID{"c1"}, []cell.ID{"c0"}
	spec.populate(8, placement.Tenant{
		Home: "c0", Rules: placement.Rules{Require: eu}, Profile: lasting(48, working(0.5, 1)),
	})

	if moves := spec.converge(t); moves > 0 {
		t.Errorf("%d tenants left their region", moves)
	}
}
