package world

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// kindRows returns the overview's kinds of worker as text, and the sum of their held slots.
func (r *cellsRig) kindRows() (rows []string, held int64) {
	o := must(call[*pb.GetOverviewResponse](r.client, &pb.GetOverviewRequest{}))
	for _, k := range o.GetWorkers().GetKinds() {
		rows = append(rows, fmt.Sprintf("%s: %d workers, %d slots, %d free and not held",
			k.GetName(), k.GetWorkers(), k.GetSlots(), k.GetSlots()-k.GetUsed()-k.GetHeld()))
		held += k.GetHeld()
	}
	return rows, held
}

func TestTheOverviewHasARowForEachKindOfWorker(t *testing.T) {
	t.Parallel()
	for _, cells := range []int{1, 2} {
		fleet := slices.Concat(workersOf(2, 4, "notify"), workersOf(2, 8, "export"))
		runCells(t, layout{cells: cells, gateways: 2, fleet: fleet}, func(r *cellsRig) {
			// Small tenants' exports keep some slots held beside two floods.
			tenants := r.spread("tenant", 4)
			for _, tenant := range tenants[2:] {
				r.enqueue(r.rand, "small", tenant, longJobs(1, 2), 1)
			}
			for _, tenant := range tenants[:2] {
				r.enqueue(r.rand, "flood", tenant, longJobs(500, 600), 100)
			}
			r.sleepUntil(r.now() + 20)

			want := []string{
				"export: 2 workers, 16 slots, 0 free and not held",
				"notify: 2 workers, 8 slots, 8 free and not held",
			}
			if rows, held := r.kindRows(); !slices.Equal(rows, want) || held == 0 {
				r.Errorf("%d cells: got %q with %d held slots", cells, rows, held)
			}

			o := must(call[*pb.GetOverviewResponse](r.client, &pb.GetOverviewRequest{}))
			export, notify := o.GetWorkers().GetKinds()[0], o.GetWorkers().GetKinds()[1]
			if export.GetUsed()+export.GetWaiting() != 200 || notify.GetWaiting() != 0 {
				r.Errorf("%d cells: the 200 exports are counted as %v", cells, o.GetWorkers())
			}

			// A deploy adds an operation, so two kinds share the exports and their held slots.
			r.hire(workerSpec{slots: 8, operations: []string{"export", "print"}})
			r.sleepUntil(r.now() + 20)
			want = append(want, "print, export: 1 workers, 8 slots, 0 free and not held")
			if rows, held := r.kindRows(); !slices.Equal(rows, want) || held == 0 {
				r.Errorf("%d cells, in a deploy: got %q with %d held slots", cells, rows, held)
			}

			if page := r.consolePage(""); !strings.Contains(page, "print, export") {
				r.Errorf("%d cells: the console shows %s", cells, page)
			}
		})
	}
}
