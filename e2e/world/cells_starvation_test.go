package world

import (
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Long jobs of quiet tenants leave ten of 48 slots, which are all held. Backlogs in every cell must
// still get most of those.
func TestCellsStarveNoBacklog(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	eachLayout(t, "long-jobs", func(t *testing.T, l layout) {
		runCells(t, l, func(r *cellsRig) {
			everyday := jobKind{"notify", pb.Class_CLASS_INTERACTIVE, 2, 6}
			r.steady("quiet", r.spread("quiet", 16), everyday, 0.03, 100)
			exports, crowd := r.spread("export", 38), r.spread("crowd", 32)

			r.sleepUntil(20)
			for _, id := range exports {
				r.enqueue(r.rand, "export", id, longJobs(200, 280), 1)
			}
			r.sleepUntil(50)
			for _, id := range crowd {
				r.enqueue(r.rand, "crowd", id, longJobs(4, 6), 20)
			}

			f := r.figures(60, 100, "crowd")
			t.Log(f)
			if f.shares[0] < 5 {
				t.Errorf("the backlogs hold %.1f slots, want at least 5", f.shares[0])
			}
		})
	})
}
