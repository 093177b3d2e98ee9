package sim

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// TestGuaranteesOnGeneratedScenes asserts the manual's isolation guarantees. -scenes.count runs
// more seeds.
func TestGuaranteesOnGeneratedScenes(t *testing.T) {
	count := *sceneCount
	if count == 0 {
		count = uint64(testenv.Seeds(2, 8, 25))
	}

	for _, mix := range []string{mixOriginal, mixVaried} {
		for i := range count {
			t.Run(fmt.Sprint(mix, "/", *sceneFirst+i), func(t *testing.T) {
				s := generateScene(mix, *sceneFirst+i)
				x := s.scoreRule(t, "balanced", s.waitAlone(t))
				x.checkShares(t)
				if !s.TurnsLong {
					x.checkStartTimes(t)
				}
				if t.Failed() {
					t.Logf("the scene is %+v", s.shape)
				}
			})
		}
	}
}

func TestBudgetsIsolateGeneratedScenes(t *testing.T) {
	left := cmp.Or(*sceneCount, uint64(testenv.Size(1, 3)))
	for seed := *sceneFirst; left > 0; seed++ {
		s := generateScene(mixBudget, seed)
		if !s.fitsHeadroom() || !s.findsHeadroom() {
			continue
		}

		left--
		if x := s.scoreRule(t, "balanced", s.waitAlone(t)); !x.Isolated {
			t.Errorf("small tenants wait %.1f s at p95, want at most %.1f s, in %+v",
				x.Wait, x.Alone+x.tolerance(), s.shape)
		}
	}
}

// The conditions below depend only on the workload, and never on what the scheduler did.

func (x *score) checkShares(t *testing.T) {
	t.Helper()
	settled := (x.To-x.From)/2 >= 10*x.FloodRun
	if limit := max(2, float64(x.Slots)/10); settled && x.ShareDeficit > limit {
		t.Errorf("a tenant is %.1f slots below its share, want at most %.1f", x.ShareDeficit, limit)
	}
	if limit := x.Slots/2 + 1; x.IdleMost > limit {
		t.Errorf("%d slots are idle while a flood waits, want at most %d", x.IdleMost, limit)
	}
}

func (x *score) checkStartTimes(t *testing.T) {
	t.Helper()
	if (x.Slots >= 16 || x.Load <= 0.2) && x.ShortWait > 1 {
		t.Errorf("occasional short jobs wait %.1f s at p95, want at most 1 s", x.ShortWait)
	}
	if x.ReservedWait > 1 {
		t.Errorf("reserved slots are free after %.1f s at p95, want at most 1 s", x.ReservedWait)
	}
	if x.fitsHeadroom() && x.findsHeadroom() && !x.Isolated {
		t.Errorf("small tenants wait %.1f s at p95, want at most %.1f s",
			x.Wait, x.Alone+x.tolerance())
	}
}

// findsHeadroom reports whether the headroom is in place for 95% of the scene. It is missing for one
// run time of the floods when the load is new, and when a further flood begins like a burst.
func (s *shape) findsHeadroom() bool {
	upsets := s.Floods - 1
	if s.Cold {
		upsets++
	}
	return float64(upsets)*s.FloodRun <= (s.To-s.From)/20
}

// fitsHeadroom reports whether the tenants that do not flood are as small as their guarantee
// requires.
func (s *shape) fitsHeadroom() bool {
	slots := s.Slots
	if s.WorkerKinds && !s.SameOperation {
		slots = s.workers()[0].Slots
	}
	load := (s.Load + mediumLoad*float64(s.Medium)) * float64(s.Slots)
	if s.Burst == 1 && slots >= 16 && load <= 0.08*float64(slots) {
		return true
	}
	return slots >= 32 && 10*s.Burst <= slots && 5*load <= float64(slots)
}

// burstWait returns the mean wait, in run times, of regular bursts beside a flood.
func burstWait(t *testing.T, slots, jobs int, run float64) float64 {
	t.Helper()
	s := newScene(1)
	s.shape = shape{
		Name: "bursts", Slots: slots, Run: run, FloodRun: 10 * run, Tail: "narrow", Floods: 1,
		SameClass: true, From: 90 * run, To: 400 * run,
	}
	for i := range 10 {
		for range jobs {
			s.add(cohortSmall, fmt.Sprint("small", i), "work", float64(1+40*i)*run, run)
		}
	}
	s.addOthers()

	var sum float64
	waits := s.waits(s.play(t, s.jobs, s.policy(t, sched.IsolationBalanced, 25)), cohortSmall)
	for _, wait := range waits {
		sum += wait
	}
	return sum / float64(len(waits)) / run
}

// A burst's wait has no cliff, from one job up to the size of a large flood.
func TestWaitGrowsGraduallyWithTheBurst(t *testing.T) {
	pools := []int{16, 48}
	for _, slots := range pools[:testenv.Size(1, len(pools))] {
		for _, run := range []float64{1.2, 5, 60} {
			var curve []float64
			before, step := 0.0, slots/16
			for jobs := step; jobs <= 5*slots/2; jobs += step {
				wait := burstWait(t, slots, jobs, run)
				if wait > before+1 {
					t.Errorf("%d jobs of %v s on %d slots wait %.1f run times, want at most %.1f",
						jobs, run, slots, wait, before+1)
				}
				before, curve = wait, append(curve, wait)
			}
			t.Logf("%d slots, %v s, in steps of %d jobs: %.1f", slots, run, step, curve)
		}
	}
}
