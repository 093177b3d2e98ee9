package measure

import (
	"testing"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/change"
)

// Healthy workers with a few long jobs are often suspected for a moment.
func TestASuspectedWorkerIsNoOutage(t *testing.T) {
	for faulty, want := range map[string]cause.Reason{"": cause.Unknown, "w": cause.FaultyWorker} {
		x := &laneData{}
		x.judged.Ready = 3
		r := &Round{c: &Cell{}, changes: &change.Report{}}
		r.noteOutage(&pool{
			installed: 8, used: [2]int64{8}, all: []*laneData{x},
			changes: cause.Changes{Worker: faulty, WorkersHeld: 4},
		})

		if got := x.judged.Trouble; got != want {
			t.Errorf("with the faulty worker %q, the trouble is %v, want %v", faulty, got, want)
		}
	}
}
