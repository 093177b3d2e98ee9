package world

import (
	"fmt"
	"testing"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestDistantSharedWorkersKeepUpWithPinnedOnes(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for _, run := range []float64{0.002, 0.02, 0.2, 0.6, 3} {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			var busy [2]float64
			for i, pinned := range []bool{false, true} {
				l := layout{cells: 2, gateways: 1, seed: 1, roundTrip: 60 * time.Millisecond}
				l.fleet = []workerSpec{{slots: 8, pinned: pinned}, {slots: 8, pinned: pinned}}
				runCells(t, l, func(r *cellsRig) {
					r.tenants("idle", r.in(0), 1)
					r.tenants("elsewhere", r.in(1), 1)
					lasts := max(3, 30*run)
					r.flood("flood", r.tenants("flood", r.in(0), 1), longJobs(run*0.9, run*1.1), 1.5*lasts)
					busy[i] = r.figures(r.now()+lasts/3, r.now()+1.33*lasts).busy
				})
			}

			t.Logf("%.1f%% of the shared slots are busy, and %.1f%% of the pinned ones", busy[0], busy[1])
			if busy[0] < 0.95*busy[1] {
				t.Error("want at least 95% of the pinned workers' rate")
			}
		})
	}
}

func TestLabelsThatNoCellRequiresCostNothing(t *testing.T) {
	t.Parallel()
	l := layout{cells: 2, gateways: 1, fleet: workersOf(80, 1), seed: 1, hostLabels: true}
	runCells(t, l, func(r *cellsRig) {
		r.enqueue(r.rand, "flood", r.tenants("flood", r.in(0), 1)[0], longJobs(60, 61), 100)
		if got := r.figures(r.now()+2, r.now()+3, "flood"); got.shares[0] < 75 {
			r.Errorf("got %v, want at least 75 of the 80 workers to be busy", got)
		}
	})
}

// Each poll goes to another gateway, which cannot deliver a grant that came too late for the last.
func TestSlowCellNeedsNoStickySessions(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	l := layout{cells: 2, gateways: 3, spray: true, fleet: workersOf(2, 24), seed: 1}
	runCells(t, l, func(r *cellsRig) {
		r.steady("quiet", r.tenants("quiet", r.in(0), 8), shortJobs, 0.1, 70)
		r.steady("slow", r.tenants("slow", r.in(1), 8), shortJobs, 0.02, 70)
		r.nodes[r.in(1)].stall.Store(int64(400 * time.Millisecond))
		r.sleepUntil(80)

		quiet, slow := r.p95("quiet", 10), r.p95("slow", 10)
		r.Logf("the p95 is %.2f s in the slow cell, and %.2f s in the other", slow, quiet)
		if slow > 3 || quiet > 0.75 {
			r.Error("want at most 3 s and 0.75 s")
		}
	})
}

// shard makes the cells use shuffle sharding.
func (r *cellsRig) shard(groups, hand int32) {
	for n := range r.layout.cells {
		r.mustCall(&pb.UpdateCellRequest{Name: r.in(n), WorkerGroups: &groups, Hand: &hand})
	}
}

// Four workers could not staff the groups of even two cells if each served only one.
func TestSharedWorkersServeTheShardsOfAllCells(t *testing.T) {
	skipInSampleUnlessRace(t)
	t.Parallel()
	l := layout{cells: 4, gateways: 1, fleet: workersOf(4, 12), seed: 1, groups: 4}
	runCells(t, l, func(r *cellsRig) {
		r.steady("quiet", r.spread("quiet", 16), shortJobs, 0.05, 60)
		r.sleepUntil(10)
		r.backlog("flood", 0)

		got := r.figures(20, 60, "flood")
		r.Logf("got %v", got)
		if got.wait > 0.5 || got.shares[0] < 16 || got.shares[0] > 24 {
			r.Error("want a p95 of at most 0.5 s, and the flood on most slots of two workers")
		}
		r.checkNoReruns()
	})
}

// An idle tenant in another cell costs the flood one held slot, but no round trip for each job.
func TestDistantWorkerPrefetchesBesideAHeldSlot(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for _, run := range []float64{0.1, 0.2} {
		var busy [2]float64
		for i, pinned := range []bool{false, true} {
			l := layout{cells: 2, gateways: 1, seed: 1, roundTrip: 60 * time.Millisecond}
			l.fleet = []workerSpec{{slots: 8, pinned: pinned}}
			runCells(t, l, func(r *cellsRig) {
				other := r.tenants("elsewhere", r.in(1), 1)
				r.flood("flood", r.tenants("flood", r.in(0), 1), longJobs(run*0.9, run*1.1), 50)
				r.sleepUntil(3)
				calls, _ := r.trafficUntil(13)
				busy[i] = r.held("flood", 3)
				r.Logf("jobs of %v s, pinned %v: %.1f busy slots, %.2f calls of the gateway for a job",
					run, pinned, busy[i], calls*run/busy[i])
				if pinned {
					return
				}

				r.steady("quiet", other, jobKind{"notify", pb.Class_CLASS_INTERACTIVE, 0.1, 0.2}, 0.02, 45)
				got := r.figures(13, 45, "flood")
				r.Logf("beside a small tenant: %v", got)
				if got.wait > 0.5 {
					r.Error("want it to wait at most 0.5 s")
				}
			})
		}

		if want := 0.9 * busy[1] * 7 / 8; busy[0] < want {
			t.Errorf("jobs of %v s keep %.1f shared slots busy, want %.1f", run, busy[0], want)
		}
	}
}

func TestPrefetchedJobsThatHangLeaveTheHeldSlot(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for _, roundTrip := range []time.Duration{0, 60 * time.Millisecond} {
		l := layout{cells: 2, gateways: 1, fleet: workersOf(2, 8), seed: 1, roundTrip: roundTrip}
		runCells(t, l, func(r *cellsRig) {
			quiet, flood := r.tenants("quiet", r.in(1), 1), r.tenants("flood", r.in(0), 1)
			r.flood("flood", flood, longJobs(0.18, 0.22), 5)
			r.flood("flood", flood, longJobs(900, 901), 5000)
			r.sleepUntil(15)

			r.enqueue(r.rand, "quiet", quiet[0], shortJobs, 1)
			if got := r.figures(14, 20, "flood"); got.wait > 0.5 {
				r.Errorf("round trip %v: got %v, want a wait of at most 0.5 s", roundTrip, got)
			}
		})
	}
}
