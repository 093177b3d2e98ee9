package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/engine"
)

// cancelAndRetry returns when the jobs' next attempts have had time to start.
func (w *simulation) cancelAndRetry(jobs ...*plan) {
	w.cancelJobs(jobs...)
	w.runFor(time.Second)
	w.retryJobs(jobs...)
	w.runFor(15 * time.Second)
}

func (w *simulation) startExports(jobs int, timeout time.Duration) []*plan {
	spec := engine.Spec{ExecutionTimeout: timeout}
	exports := w.submitMany(jobs, plan{tenant: "a", run: exportRun}, spec)
	w.runFor(2 * time.Second)
	return exports
}

func TestCancellingAndRetryingLeavesASlotToOthers(t *testing.T) {
	for _, jobs := range []int{1, 3, 8, 20} {
		t.Run(fmt.Sprint(jobs, " jobs"), func(t *testing.T) {
			w, _ := stoppingSimulation(t)
			exports := w.startExports(jobs, time.Hour)
			for range 10 {
				w.cancelAndRetry(exports...)
			}

			other := w.submitShort("b", engine.Spec{})
			w.runFor(time.Second)
			if other.done != 1 {
				t.Errorf("b's job waits, and a's handlers hold %d of 8 slots", w.runningOf("a"))
			}

			for _, p := range exports {
				p.run = time.Second
			}
			w.runFor(exportRun + time.Minute)
			for _, p := range exports {
				if state := w.state.Job(p.id).State; state != engine.Succeeded {
					t.Fatalf("%s is %v after the earlier handlers have returned", p.name, state)
				}
			}
		})
	}
}

func TestSupersededHandlerCountsTowardNoLimit(t *testing.T) {
	for name, impose := range map[string]func(*simulation){
		"running cap": func(w *simulation) { w.limitRunning("a", 1) },
		"budget":      func(w *simulation) { w.share(1, "1") },
	} {
		for _, early := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", early ", early), func(t *testing.T) {
				w, _ := stoppingSimulation(t)
				if early {
					impose(w)
				}
				export := w.startExports(1, time.Hour)[0]
				w.cancelAndRetry(export)
				impose(w)
				w.cancelAndRetry(export)

				next := w.submitShort("a", engine.Spec{})
				w.runFor(5 * time.Second)
				if export.running != 3 || next.started != 0 {
					t.Errorf("%d handlers of the job run, and the next job started at %d; want 3 and 0",
						export.running, next.started)
				}
			})
		}
	}
}

func TestSupersededHandlerUsesItsShareForALimitedTime(t *testing.T) {
	const timeout, lease = 3 * time.Minute, 31 * time.Second
	for name, c := range map[string]struct {
		event  func(*worker)
		within time.Duration
	}{
		"the worker dies":            {(*worker).kill, lease},
		"the worker forgets the job": {func(k *worker) { k.held = nil }, lease},
		"the handler stops late":     {func(k *worker) { k.prompt = true }, 2 * time.Second},
		"the handler never stops":    {func(*worker) {}, timeout - time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			w, k := stoppingSimulation(t)
			export := w.startExports(1, timeout)[0]
			export.run = time.Second
			w.cancelAndRetry(export)
			w.runFor(time.Minute)
			if leases := w.lead.workforce.leases.len(); export.done != 1 || leases != 1 {
				t.Fatalf("got %d successes and %d leases, want 1 of each", export.done, leases)
			}

			c.event(k)
			w.runFor(c.within)
			if w.lead.workforce.leases.len() != 0 {
				t.Errorf("the handler still counts after %v", c.within)
			}
		})
	}
}
