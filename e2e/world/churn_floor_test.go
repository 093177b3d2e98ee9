package world

import (
	"cmp"
	"slices"
	"testing"
)

// floodBesideFloor starts small tenants in the first cell, and at 40 s a flood in the second.
func (r *churnRig) floodBesideFloor(flood jobKind, until float64) {
	r.steady("quiet", r.tenants("quiet", r.in(0), 12), everydayJobs, 0.15, until)
	r.sleepUntil(40)
	r.flood("flood", r.tenants("flood", r.in(1), 1), flood, 3*flood.high+until)
}

func TestChurnFloorOutlastsARestart(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for cell, name := range []string{"small-tenants", "flood"} {
		runChurn(t, name, "2:4x8", func(r *churnRig) {
			r.floodBesideFloor(longJobs(3000, 3001), 210)
			r.sleepUntil(60)
			before := r.tally("flood", 59).slots
			r.restartCell(cell)
			r.sleepUntil(210)

			wait, after := r.p95("quiet", 70), r.tally("flood", 209).slots
			r.Logf("got a p95 of %.1f s; the flood went from %.0f to %.0f slots", wait, before, after)
			if wait > 5 {
				r.Error("want at most 5 s")
			}
		})
	}
}

// The jobs of a silent cell seem to shrink the fleet, which must not shrink the floor.
func TestChurnFloorOutlastsTheSilenceOfARivalFlood(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	runChurn(t, "restart", "2:4x8 2:4x8:3", func(r *churnRig) {
		hang := longJobs(3000, 3001)
		r.floodBesideFloor(hang, 80)
		r.sleepUntil(50)
		r.flood("rival", r.tenants("rival", r.in(0), 1), hang, 9000)

		r.sleepUntil(60)
		r.restartCell(1)
		r.sleepUntil(80)

		// The floor has about seven slots, and the second flood's first job may take one.
		left := r.slots - r.tally("flood", 79).slots - r.tally("rival", 79).slots
		r.Logf("the floods leave %.0f slots", left)
		if left < 4.5 {
			r.Error("want at least 5")
		}
	})
}

// The free slots of a bad machine must not stand in for the floor.
func TestChurnFloorStaysOnTheGoodWorkers(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	runChurn(t, "bad-machine", "1:2x24 2:2x24", func(r *churnRig) {
		const until = 240
		r.floodBesideFloor(longJobs(3000, 3001), until)
		r.enqueue(r.rand, "flood", "flood0", longJobs(3000, 3001), 200) // many will await a retry
		r.sleepUntil(60)
		r.addBadMachine(4, 5)
		r.sleepUntil(until)

		left := 2*r.size - r.runningOn(r.machines[0], "flood") - r.runningOn(r.machines[1], "flood")
		r.Logf("the flood leaves %d good slots; p95 %.1f s", left, r.p95("quiet", 60))
		if left < 4 {
			r.Error("want at least 4")
		}
	})
}

// The half of the workers with the fewest jobs of the flood could stop at any time.
func TestChurnFloorIsSpreadOverTheWorkers(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for name, flood := range map[string]jobKind{"hang": longJobs(3000, 3001), "20s": longJobs(10, 30)} {
		runChurn(t, name, "1:2x16 2:2x16 2:2x16:2 1:4x8 2:4x8", func(r *churnRig) {
			const until = 150
			r.floodBesideFloor(flood, until)

			var remaining, all int
			for r.sleep(5) && r.now() < until {
				slices.SortFunc(r.machines, func(a, b *machine) int {
					return cmp.Compare(r.runningOn(b, "flood"), r.runningOn(a, "flood"))
				})
				for i, m := range r.machines {
					floor := r.size - r.runningOn(m, "flood")
					all += floor
					if i < len(r.machines)/2 {
						remaining += floor
					}
				}
			}

			percent := 100 * remaining / all
			r.Logf("the fuller half has %d%% of the floor; the flood: %v", percent, r.tally("flood", 45))
			if percent < 25 {
				r.Error("want at least 25%")
			}
		})
	}
}
