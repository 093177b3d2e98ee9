package placement_test

import (
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
)

func TestNewTenantsAvoidCellsWithoutWorkers(t *testing.T) {
	for name, c := range map[string]struct {
		staffed placement.Cell
		rules   placement.Rules
		want    cell.ID
	}{
		"another cell has workers": {want: "staffed"},
		"the tenant is pinned":     {rules: placement.Rules{Cell: "empty"}, want: "empty"},
		"the other cell is full": {
			staffed: placement.Cell{Capacity: placement.Load{Compute: 1}},
			rules:   placement.Rules{ComputeMin: cell.Unit}, want: "empty",
		},
	} {
		t.Run(name, func(t *testing.T) {
			staffed := c.staffed
			staffed.ID, staffed.Measured = "staffed", 16e6
			cells := []placement.Cell{{ID: "empty", Unstaffed: true}, staffed}
			for i := range cells {
				cells[i].Kind, cells[i].Phase = placement.KindPooled, placement.PhaseOpen
			}
			cfg := placement.DefaultConfig()
			cfg.FailureReserve = c.staffed.Capacity == placement.Load{}
			s := placement.NewSnapshot(cfg, 1, cells, nil, nil)
			for i := range 10 {
				d := s.Place(placement.Tenant{
					ID: cell.TenantID(fmt.Sprint("t", i)), Rules: c.rules,
				})
				if d.Target != c.want {
					t.Fatalf("want %s, got\n%s", c.want, d)
				}
			}
		})
	}
}
