package leader

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// eachDestination runs a test with every kind of destination, on few and on many slots.
func eachDestination(t *testing.T, test func(t *testing.T, w *simulation)) {
	for _, limit := range []string{"", "1000/s", "1000/s per tenant", "1000/s per key"} {
		for _, slots := range []int{1, 4, 16} {
			t.Run(fmt.Sprintf("budget %q, %d slots", limit, slots), func(t *testing.T) {
				w := meteredSimulation(t, limit)
				w.worker("one", slots, 0).start()
				test(t, w)
			})
		}
	}
}

// providerCalls returns n jobs with the default retry policy. answer returns the provider's
// Retry-After, or 0 for a success.
func providerCalls(n int, tenant cell.TenantID, answer func() time.Duration) []job {
	j := job{
		tenant: tenant, class: cell.ClassBatch, run: 10 * time.Millisecond,
		throttle: answer,
	}
	j.spec.Retry = engine.Retry{AttemptsMax: 25, DelayMin: time.Second, DelayMax: time.Hour}
	return slices.Repeat([]job{j}, n)
}

func alwaysRetryAfter(delay time.Duration) func() time.Duration {
	return func() time.Duration { return delay }
}

// outage returns a provider that rejects everything for a time.
func (w *simulation) outage(length, delay time.Duration) func() time.Duration {
	end := w.now.Add(length)
	return func() time.Duration {
		if w.now < end {
			return delay
		}
		return 0
	}
}

func (w *simulation) wantSucceeded(jobs int64, within time.Duration) {
	w.tb.Helper()
	began := w.now
	for w.state.Count(engine.Succeeded) < jobs && w.now.Sub(began) < within {
		w.runFor(100 * time.Millisecond)
	}
	if got := w.state.Count(engine.Succeeded); got != jobs {
		w.tb.Fatalf("%d jobs succeeded within %v, want %d", got, within, jobs)
	}
	w.tb.Logf("took %v", w.now.Sub(began))
	if err := w.lead.core.sched.Check(); err != nil {
		w.tb.Fatal(err)
	}
}

func TestRetryAfterOfOneJobDelaysOnlyThatJob(t *testing.T) {
	eachDestination(t, func(t *testing.T, w *simulation) {
		jobs := providerCalls(2, "a", alwaysRetryAfter(10*time.Minute))
		jobs[1].spec.Retry.AttemptsMax = 1
		plans := w.submit(jobs...)
		w.runFor(time.Second)
		w.backlog(1, "a", time.Millisecond)
		w.backlog(1, "b", time.Millisecond)
		w.wantSucceeded(2, 100*time.Millisecond)
		w.runFor(time.Minute)
		for i, want := range []engine.JobState{engine.Delayed, engine.Failed} {
			if j := w.state.Job(plans[i].id); j.State != want || j.Attempt != 1 {
				t.Errorf("job %d is %v after %d attempts, want %v", i, j.State, j.Attempt, want)
			}
		}
	})
}

func TestRetryAfterOfSomeJobsDoesNotSlowTheRest(t *testing.T) {
	testenv.NeedFull(t, "it simulates a long load")
	for _, c := range []struct {
		rejected         int
		delay, headStart time.Duration
	}{
		{5, time.Second, 0},
		{5, time.Second, 40 * time.Second},
		{20, time.Second, 0},
		{30, time.Hour, 0},
	} {
		t.Run(fmt.Sprint(c.rejected, c.delay, c.headStart), func(t *testing.T) {
			eachDestination(t, func(_ *testing.T, w *simulation) {
				w.submit(providerCalls(c.rejected, "a", alwaysRetryAfter(c.delay))...)
				w.runFor(c.headStart)
				w.submit(providerCalls(300, "a", nil)...)
				w.wantSucceeded(300, 10*time.Second)
			})
		})
	}
}

func TestRetryAfterOfScatteredJobsDoesNotSlowTheRest(t *testing.T) {
	eachDestination(t, func(_ *testing.T, w *simulation) {
		jobs := providerCalls(400, "a", nil)
		for i := 0; i < len(jobs); i += 4 {
			jobs[i].throttle = alwaysRetryAfter(time.Second)
		}
		w.submit(jobs...)
		w.wantSucceeded(300, 10*time.Second)
	})
}

func TestRetryAfterAsPolling(t *testing.T) {
	for _, tenants := range [][]cell.TenantID{{"a"}, {"a", "b"}} {
		eachDestination(t, func(_ *testing.T, w *simulation) {
			for i := range 40 {
				polls := 0
				w.submit(providerCalls(1, tenants[i%len(tenants)], func() time.Duration {
					polls++
					if polls > 3 {
						return 0
					}
					return time.Second
				})...)
			}
			w.wantSucceeded(40, 20*time.Second)
		})
	}
}

func TestRetryAfterOfEveryJobSendsFewProbes(t *testing.T) {
	eachDestination(t, func(t *testing.T, w *simulation) {
		w.submit(providerCalls(200, "a", w.outage(time.Minute, time.Second))...)
		w.runFor(200 * time.Millisecond)
		before := len(w.starts)
		w.runFor(20 * time.Second)
		if probes := len(w.starts) - before; before > 20 || probes < 2 || probes > 5 {
			t.Errorf("%d calls before the pause, and %d probes", before, probes)
		}
		w.runFor(40 * time.Second)
		w.wantSucceeded(200, time.Minute)
	})
}

func TestRetryAfterForAMinuteSparesALoneJob(t *testing.T) {
	w := meteredSimulation(t, "")
	w.worker("one", 1, 0).start()
	w.submit(providerCalls(1, "a", w.outage(time.Minute, time.Second))...)
	w.wantSucceeded(1, 10*time.Minute)
}

func TestRetryAfterOfOneTenantSparesASharedBudget(t *testing.T) {
	w := meteredSimulation(t, "1000/s")
	w.worker("one", 4, 0).start()
	w.submit(providerCalls(100, "a", alwaysRetryAfter(10*time.Minute))...)
	w.runFor(30 * time.Second)
	w.backlog(10, "b", time.Millisecond)
	w.wantSucceeded(10, 100*time.Millisecond)
}

// Each job has two attempts, because the first rejections come before the evidence.
func TestThrottleFindsTheProvidersRate(t *testing.T) {
	testenv.NeedFull(t, "it simulates a long load")
	for _, limit := range []string{"", "100/s", "100/s per tenant"} {
		for _, perSecond := range []int{1, 5, 50} {
			w := meteredSimulation(t, limit)
			w.worker("one", 16, 4).start()
			calls, rejected := map[cell.Instant]int{}, 0
			jobs := providerCalls(50*max(5, perSecond), "a", func() time.Duration {
				calls[w.now/1e9]++
				if calls[w.now/1e9] <= perSecond {
					return 0
				}
				rejected++
				return time.Second
			})
			for i := range jobs {
				jobs[i].spec.Retry.AttemptsMax = 2
			}
			w.submit(jobs...)
			w.wantSucceeded(int64(len(jobs)), time.Duration(2*len(jobs)/perSecond)*time.Second)
			t.Logf("budget %q, %d/s: %d of %d calls rejected",
				limit, perSecond, rejected, len(w.starts))
			if 5*rejected > len(w.starts) {
				t.Error("more than a fifth of the calls were rejected")
			}
		}
	}
}

func TestThrottledAttemptsAreFreeUntilThrottleMax(t *testing.T) {
	w := meteredSimulation(t, "")
	w.worker("one", 1, 0).start()
	jobs := providerCalls(10, "a", alwaysRetryAfter(time.Second))
	for i := range jobs {
		jobs[i].spec.Retry.AttemptsMax, jobs[i].spec.Retry.DelayMax = 1, time.Minute
	}
	w.submit(jobs...)
	w.runFor(55 * time.Minute)
	if n := w.state.Count(engine.Failed); n != 4 {
		t.Errorf("%d jobs failed, want the 4 that were rejected before the pause", n)
	}
	w.runFor(20 * time.Minute)
	if n := w.state.Count(engine.Failed); n != 10 {
		t.Errorf("%d of 10 jobs failed after throttle-max", n)
	}
}

func TestThrottleOfLongJobsEndsBeforeAProbeFinishes(t *testing.T) {
	w := meteredSimulation(t, "")
	w.worker("one", 32, 0).start()
	w.submit(providerCalls(5, "a", alwaysRetryAfter(time.Hour))...)
	w.runFor(time.Second)
	w.backlog(20, "a", time.Hour)
	w.runFor(25 * time.Second)
	if n := w.state.Count(engine.Leased); n != 20 {
		t.Errorf("%d of 20 jobs are running", n)
	}
}

// resumeStops makes the call of budget update or operation resume.
func (w *simulation) resumeStops(id cell.BudgetID, op cell.Operation) bool {
	x := &Budgets{ResumeBudget: id, ResumeOperation: op}
	w.call(&Call{Budgets: x}, func() {})
	w.runFor(time.Millisecond)
	return x.Resumed
}

func TestResumeEndsAPause(t *testing.T) {
	eachDestination(t, func(t *testing.T, w *simulation) {
		provider := w.outage(30*time.Second, time.Hour)
		w.submit(append(providerCalls(50, "a", provider), providerCalls(50, "b", provider)...)...)
		w.runFor(30 * time.Second)
		if w.resumeStops("other", "other") {
			t.Error("resuming another operation ended the pause")
		}
		stops := w.lead.Query().Stops()
		if len(stops) == 0 || stops[0].Reason != budget.StopPaused {
			t.Fatalf("the stops are %+v", stops)
		}
		waiting := w.state.Count(engine.Ready)
		if !w.resumeStops("", "op") || len(w.lead.Query().Stops()) > 0 {
			t.Error("the pause did not end")
		}
		w.wantSucceeded(waiting, 2*time.Second)
	})
}

func TestResumeEndsADebtForLaterLeadersToo(t *testing.T) {
	for _, limit := range []string{
		"1000 tokens/h", "1000 tokens/h per tenant", "1000 tokens/h unpaced",
	} {
		for _, failOverFirst := range []bool{false, true} {
			w := meteredSimulation(t, limit)
			w.worker("one", 1, 0).start()
			overspent := providerCalls(1, "a", nil)[0]
			overspent.uses = usedTokens(1e6)
			w.submit(overspent)
			w.runFor(time.Second)
			if failOverFirst {
				w.failOver()
			}
			stops := w.share(1, limit).Uses[0].Stops
			if len(stops) != 1 || stops[0].Reason != budget.StopDebt {
				t.Fatalf("%s: the stops are %+v", limit, stops)
			}
			w.resumeStops("sms", "")
			if !failOverFirst {
				w.failOver()
			}
			w.backlog(1, "a", time.Millisecond)
			w.wantSucceeded(2, 5*time.Second)
		}
	}
}

func TestResumeKeepsOrdinaryUsage(t *testing.T) {
	w := meteredSimulation(t, "10/day per tenant unpaced")
	w.worker("one", 4, 0).start()
	w.backlog(15, "a", time.Millisecond)
	w.runFor(time.Second)
	w.resumeStops("sms", "op")
	w.runFor(time.Second)
	w.wantSucceeded(10, 0)
}

func TestThrottleShowsInTheBudgetsPace(t *testing.T) {
	w := meteredSimulation(t, "100/s")
	w.worker("one", 1, 0).start()
	w.submit(providerCalls(10, "a", w.outage(time.Second, time.Second))...)
	for _, want := range []int{1, 100} {
		w.runFor(500 * time.Millisecond)
		if got := w.share(1, "100/s").Uses[0].PacePercent; got != want {
			t.Errorf("the pace is %d%%, want %d%%", got, want)
		}
		w.runFor(10 * time.Second)
	}
}
