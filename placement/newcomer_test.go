package placement_test

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
)

func TestPastDemandDoesNotRepelNewcomers(t *testing.T) {
	for name, c := range map[string]struct {
		declared float64
		pinned   bool
		imports  []cell.ID
		reserved cell.Rate
	}{
		"shared workers":             {imports: []cell.ID{"c0"}},
		"pinned workers":             {imports: []cell.ID{"c0"}, pinned: true},
		"one cell was overfull":      {imports: []cell.ID{"c0"}, declared: 16},
		"every cell was overfull":    {imports: []cell.ID{"c0", "c1"}, declared: 16},
		"the newcomers reserve":      {imports: []cell.ID{"c0"}, reserved: cell.Unit / 10},
		"they reserve a past peak":   {imports: []cell.ID{"c0", "c1"}, declared: 16, reserved: 1000},
		"they reserve beside a peak": {imports: []cell.ID{"c0"}, declared: 16, reserved: 1000},
	} {
		t.Run(name, func(t *testing.T) {
			spec := sharedCluster(2)
			for i := range spec.cells {
				spec.cells[i].Capacity, spec.cells[i].PinnedWorkers = compute(c.declared), c.pinned
			}
			for _, home := range c.imports {
				spec.populate(1, placement.Tenant{Home: home, Profile: lasting(1, working(1, 30))})
			}
			spec.populate(60, placement.Tenant{Reserved: c.reserved})

			spec.carryOut(spec.snapshot().PlaceAll())
			spec.checkTenants(t, 30, 30)
		})
	}
}

func TestHardLimitsRejectNewcomers(t *testing.T) {
	for name, limit := range map[string]func(*clusterSpec){
		"a cordon":     func(spec *clusterSpec) { spec.cells[0].Phase = placement.PhaseCordoned },
		"tenants":      func(spec *clusterSpec) { spec.cfg.TenantsMax = 1 },
		"reservations": func(spec *clusterSpec) { spec.tenants[1].Reserved = 5 * cell.Unit },
	} {
		spec := sharedCluster(1)
		spec.cells[0].Capacity = compute(16)
		spec.populate(1, placement.Tenant{Home: "c0", Reserved: 10 * cell.Unit})
		spec.populate(1, placement.Tenant{})
		limit(spec)

		if d := spec.snapshot().Place(spec.tenants[1]); d.Target != "" {
			t.Errorf("%s: want a rejection, got\n%v", name, d)
		}
	}
}
