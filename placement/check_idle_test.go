package placement_test

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
)

func TestCheckCountsOnlyRealDemand(t *testing.T) {
	const tenants, slots = 100, 2

	using := func(slots float64) placement.Tenant {
		return placement.Tenant{Profile: lasting(24, working(0.001, slots))}
	}
	for name, c := range map[string]struct {
		tenant   placement.Tenant
		overfull bool
	}{
		"unmeasured":               {},
		"idle":                     {tenant: using(0)},
		"tiny loads that fit":      {tenant: using(0.01)},
		"tiny loads that add up":   {tenant: using(0.03), overfull: true},
		"reservations that add up": {placement.Tenant{Reserved: cell.Unit / 30}, true},
	} {
		for _, declared := range []float64{0, slots} {
			spec := sharedCluster(2)
			spec.cfg.DemandMin = compute(0.1) // each tenant stands for a thousand
			for i := range spec.cells {
				spec.cells[i].Measured, spec.cells[i].Capacity = slots*cell.Unit, compute(declared)
			}
			c.tenant.Home = "c0"
			spec.populate(tenants, c.tenant)

			if found := spec.snapshot().Check(); (len(found) > 0) != c.overfull {
				t.Errorf("%s, %v declared slots: want overfull to be %v, found:\n%.200s",
					name, declared, c.overfull, findings(found))
			}
		}
	}
}
