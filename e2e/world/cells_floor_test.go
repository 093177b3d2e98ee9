package world

import (
	"fmt"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// On half of the slots, these tenants would fall further and further behind.
func TestFloorCoversALoadOfOverHalfAcrossCells(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	const floodBegins, ends = 120, 320
	everyday := jobKind{"notify", pb.Class_CLASS_INTERACTIVE, 2.5, 3.5}

	for cells, weight := range map[int]float64{1: 1, 2: 10, 4: 1} {
		t.Run(fmt.Sprint(cells, " cells"), func(t *testing.T) {
			t.Parallel()
			runCells(t, layout{cells: cells, fleet: workersOf(4, 6), seed: 1}, func(r *cellsRig) {
				shops, acme := r.spread("shop", 8), r.tenants("acme", r.a, 1)
				r.mustCall(&pb.UpdateTenantRequest{Id: acme[0], Weight: &weight})
				r.steady("shop", shops, everyday, 0.65, ends)

				r.sleepUntil(floodBegins)
				r.flood("flood", acme, longJobs(1800, 1801).interactive(), 900)
				r.sleepUntil(ends)

				wait, held := r.p95("shop", floodBegins), r.held("flood", ends-10)
				r.Logf("the others wait %.1f s, and the flood holds %.0f slots", wait, held)
				if wait > 20 || held < 5 {
					r.Error("want a wait of at most 20 s, and at least 5 slots")
				}
			})
		})
	}
}
