package world

import (
	"fmt"
	"slices"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// badJobsScene has forty tenants whose exports fail, and a neighbor whose exports are sound. Long
// jobs fill one export worker, so all of them depend on a second. Two further tenants' backlogs
// fill another kind of worker.
type badJobsScene struct {
	cells      int
	full, free int      // the slots of the export workers
	class      pb.Class // of all jobs but the bad ones, which are interactive
}

func TestBacklogsOfAnotherKindIdleNoWorker(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	const interactive, batch = pb.Class_CLASS_INTERACTIVE, pb.Class_CLASS_BATCH
	for _, s := range []badJobsScene{
		// The free slots are held ones, which backlogs get only within their allowance.
		{cells: 1, full: 3, free: 1, class: interactive},
		{cells: 1, full: 6, free: 2, class: interactive},
		{cells: 2, full: 6, free: 2, class: interactive},

		// The other kind uses up the share of the neighbor's class. The bad jobs slow the free
		// worker, so their class must lend its slot.
		{cells: 1, full: 1, free: 1, class: batch},
		{cells: 2, full: 1, free: 1, class: batch},
	} {
		name := fmt.Sprintf("%d cells, %d of %d slots", s.cells, s.free, s.full+s.free)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fleet := slices.Concat(workersOf(1, s.full, "export"), workersOf(1, 16, "notify"))
			runCells(t, layout{cells: s.cells, gateways: 1, fleet: fleet, seed: 1}, s.play)
		})
	}
}

func (s badJobsScene) play(r *cellsRig) {
	shops, neighbor := r.tenants("shop", r.in(0), 40), r.tenants("neighbor", r.in(0), 1)[0]
	for _, id := range r.spread("long", s.full) {
		r.enqueue(r.rand, "long", id, jobKind{"export", s.class, 900, 901}, 1)
	}
	for _, id := range r.spread("backlog", 2) {
		r.enqueue(r.rand, "backlog", id, jobKind{"notify", s.class, 900, 901}, 40)
	}
	r.sleepUntil(r.now() + 2)
	r.hire(workerSpec{slots: s.free, operations: []string{"export"}})
	r.sleepUntil(r.now() + 2)

	for _, id := range shops {
		r.enqueue(r.rand, badJobs, id, longJobs(0.001, 0.002).interactive(), 4)
	}
	r.sleepUntil(r.now() + 1)

	began := r.now()
	r.enqueue(r.rand, "neighbor", neighbor, jobKind{"export", s.class, 0.5, 0.501}, 20)
	r.sleepUntil(began + 25)
	if ran := r.held("neighbor", began) * 25; ran < 9.9 {
		r.Errorf("the neighbor's jobs have run for %.1f s, want all 10 s", ran)
	}
}
