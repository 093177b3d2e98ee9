package world

import (
	"slices"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A flood must not get the held slot when a worker or the cell restarts.
func TestIsolationSurvivesARestart(t *testing.T) {
	t.Parallel()
	replaceWorkerAt := func(at float64) func(*isolationRig) {
		return func(r *isolationRig) {
			r.stops[0]()
			r.sleepUntil(at)
			r.startWorker(r.fleet[0])
		}
	}
	restartCell := func(r *isolationRig) { r.nodes[r.a].restart() }
	for name, c := range map[string]struct {
		workers int
		event   func(*isolationRig) // at 5 s; the first jobs end at 30 s
	}{
		"draining worker":    {1, replaceWorkerAt(6)},
		"exited worker":      {1, replaceWorkerAt(31)},
		"cell, one worker":   {1, restartCell},
		"cell, four workers": {4, restartCell},
		"cell, 16 workers":   {16, restartCell},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fleet := slices.Repeat([]workerSpec{{slots: 16 / c.workers, pinned: true}}, c.workers)
			runIsolation(t, scenario{seed: 1}, 1, fleet, func(r *isolationRig) {
				quiet := r.tenants("quiet", r.a, 1)[0]
				r.flood("flood", r.tenants("flood", r.a, 1), longJobs(29, 30), 100)
				r.sleepUntil(5)
				c.event(r)
				since := r.now()
				for range 8 {
					r.sleepUntil(r.now() + 4)
					r.enqueue(r.rand, "quiet", quiet, shortJobs, 1)
				}
				if got := r.resultSince(since); got.wait > 1 || got.flood < 13 {
					r.Errorf("got %+v, want a wait of at most 1 s and at least 13 slots", got)
				}
			})
		})
	}
}

func TestIsolationReleasesTheWorkersOfAPausedFlood(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	runIsolation(t, scenario{seed: 1}, 2, isolationFleets["12x4"], func(r *isolationRig) {
		paused := r.tenants("whale", r.b, 1)
		r.flood("flood", r.tenants("flood", r.a, 1), longJobs(3, 5), 80)
		r.flood("whale", paused, longJobs(3, 5), 50)
		r.sleepUntil(40)
		r.mustCall(&pb.PauseTenantRequest{Id: paused[0]})
		r.sleepUntil(70)
		if got := r.held("flood", 65); got < 0.75*r.slots {
			r.Errorf("20 s after the paused jobs ended, the other flood has %.0f of %.0f slots",
				got, r.slots)
		}
	})
}

// A change of shares is smaller than the random variation of as many slots of steady load.
func TestIsolationFollowsANewWeight(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	runIsolation(t, scenario{seed: 1}, 2, workersOf(6, 4), func(r *isolationRig) {
		r.flood("flood", r.tenants("flood", r.a, 1), longJobs(5, 7), 150)
		heavy := r.tenants("whale", r.b, 1)
		r.flood("whale", heavy, longJobs(5, 7), 150)
		r.sleepUntil(120)
		r.mustCall(&pb.UpdateTenantRequest{Id: heavy[0], Weight: new(2.0)})
		r.sleepUntil(190)
		if got := r.held("whale", 180); got < 14 {
			r.Errorf("a minute after its weight doubled, a backlog has %.0f of 24 slots, want 15",
				got)
		}
	})
}
