package world

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestChurnBadMachineRestrictsNoTenant(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for _, c := range []struct{ run, lives, rests float64 }{
		{60, 2, 5}, {60, 20, 10}, {300, 2, 5},
	} {
		runChurn(t, fmt.Sprint(c.run, "s-lives-", c.lives), "1:4x8 2:4x8", func(r *churnRig) {
			const until = 500
			busy := r.tenants("busy", r.in(1), 1)
			r.flood("flood", busy, longJobs(c.run/1.5, c.run*1.5), until)
			r.sleepUntil(20)
			r.addBadMachine(c.lives, c.rests)

			restricted := r.restrictedUntil("export", until)
			got := r.tally("flood", 20)
			r.Logf("got %v, restricted %d%% of the time", got, restricted)
			if got.slots < 0.8*r.slots || restricted > 5 {
				r.Error("want 80% of the slots, and restrictions for at most 5% of the time")
			}
			r.checkNoFailures(busy)
		})
	}
}

// loseSpotMachines kills up to the given number of established workers at random times, without
// warning, and replaces them.
func (r *churnRig) loseSpotMachines(togetherMax int) {
	random := rand.New(rand.NewPCG(r.layout.seed, 7))
	r.tasks.Go(func() {
		for r.sleep(31 + 30*random.Float64()) {
			lost := random.Perm(len(r.machines))[:1+random.IntN(togetherMax)]
			for _, i := range lost {
				r.machines[i].kill()
			}

			r.sleep(5)
			for _, i := range lost {
				r.machines[i] = r.launch()
			}
		}
	})
}

func TestChurnLostSpotMachinesRestrictNoTenant(t *testing.T) {
	skipInSample(t)
	t.Parallel()

	// Workers that die together with new jobs look like the first victims of a backlog that kills,
	// so short jobs may be restricted for the few seconds that their survivors need.
	for run, restrictedMax := range map[float64]int{5: 10, 60: 2, 300: 2} {
		runChurn(t, fmt.Sprint(run, "s"), "1:8x4 2:8x4", func(r *churnRig) {
			const until = 600
			busy := r.tenants("busy", r.in(1), 1)
			r.flood("flood", busy, longJobs(run/1.5, run*1.5), until)
			r.loseSpotMachines(4)

			restricted := r.restrictedUntil("export", until)
			got := r.tally("flood", 20)
			r.Logf("got %v, restricted %d%% of the time", got, restricted)
			if got.slots < 0.75*r.slots || restricted > restrictedMax {
				r.Errorf("want 75%% of the slots, and at most %d%% of the time", restrictedMax)
			}
			r.checkNoFailures(busy)
		})
	}
}

// A harmless long job loses the only worker three times, the last of them during its trial. The
// next trial could quarantine it.
func TestChurnLastTrialLeavesTheOnlyWorkerInService(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for name, neighbors := range map[string]int{"alone": 0, "beside-a-long-job": 1} {
		runChurn(t, name, "1:1x8 2:1x8", func(r *churnRig) {
			long, quiet := r.tenants("long", r.in(1), 2), r.tenants("quiet", r.in(0), 4)
			r.enqueue(r.rand, "suspect", long[0], longJobs(900, 901), 1)
			m := r.machines[0]
			for range 3 {
				for r.runningOn(m, "suspect") == 0 && r.now() < 300 {
					r.sleep(1)
				}
				m.kill()
				m = r.launch()
			}
			for range neighbors {
				r.enqueue(r.rand, "neighbor", long[1], longJobs(200, 201), 1)
			}

			// The lease takes 30 s to expire, and the trial may then block the worker for 20 s.
			r.sleep(60)
			since := r.now()
			r.steady("quiet", quiet, shortJobs, 0.08, since+60)
			r.sleep(180)

			wait, running := r.p95("quiet", since), r.runningOn(m, "suspect")
			r.Logf("got a p95 of %.1f s, and %d running suspects", wait, running)
			if wait > 0.5 || running != 1 {
				r.Error("want at most 0.5 s, and 1")
			}
		})
	}
}

// The only worker is killed twice with three long jobs, with or without a SIGTERM before.
func TestChurnTrialsLeaveTheOnlyWorkerInService(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for name, waitMax := range map[string]float64{"announced": 0.5, "sudden": 10} {
		runChurn(t, name, "1:1x8 2:1x8", func(r *churnRig) {
			r.enqueue(r.rand, "long", r.tenants("long", r.in(1), 1)[0], longJobs(900, 901), 3)
			m := r.machines[0]
			for range 2 {
				r.sleep(45)
				if name == "announced" {
					m.stop()
				}
				r.sleep(10)
				m.kill()
				m = r.launch()
			}

			since := r.now() + 15
			r.sleepUntil(since)
			r.steady("quiet", r.tenants("quiet", r.in(0), 4), shortJobs, 0.08, since+60)
			r.sleep(60)

			wait, running := r.p95("quiet", since), r.runningOn(m, "long")
			r.Logf("got a p95 of %.1f s beside %d long jobs", wait, running)
			if wait > waitMax || running != 3 {
				r.Errorf("want at most %v s beside 3", waitMax)
			}
		})
	}
}
