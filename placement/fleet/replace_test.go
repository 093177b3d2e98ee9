package fleet_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/placement/fleet"
)

// A worker that has served the flood is full of long jobs, so it is of no use to the quiet cell.
func TestReplacingWorkersKeepsProtectedSlotsFromAFlood(t *testing.T) {
	const workers = 12
	for name, c := range map[string]struct {
		batch  int
		pause  time.Duration
		killed bool
	}{
		"rolling deploy":  {batch: 1, pause: 2 * time.Second},
		"slow deploy":     {batch: 1, pause: time.Minute},
		"blue-green":      {batch: workers, pause: time.Minute},
		"all are killed":  {batch: workers, pause: time.Minute, killed: true},
		"half are killed": {batch: workers / 2, pause: 2 * time.Minute, killed: true},
	} {
		for load, protected := range map[float64]int{0.1: 1, 6: 3} {
			t.Run(fmt.Sprint(name, "/", load), func(t *testing.T) {
				r := newRig(t, active("flood", 0, 500), active("quiet", load, 0))
				r.add(2, fleet.Worker{Cell: "flood"})
				r.add(protected, fleet.Worker{Cell: "quiet"})
				r.add(workers-protected-2, fleet.Worker{Cell: "flood"})
				r.runBesideFlood(time.Minute, protected)
				for range workers / c.batch {
					r.add(c.batch, fleet.Worker{})
					if !c.killed {
						r.runBesideFlood(2*time.Second, protected)
						for _, w := range r.workers[:c.batch] {
							r.fleet.Leave(w.Session)
						}
					}
					r.workers = slices.Delete(r.workers, 0, c.batch)
					r.runBesideFlood(c.pause, protected)
				}
				r.runBesideFlood(3*time.Minute, protected)
				r.want(counts{"flood": workers - protected, "quiet": protected})
			})
		}
	}
}

// runBesideFlood fills the flood's workers for good, and fails unless enough others remain.
func (r *rig) runBesideFlood(d time.Duration, protected int) {
	r.Helper()
	for end := r.now.Add(d); r.now < end; r.run(2 * time.Second) {
		free := 0
		for _, w := range r.workers {
			if w.Cell == "flood" {
				w.Busy = w.Slots
			} else if w.Busy == 0 {
				free++
			}
		}
		if free < protected {
			r.Fatalf("after %v the quiet cell has %d free workers, want %d",
				r.now.Sub(start), free, protected)
		}
	}
}
