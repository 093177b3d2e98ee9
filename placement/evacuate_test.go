package placement_test

import (
	"testing"

	"github.com/fairlead/fairlead/placement"
)

// A dry run plans while the source is open, and the evacuation itself after it was cordoned.
func TestEvacuationOfAnOrganizationIgnoresTheSourcePhase(t *testing.T) {
	for _, cells := range []int{2, 3} {
		for _, phase := range []placement.Phase{placement.PhaseOpen, placement.PhaseCordoned} {
			spec := sharedCluster(cells)
			spec.cells[0].Phase = phase
			spec.populate(12, placement.Tenant{Home: "c0", Organization: "big"})
			spec.populate(12, placement.Tenant{Home: "c1", Organization: "big"})

			plan, err := spec.snapshot().Evacuate("c0")
			if err != nil || len(plan.Decisions) != 12 {
				t.Fatalf("got %d decisions and %v, want 12", len(plan.Decisions), err)
			}

			want := spec.cells[cells-1].ID // the organization's limit applies only if there is a choice
			for _, d := range plan.Decisions {
				if d.Target != want {
					t.Errorf("%d cells, source %s: %s goes to %q, want %s",
						cells, phase, d.Tenant, d.Target, want)
				}
			}
		}
	}
}
