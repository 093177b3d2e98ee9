package world

import (
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// bystanderRestrictedMax is the percentage of a killerScene that the harmless backlog may spend on
// probation.
const bystanderRestrictedMax = 10

// bystanderCeiling is that percentage for a run that is allowed to miss its limits. It applies only
// to a single cell, where deaths without the backlog's jobs end its probation.
const bystanderCeiling = 50

// bystanderReleaseMax limits the seconds that the backlog stays on probation after the last death,
// in every run and with any number of cells. It allows for a pause, a trial and five rounds of its
// jobs. A probation would lapse only later, so the finished jobs must have ended it.
const bystanderReleaseMax = 540

// killerScene has one tenant whose jobs kill workers, beside small tenants and a harmless backlog.
// With two cells, that tenant has its own.
type killerScene struct {
	submit    func(r *churnRig, tenant string)
	deathsMax int64
}

var (
	instantKillers = longJobs(0.3, 0.31)

	// The harmless jobs keep ending the probation, so each killer needs its own trials.
	rareKillers = killerScene{killersAmong(29), 50}
)

// onlyKillers submits a backlog whose jobs all kill their workers.
func onlyKillers(kind jobKind) func(*churnRig, string) {
	return func(r *churnRig, tenant string) { r.enqueue(r.rand, "killer", tenant, kind, 200) }
}

// killersAmong submits a backlog with the given number of harmless jobs before each killer.
func killersAmong(harmless int) func(*churnRig, string) {
	return func(r *churnRig, tenant string) {
		for range 100 {
			r.enqueue(r.rand, "harmless", tenant, longJobs(1, 3), harmless)
			r.enqueue(r.rand, "killer", tenant, instantKillers, 1)
		}
	}
}

// run reports whether the deaths and the harmless backlog's probation stay within their limits.
// It fails the test if a job of another tenant fails, or the limits for every run are exceeded.
func (s killerScene) run(r *churnRig) (contained bool) {
	const until = 420
	quiet, busy := r.tenants("quiet", r.in(0), 6), r.tenants("busy", r.in(0), 1)
	r.steady("quiet", quiet, everydayJobs, 0.05, until)
	r.flood("flood", busy, jobKind{"notify", pb.Class_CLASS_BATCH, 40, 80}, until)
	r.sleepUntil(20)
	s.submit(r, r.tenants("bad", r.in(1), 1)[0])

	restricted := r.restrictedUntil("notify", until)
	deaths := r.killed.Load()
	r.Logf("got %d deaths; small tenants: %v, p95 %.1f s; the backlog: %v, restricted %d%%",
		deaths, r.tally("quiet", 20), r.p95("quiet", 20), r.tally("flood", 20), restricted)

	if r.layout.cells == 1 && restricted > bystanderCeiling {
		r.Errorf("want at most %d%% in every run", bystanderCeiling)
	}
	r.checkRelease("notify")
	r.checkNoFailures(append(quiet, busy...))
	return deaths <= s.deathsMax && restricted <= bystanderRestrictedMax
}

// checkRelease repairs the killers, and waits until an operation is no longer restricted.
func (r *churnRig) checkRelease(operation string) {
	r.repaired.Store(true)
	if !r.isRestricted(operation) {
		return
	}

	began := r.now()
	for r.isRestricted(operation) && r.sleep(5) {
		if r.now()-began > bystanderReleaseMax {
			r.Errorf("%s is still restricted %d s after the repair", operation, bystanderReleaseMax)
			return
		}
	}
	r.Logf("%s was released %.0f s after the repair", operation, r.now()-began)
}

// check fails the test unless one run stays within the limits.
func (s killerScene) check(r *churnRig) {
	if !s.run(r) {
		r.Errorf("want at most %d deaths, and %d%%", s.deathsMax, bystanderRestrictedMax)
	}
}

func TestChurnKillersAreContained(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for name, scene := range map[string]killerScene{
		"at-once":   {onlyKillers(instantKillers), 24},
		"after-10s": {onlyKillers(longJobs(8, 12)), 30},
		"one-in-3":  {killersAmong(2), 24},
		// The harmless jobs that still run must not excuse the deaths.
		"after-harmless-jobs": {func(r *churnRig, id string) {
			r.enqueue(r.rand, "harmless", id, longJobs(900, 901), 8)
			r.sleep(60)
			r.enqueue(r.rand, "killer", id, instantKillers, 200)
		}, 24},
	} {
		runChurn(t, name, "1:8x4 2:8x4", scene.check)
	}
	runChurn(t, "one-in-30", "1:8x4", rareKillers.check)
}

// Rare killers and slow ones keep killing workers until their trials begin. This has two known
// faults, which together affect up to one run in 25. The harmless backlog loses so many workers
// that it goes on probation too, or rare killers cause more deaths than usual. The test fails if
// that becomes common.
func TestChurnElusiveKillersAreUsuallyContained(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	const missesMax = 3
	passesMin := testenv.Seeds(7, 3, 7)

	for name, c := range map[string]struct {
		scene         killerScene
		shapes        string
		deathsCeiling int64 // for every run
	}{
		"after-60s": {killerScene{onlyKillers(longJobs(55, 65)), 45}, "1:8x4 2:8x4", 45},
		"one-in-30": {rareKillers, "2:8x4", 120},
	} {
		eachChurn(t, name, c.shapes, func(t *testing.T, run churnRunner) {
			passes, misses := 0, 0
			for passes < passesMin && misses <= missesMax {
				run(func(r *churnRig) {
					if c.scene.run(r) {
						passes++
					} else {
						misses++
					}
					if r.killed.Load() > c.deathsCeiling {
						r.Errorf("want at most %d deaths in every run", c.deathsCeiling)
					}
				})
			}

			if misses > missesMax {
				t.Errorf("%d of %d runs exceeded %d deaths or %d%%, want at most %d",
					misses, passes+misses, c.scene.deathsMax, bystanderRestrictedMax, missesMax)
			}
		})
	}
}
