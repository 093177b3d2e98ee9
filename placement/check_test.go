package placement_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
)

// survives tries every way to place the tenants of a lost cell in the others.
func (spec *clusterSpec) survives(lost placement.Cell) bool {
	var tenants []placement.Tenant
	for _, t := range spec.tenants {
		if t.Home == lost.ID && t.Rules.Cell == "" {
			tenants = append(tenants, t)
		}
	}
	homes := map[cell.ID][]placement.Tenant{}
	for _, t := range spec.tenants {
		if t.Home != lost.ID {
			homes[t.Home] = append(homes[t.Home], t)
		}
	}
	var place func(n int) bool
	place = func(n int) bool {
		if n == len(tenants) {
			return true
		}
		t := tenants[n]
		for _, c := range spec.allowed(t) {
			if c.ID == lost.ID || len(homes[c.ID]) >= spec.cfg.TenantsMax ||
				t.Rules.Apart != "" && slices.ContainsFunc(homes[c.ID],
					func(o placement.Tenant) bool { return o.Rules.Apart == t.Rules.Apart }) {
				continue
			}
			load := spec.demand(t)
			for _, o := range homes[c.ID] {
				load = load.Add(spec.demand(o))
			}
			if slices.ContainsFunc(load[:],
				func(l placement.Load) bool { return !fits(l, c.Capacity) }) {
				continue
			}
			homes[c.ID] = append(homes[c.ID], t)
			if place(n + 1) {
				return true
			}
			homes[c.ID] = homes[c.ID][:len(homes[c.ID])-1]
		}
		return false
	}
	return place(0)
}

// Check reports a cell's loss exactly if an exhaustive search cannot place its tenants.
func TestCheckMatchesBruteForce(t *testing.T) {
	can, cannot := 0, 0
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 10))
		spec := &clusterSpec{
			cfg:   placement.DefaultConfig(),
			cells: pooled(2+random.IntN(3), placement.Load{Compute: 10 * cell.Unit}),
		}
		spec.cfg.TenantsMax = pick(random, 3, 6, 100)
		for i := range spec.cells {
			spec.cells[i].Labels = []placement.Label{{
				Key: "zone", Value: pick(random, "1", "2", "2"),
			}}
		}
		for i := range 2 + random.IntN(7) {
			tenant := placement.Tenant{
				ID: cell.TenantID(fmt.Sprintf("t%d", i)), Home: pick(random, spec.cells...).ID,
			}
			tenant.Profile = profile(random.Float64()*5*cell.Unit, random.IntN(24),
				random.Float64())
			if random.IntN(4) == 0 {
				tenant.Rules.Apart = pick(random, "g1", "g2")
			}
			if random.IntN(6) == 0 {
				tenant.Rules.Require = []placement.Label{{Key: "zone", Value: "2"}}
			}
			spec.tenants = append(spec.tenants, tenant)
		}
		found := spec.snapshot().Check()
		for _, c := range spec.cells {
			lost := slices.ContainsFunc(found, func(f placement.Finding) bool {
				return f.Lost == c.ID
			})
			survives := spec.survives(c)
			if lost == survives {
				t.Fatalf("seed %d: the loss of %s: survives %t, found\n%s",
					seed, c.ID, survives, findings(found))
			}
			if survives {
				can++
			} else {
				cannot++
			}
		}
	}
	if can < 200 {
		t.Errorf("%d losses were survivable, want at least 200", can)
	}
	if cannot < 200 {
		t.Errorf("%d losses were not survivable, want at least 200", cannot)
	}
}

// validPlacement returns a valid placement of varied tenants in two regions, with capacity to lose
// one cell.
func validPlacement(t *testing.T, seed uint64) (*clusterSpec, *rand.Rand) {
	t.Helper()
	random := rand.New(rand.NewPCG(seed, 11))
	spec := &clusterSpec{
		cfg:   placement.DefaultConfig(),
		cells: pooled(8, placement.Load{Compute: 10 * cell.Unit, Jobs: 1000, Bytes: 10 << 30}),
	}
	for i := range spec.cells {
		spec.cells[i].Labels = []placement.Label{{
			Key: "residency", Value: []string{"eu", "us"}[i%2],
		}}
	}
	spec.tenants = zipf(random, 60+random.IntN(60), 0.7, cell.Rate(20+random.IntN(20))*cell.Unit)
	for i := range spec.tenants {
		tenant := &spec.tenants[i]
		if random.IntN(3) == 0 {
			tenant.Rules.Require = []placement.Label{
				{Key: "residency", Value: pick(random, "eu", "us")},
			}
		}
		if i%20 < 2 {
			tenant.Rules.Apart = fmt.Sprintf("group-%d", i/20)
		}
		if random.IntN(4) == 0 {
			tenant.Organization = pick(random, cell.OrganizationID("o1"), cell.OrganizationID("o2"))
		}
	}
	s := spec.snapshot()
	for _, d := range s.PlaceAll().Decisions {
		if d.Target == "" {
			t.Fatalf("seed %d: %v", seed, d)
		}
		i := slices.IndexFunc(spec.tenants, func(o placement.Tenant) bool {
			return o.ID == d.Tenant
		})
		spec.tenants[i].Home = d.Target
	}
	return spec, random
}

// Check finds nothing in a valid placement, and finds each kind of injected violation.
func TestCheckFindsInjectedViolations(t *testing.T) {
	injections := map[placement.FindingKind][]func(*clusterSpec, *rand.Rand) placement.Finding{
		placement.FindingUnplaced: {func(spec *clusterSpec, random *rand.Rand) placement.Finding {
			i := random.IntN(len(spec.tenants))
			spec.tenants[i].Home = ""
			return placement.Finding{Tenant: spec.tenants[i].ID}
		}},
		placement.FindingUnknownCell: {
			func(spec *clusterSpec, random *rand.Rand) placement.Finding {
				i := random.IntN(len(spec.tenants))
				spec.tenants[i].Home = "gone"
				return placement.Finding{Tenant: spec.tenants[i].ID, Cell: "gone"}
			},
		},
		placement.FindingCapacity: {func(spec *clusterSpec, random *rand.Rand) placement.Finding {
			i := random.IntN(len(spec.tenants))
			spec.tenants[i].Profile = profile(10.5*cell.Unit, random.IntN(24), 0)
			return placement.Finding{Cell: spec.tenants[i].Home}
		}, func(spec *clusterSpec, random *rand.Rand) placement.Finding {
			i := random.IntN(len(spec.tenants))
			c := slices.IndexFunc(spec.cells, func(c placement.Cell) bool {
				return c.ID == spec.tenants[i].Home
			})
			spec.cells[c].Capacity.Compute = 0
			return placement.Finding{Cell: spec.cells[c].ID}
		}},
		placement.FindingFailureReserve: {
			func(spec *clusterSpec, random *rand.Rand) placement.Finding {
				// The tenant fits only in its current cell, where it is alone.
				i := random.IntN(len(spec.tenants))
				home := spec.tenants[i].Home
				for j := range spec.tenants {
					if spec.tenants[j].Home == home && i != j {
						spec.tenants[j].Home = spec.cells[(slices.IndexFunc(spec.cells,
							func(c placement.Cell) bool { return c.ID == home })+2)%8].ID
						spec.tenants[j].Rules.Apart = ""
					}
				}
				spec.tenants[i].Rules.Apart = ""
				spec.tenants[i].Profile = profile(9.995*cell.Unit, 12, 1)
				for _, c := range spec.cells {
					if c.ID != home {
						spec.tenants = append(spec.tenants, placement.Tenant{
							ID: "filler-" + cell.TenantID(c.ID), Home: c.ID,
							Rules: placement.Rules{ComputeMin: cell.Unit / 10},
						})
					}
				}
				return placement.Finding{Tenant: spec.tenants[i].ID, Lost: home, Cell: home}
			}, func(spec *clusterSpec, random *rand.Rand) placement.Finding {
				i := random.IntN(len(spec.tenants))
				home := spec.tenants[i].Home
				for c := range spec.cells {
					if spec.cells[c].ID != home {
						spec.cells[c].Phase = placement.PhaseCordoned
					}
				}
				return placement.Finding{Tenant: spec.tenants[i].ID, Lost: home, Cell: home}
			},
		},
		placement.FindingResidency: {func(spec *clusterSpec, random *rand.Rand) placement.Finding {
			i := random.IntN(len(spec.tenants))
			spec.tenants[i].Rules.Require = []placement.Label{{Key: "residency", Value: "mars"}}
			return placement.Finding{Tenant: spec.tenants[i].ID, Cell: spec.tenants[i].Home}
		}, func(spec *clusterSpec, random *rand.Rand) placement.Finding {
			i := random.IntN(len(spec.tenants))
			spec.tenants[i].Rules.Cell = spec.cells[(slices.IndexFunc(spec.cells,
				func(c placement.Cell) bool { return c.ID == spec.tenants[i].Home })+1)%8].ID
			return placement.Finding{Tenant: spec.tenants[i].ID, Cell: spec.tenants[i].Home}
		}, func(spec *clusterSpec, random *rand.Rand) placement.Finding {
			// The only cell with a label.
			i := random.IntN(len(spec.tenants))
			c := slices.IndexFunc(spec.cells, func(c placement.Cell) bool {
				return c.ID == spec.tenants[i].Home
			})
			spec.cells[c].Labels = append(slices.Clone(spec.cells[c].Labels),
				placement.Label{Key: "zone", Value: "z"})
			spec.tenants[i].Rules.Require = append(slices.Clone(spec.tenants[i].Rules.Require),
				placement.Label{Key: "zone", Value: "z"})
			return placement.Finding{
				Tenant: spec.tenants[i].ID, Lost: spec.cells[c].ID, Cell: spec.cells[c].ID,
			}
		}},
		placement.FindingAntiAffinity: {
			func(spec *clusterSpec, random *rand.Rand) placement.Finding {
				i := random.IntN(len(spec.tenants) / 2)
				j := len(spec.tenants)/2 + random.IntN(len(spec.tenants)/2)
				spec.tenants[i].Rules = placement.Rules{Apart: "planted"}
				spec.tenants[j].Rules = placement.Rules{Apart: "planted"}
				spec.tenants[j].Home = spec.tenants[i].Home
				return placement.Finding{
					Tenant: max(spec.tenants[i].ID, spec.tenants[j].ID), Cell: spec.tenants[i].Home,
				}
			}, func(spec *clusterSpec, random *rand.Rand) placement.Finding {
				// A tenant of the group in every cell.
				var last placement.Finding
				for _, c := range spec.cells {
					i := slices.IndexFunc(spec.tenants, func(t placement.Tenant) bool {
						return t.Rules.Apart != "everywhere"
					})
					spec.tenants[i].Home = c.ID
					spec.tenants[i].Rules = placement.Rules{Apart: "everywhere"}
					last = placement.Finding{Tenant: spec.tenants[i].ID, Lost: c.ID, Cell: c.ID}
				}
				return last
			},
		},
		placement.FindingBlastRadius: {func(spec *clusterSpec, _ *rand.Rand) placement.Finding {
			most, at := 0, cell.ID("")
			for _, l := range spec.snapshot().Loads() {
				if l.Tenants > most {
					most, at = l.Tenants, l.Cell
				}
			}
			spec.cfg.TenantsMax = most - 1
			return placement.Finding{Cell: at}
		}, func(spec *clusterSpec, random *rand.Rand) placement.Finding {
			home := spec.tenants[random.IntN(len(spec.tenants))].Home
			n := 0
			for i := range spec.tenants {
				if spec.tenants[i].Home == home {
					spec.tenants[i].Organization = "planted"
					n++
				}
			}
			spec.cfg.OrganizationTenantsMin = n
			return placement.Finding{Cell: home}
		}, func(spec *clusterSpec, random *rand.Rand) placement.Finding {
			// Each cell is at its tenant limit.
			most := 0
			for _, l := range spec.snapshot().Loads() {
				most = max(most, l.Tenants)
			}
			for _, l := range spec.snapshot().Loads() {
				for range most - l.Tenants {
					spec.tenants = append(spec.tenants, placement.Tenant{
						ID:   cell.TenantID(fmt.Sprintf("filler-%d", len(spec.tenants))),
						Home: l.Cell,
					})
				}
			}
			spec.cfg.TenantsMax = most
			home := pick(random, spec.cells...).ID
			return placement.Finding{Lost: home, Cell: home}
		}},
	}
	for seed := range seeds(25) {
		base, random := validPlacement(t, seed)
		if found := base.snapshot().Check(); len(found) > 0 {
			t.Fatalf("seed %d: findings in a valid placement\n%s", seed, findings(found))
		}
		// in a fixed order, because they share a random source
		for _, kind := range slices.Sorted(maps.Keys(injections)) {
			for n, inject := range injections[kind] {
				spec := &clusterSpec{
					cfg: base.cfg, cells: slices.Clone(base.cells),
					tenants: slices.Clone(base.tenants),
				}
				want := inject(spec, random)
				want.Kind = kind
				found := spec.snapshot().Check()
				if !slices.ContainsFunc(found, func(f placement.Finding) bool {
					return f.Kind == kind && f.Lost == want.Lost && f.Cell == want.Cell &&
						(want.Tenant == "" || f.Tenant == want.Tenant) && f.Text != ""
				}) {
					t.Errorf("seed %d: injected %s (variant %d) was not found: want %+v in\n%s",
						seed, kind, n, want, findings(found))
				}
			}
		}
	}
}

// After tenants are placed until none fits, the cluster still survives the loss of any cell.
func TestReserveCoversAnyLoss(t *testing.T) {
	full := 0
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 17))
		spec := &clusterSpec{
			cfg: placement.DefaultConfig(), cells: pooled(3+random.IntN(4), placement.Load{}),
		}
		for i := range spec.cells {
			spec.cells[i].Capacity = placement.Load{
				Compute: cell.Rate(5+random.IntN(10)) * cell.Unit,
			}
			spec.cells[i].Labels = []placement.Label{
				{Key: "zone", Value: pick(random, "1", "2", "2", "2")},
			}
		}
		for i := range 120 {
			tenant := placement.Tenant{
				ID:      cell.TenantID(fmt.Sprintf("t%03d", i)),
				Profile: profile(random.Float64()*2.5*cell.Unit, random.IntN(24), random.Float64()),
			}
			if random.IntN(5) == 0 {
				tenant.Rules.Require = []placement.Label{{Key: "zone", Value: "2"}}
			}
			spec.tenants = append(spec.tenants, tenant)
		}
		s := spec.snapshot()
		rejected := 0
		for _, tenant := range spec.tenants {
			d := s.Place(tenant)
			s.Assume(d)
			if d.Target == "" {
				rejected++
			}
		}
		zone2 := 0
		for _, c := range spec.cells {
			if c.Labels[0].Value == "2" {
				zone2++
			}
		}
		for _, f := range s.Check() {
			// A zone with fewer than two cells has no failure reserve.
			if f.Kind != placement.FindingUnplaced && zone2 > 1 {
				t.Fatalf("seed %d: %+v", seed, f)
			}
		}
		if rejected > 10 {
			full++
		}
	}
	if full < 30 {
		t.Errorf("only %d of 40 were filled", full)
	}
}
