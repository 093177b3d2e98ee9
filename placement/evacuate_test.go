package placement_test

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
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

func TestEvacuatedWhaleKeepsADedicatedCell(t *testing.T) {
	const whale = "t000000"
	labeled := []placement.Label{{Key: placement.LabelTenant, Value: whale}}

	// The whale is in c0, c1 is the pool, c2 is a spare and c3 is kept for another tenant.
	for name, test := range map[string]struct {
		edit func(c []placement.Cell)
		want cell.ID
	}{
		"from a spare": {func([]placement.Cell) {}, "c2"},
		"from a labeled cell": {func(c []placement.Cell) {
			c[0].ClaimedBy, c[0].Labels = "", labeled
		}, "c2"},
		"its own cell first": {func(c []placement.Cell) { c[3].Labels = labeled }, "c3"},
		"a stranger":         {func(c []placement.Cell) { c[0].ClaimedBy = "other" }, "c1"},
		"no spare":           {func(c []placement.Cell) { c[2].Spare = false }, "c1"},
		"too few replicas": {func(c []placement.Cell) {
			c[0].Replicas, c[1].Replicas, c[2].Replicas = 3, 3, 1
		}, "c1"},
		"as few replicas as the pool": {func(c []placement.Cell) {
			c[0].Replicas, c[1].Replicas, c[2].Replicas = 3, 1, 1
		}, "c2"},
		"a spare without workers": {func(c []placement.Cell) {
			c[2].Measured, c[2].Unstaffed = 0, true
		}, "c1"},
	} {
		spec := sharedCluster(4)
		for _, i := range []int{0, 2, 3} {
			spec.cells[i].Kind = placement.KindDedicated
		}
		spec.cells[0].ClaimedBy = spec.populate(1, placement.Tenant{Home: "c0"})
		spec.cells[2].Spare = true
		test.edit(spec.cells)

		plan, err := spec.snapshot().Evacuate("c0")
		if err != nil || len(plan.Decisions) != 1 {
			t.Fatalf("%s: got %d decisions and %v, want 1", name, len(plan.Decisions), err)
		}
		if got := plan.Decisions[0].Target; got != test.want {
			t.Errorf("%s: the whale goes to %q, want %s", name, got, test.want)
		}
	}
}
