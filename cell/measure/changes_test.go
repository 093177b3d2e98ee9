package measure

import (
	"testing"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/change"
)

// Healthy workers with a few long jobs are often suspected for a moment.
func TestASuspectedWorkerIsNoOutage(t *testing.T) {
	for fault, want := range map[change.Fault]cause.Reason{
		change.Healthy: cause.Unknown, change.Slow: cause.Unexplained,
	} {
		x := &laneData{}
		x.judged.Ready = 3
		r := &Round{c: &Cell{}, changes: &change.Report{}}
		r.noteOutage(&pool{
			installed: 8, used: [2]int64{8}, all: []*laneData{x},
			changes: cause.Changes{WorkersHeld: 4}, fault: fault,
		})

		if got := x.judged.Trouble; got != want {
			t.Errorf("with the fault %v, the trouble is %v, want %v", fault, got, want)
		}
	}
}
