package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
)

// A drained worker's session outlives it by the session grace. Its idle slots are not a fault.
func TestDrainedWorkersAreNotAFault(t *testing.T) {
	for name, remaining := range map[string]int{"all workers": 0, "all but one": 1} {
		t.Run(name, func(t *testing.T) {
			x := newIncident(t, 1)
			x.pass(5 * time.Second)
			for _, k := range x.workers[remaining:] {
				k.drain()
			}

			for second := range 40 {
				x.pass(time.Second)
				for _, got := range x.situation().Incidents {
					if got.Cause == cause.Fault {
						t.Fatalf("after %d s, the cause is %v, want missing workers", second, got.Cause)
					}
				}
			}
			if len(x.situation().Incidents) == 0 {
				t.Error("got no incident, want one for the late jobs")
			}
		})
	}
}
