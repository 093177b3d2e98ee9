package leader

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// exportRun is the run time of a job whose handler ignores its cancellation.
const exportRun = 10 * time.Minute

// stoppingSimulation has a worker of eight slots which, like older SDKs, leaves cancelled jobs out
// of its polls.
func stoppingSimulation(t *testing.T) (*simulation, *worker) {
	t.Helper()
	w := handlersSimulation(t, 1, "a", "b")
	k := w.worker("w", 8, 0)
	k.every, k.wait = time.Second, 2*time.Second
	k.insists, k.omitsStopped = true, true
	k.start()
	w.runFor(2 * time.Second)
	return w, k
}

func (w *simulation) cancelJobs(plans ...*plan) {
	for _, p := range plans {
		w.call(&Call{Cancel: &Cancel{Tenant: p.tenant, JobID: p.id}}, nil)
	}
}

// startAndCancel submits an export for tenant a, and cancels it whether or not it has started.
func (w *simulation) startAndCancel(spec engine.Spec) *plan {
	if spec.ExecutionTimeout == 0 {
		spec.ExecutionTimeout = time.Hour
	}
	export := w.submitMany(1, plan{tenant: "a", run: exportRun}, spec)[0]
	w.runFor(time.Second)
	w.cancelJobs(export)
	w.runFor(3 * time.Second)
	return export
}

func (w *simulation) submitShort(tenant cell.TenantID, spec engine.Spec) *plan {
	return w.submitMany(1, plan{tenant: tenant, run: 50 * time.Millisecond}, spec)[0]
}

func (w *simulation) limitRunning(tenant cell.TenantID, most int64) {
	w.tenant(tenancy.TenantPolicy{Tenant: tenant, Weight: cell.WeightDefault, RunningMax: most})
	w.runFor(time.Second)
}

func TestCancelledHandlersLeaveASlotToOthers(t *testing.T) {
	for name, between := range map[string]func(*simulation){
		"at once": func(*simulation) {},
		"slowly":  func(w *simulation) { w.runFor(40 * time.Second) },
		"with new leaders": func(w *simulation) {
			w.failOver()
			w.runFor(5 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := stoppingSimulation(t)
			for range 10 {
				w.startAndCancel(engine.Spec{})
				between(w)
			}

			other := w.submitShort("b", engine.Spec{})
			w.runFor(time.Second)
			if other.done != 1 {
				t.Errorf("b's job waits, and a's cancelled jobs hold %d of 8 slots", w.runningOf("a"))
			}
		})
	}
}

func TestCancelledHandlersCountTowardLimits(t *testing.T) {
	limits := map[string]func(*simulation) engine.Spec{
		"running cap": func(w *simulation) engine.Spec {
			w.limitRunning("a", 1)
			return engine.Spec{}
		},
		"concurrency key": func(*simulation) engine.Spec {
			keys := []cell.ConcurrencyKey{{Key: "k", Max: 1}}
			return engine.Spec{Keys: keys}
		},
		"budget": func(w *simulation) engine.Spec {
			w.share(1, "1")
			return engine.Spec{}
		},
	}
	events := map[string]func(*simulation){
		"one leader":            func(*simulation) {},
		"a new leader at once":  (*simulation).failOver,
		"a new leader later on": func(w *simulation) { w.runFor(time.Minute); w.failOver() },
	}

	for limit, impose := range limits {
		for event, happen := range events {
			t.Run(limit+", "+event, func(t *testing.T) {
				w, _ := stoppingSimulation(t)
				spec := impose(w)
				export := w.startAndCancel(spec)
				happen(w)
				w.runFor(2 * time.Second) // until the worker's next extension

				next := w.submitShort("a", spec)
				w.run(export.started.Add(exportRun - time.Second))
				if next.started != 0 {
					t.Fatal("the next job started while the cancelled handler ran")
				}

				w.runFor(2 * time.Second)
				if next.done != 1 {
					t.Error("the next job still waits after the cancelled handler has stopped")
				}
			})
		}
	}
}

func TestCancelledHandlersBlockForALimitedTime(t *testing.T) {
	const timeout, lease = 3 * time.Minute, 30 * time.Second
	for name, c := range map[string]struct {
		event  func(*simulation, *worker)
		within time.Duration
	}{
		"the worker dies":            {func(_ *simulation, k *worker) { k.kill() }, lease},
		"the worker forgets the job": {func(_ *simulation, k *worker) { k.held = nil }, lease},
		"the handler stops late": {
			func(_ *simulation, k *worker) { k.prompt = true }, 2 * time.Second,
		},
		"the handler never stops": {func(*simulation, *worker) {}, timeout - time.Minute + lease},
		"leaders keep changing": {
			func(w *simulation, _ *worker) {
				for i := range 20 {
					w.after(time.Duration(i)*20*time.Second, rankArrive, w.failOver)
				}
				w.runFor(3 * time.Second)
			},
			timeout - time.Minute + lease,
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, k := stoppingSimulation(t)
			w.limitRunning("a", 1)
			w.startAndCancel(engine.Spec{ExecutionTimeout: timeout})
			w.sdkWorker("spare", 8)
			next := w.submitShort("a", engine.Spec{})
			w.runFor(time.Minute)
			if next.started != 0 {
				t.Fatal("the next job started while the cancelled handler ran")
			}

			c.event(w, k)
			w.runFor(c.within + time.Second)
			if next.done != 1 {
				t.Errorf("the next job still waits after %v", c.within)
			}
		})
	}
}

// A worker that is written from the API reference may drop a cancelled job without a report.
func TestDroppedCancellationDoesNotLastForItsLease(t *testing.T) {
	w, k := stoppingSimulation(t)
	w.limitRunning("a", 1)
	w.startAndCancel(engine.Spec{})
	k.held = nil

	next := w.submitShort("a", engine.Spec{})
	w.runFor(15 * time.Second)
	if next.done != 1 {
		t.Error("the next job waits for a handler that its worker neither lists nor extends")
	}
}

func TestEvictedJobCountsUntilItsHandlerStops(t *testing.T) {
	w, _ := stoppingSimulation(t)
	w.limitRunning("a", 1)
	export := w.startAndCancel(engine.Spec{Retention: time.Second})
	next := w.submitShort("a", engine.Spec{})
	w.runFor(5 * time.Minute)

	if w.state.Job(export.id) != nil {
		t.Fatal("the cancelled job is still kept")
	}
	if next.started != 0 {
		t.Error("the next job started while the cancelled handler ran")
	}
}

// The log does not say that these handlers have stopped, and a new leader must not guess.
func TestStoppedHandlersHoldNoSlotAfterAFailover(t *testing.T) {
	w, k := stoppingSimulation(t)
	k.prompt = true
	w.limitRunning("a", 1)
	w.startAndCancel(engine.Spec{})
	w.failOver()

	next := w.submitShort("a", engine.Spec{})
	w.runFor(2 * time.Second)
	if next.done != 1 {
		t.Error("the next job waits for a handler that has stopped")
	}
}

func TestCancellingJobsWinsNoLargerShare(t *testing.T) {
	const run, length = time.Minute, 30 * time.Minute
	w, _ := stoppingSimulation(t)
	w.unchecked = true
	spec := engine.Spec{ExecutionTimeout: time.Hour}
	cancelled := w.submitMany(250, plan{tenant: "a", run: run}, spec)
	w.submitMany(250, plan{tenant: "b", run: run}, spec)

	var held [2]int
	for range length / time.Second {
		w.runFor(time.Second)
		for _, p := range cancelled {
			if p.running > 0 && w.state.Job(p.id).State == engine.Leased {
				w.cancelJobs(p)
			}
		}
		held[0] += w.runningOf("a")
		held[1] += w.runningOf("b")
	}

	if got := float64(held[0]) / float64(held[0]+held[1]); got > 0.6 {
		t.Errorf("the tenant that cancels its jobs got %.2f of the slot time, want about half", got)
	}
	for _, p := range cancelled {
		if got := time.Duration(w.state.Job(p.id).Charged) * time.Microsecond; got > 2*time.Second {
			t.Fatalf("%s is billed %v, but was cancelled within a second", p.name, got)
		}
	}
}

func TestPreemptionDoesNotWaitForIgnoredCancellations(t *testing.T) {
	w := handlersSimulation(t, 1, "a", "b")
	w.cfg.Sched.Bulkheads[cell.ClassInteractive.Index()].PreemptAfter = time.Second
	w.restart()
	k := w.worker("w", 8, 0)
	k.every, k.insists, k.omitsStopped = time.Second, true, true
	k.start()
	w.runFor(time.Minute)

	spec := engine.Spec{
		ExecutionTimeout: time.Hour,
		Preemptible:      true,
	}
	batch := w.submitMany(8, plan{tenant: "a", class: cell.ClassBatch, run: exportRun}, spec)
	w.runFor(time.Minute)
	w.cancelJobs(batch[0])
	w.runFor(time.Minute)

	w.submitMany(8-w.runningOf("a")+1, plan{tenant: "b", run: exportRun}, spec)
	w.runFor(5 * time.Second)
	preempted := 0
	for _, p := range batch {
		if w.state.Job(p.id).LastOutcome == engine.OutcomePreempt {
			preempted++
		}
	}
	if preempted != 1 {
		t.Errorf("%d jobs were preempted, want 1", preempted)
	}
}

// hangingProvider is a cell of 16 slots. Every second, one of its tenants submits a job that calls
// a provider, and one that does not.
type hangingProvider struct {
	*simulation
	down           bool
	calls, healthy []*plan
}

func newHangingProvider(t *testing.T) *hangingProvider {
	t.Helper()
	s := &hangingProvider{simulation: handlersSimulation(t, 1)}
	s.unchecked = true
	for i := range 10 {
		id := cell.TenantID(fmt.Sprint("t", i))
		s.tenant(tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault})
	}
	k := s.worker("w", 16, 0)
	k.offer = []cell.Operation{"op", "sms"}
	k.every, k.wait = time.Second, 2*time.Second
	k.insists, k.omitsStopped = true, true
	k.start()

	s.pass(120)
	s.down = true
	return s
}

func (s *hangingProvider) pass(seconds int) {
	for range seconds {
		tenant := cell.TenantID(fmt.Sprint("t", len(s.calls)%10))
		spec := engine.Spec{ExecutionTimeout: time.Hour}
		healthy := plan{tenant: tenant, run: 3 * time.Second}
		s.healthy = append(s.healthy, s.submitMany(1, healthy, spec)...)

		spec.Operation = "sms"
		call := plan{tenant: tenant, run: 500 * time.Millisecond}
		if s.down {
			call.run = time.Hour
		}
		s.calls = append(s.calls, s.submitMany(1, call, spec)...)
		s.runFor(time.Second)
	}
}

func (s *hangingProvider) cancelRunning() {
	for _, p := range s.calls {
		if s.state.Job(p.id).State == engine.Leased {
			s.cancelJobs(p)
		}
	}
}

func TestCancelledHandlersCountTowardTheirOperationsLimit(t *testing.T) {
	s := newHangingProvider(t)
	for range 60 {
		s.pass(5)
		s.cancelRunning()
	}

	s.pass(1)
	hung := 0
	for _, p := range s.calls {
		hung += p.running
	}
	if hung > 14 {
		t.Errorf("the provider's calls hold %d of 16 slots, want at most 14", hung)
	}
}

func TestCancellingHungJobsFreesTheirOperation(t *testing.T) {
	s := newHangingProvider(t)
	s.pass(60)
	if last := s.calls[len(s.calls)-10]; last.started != 0 {
		t.Fatal("the operation is not limited")
	}

	// The provider recovers, but the calls that hang never return.
	s.down = false
	for _, p := range s.calls {
		if p.started == 0 {
			p.run = 500 * time.Millisecond
		}
	}
	s.cancelRunning()
	s.pass(90)

	for _, p := range s.calls {
		if p.started == 0 {
			t.Fatalf("%s still waits 90 s after the cancellation", p.name)
		}
	}
	for _, p := range s.healthy {
		if p.started == 0 || p.started.Sub(p.at) > 5*time.Second {
			t.Fatalf("%s does not call the provider, but waited over 5 s", p.name)
		}
	}
}

func (w *simulation) retryJobs(plans ...*plan) {
	for _, p := range plans {
		w.call(&Call{Retry: &Retry{Tenant: p.tenant, JobID: p.id}}, nil)
		p.ended--
	}
}

func TestRetryDoesNotWaitForAnIgnoredCancellation(t *testing.T) {
	for name, event := range map[string]func(*simulation){
		"one leader":   func(*simulation) {},
		"a new leader": (*simulation).failOver,
	} {
		t.Run(name, func(t *testing.T) {
			w, k := stoppingSimulation(t)
			export := w.startAndCancel(engine.Spec{})
			w.runFor(time.Minute)
			w.retryJobs(export)
			w.runFor(100 * time.Millisecond)
			event(w)
			w.runFor(5 * time.Second)

			if export.running != 2 {
				t.Fatalf("%d handlers of the job run, want the cancelled and the new one", export.running)
			}
			if got := w.lead.workforce.sessions.byID[k.id].slots; got != 7 {
				t.Errorf("the worker counts with %d slots, want 7 beside the cancelled handler", got)
			}
		})
	}
}

func TestRetryWaitsForTheHandlerThatHoldsItsKey(t *testing.T) {
	w, _ := stoppingSimulation(t)
	keys := []cell.ConcurrencyKey{{Key: "k", Max: 1}}
	export := w.startAndCancel(engine.Spec{Keys: keys})
	w.retryJobs(export)
	w.runFor(5 * time.Minute)

	if export.running != 1 {
		t.Errorf("%d handlers of the job run under a limit of 1", export.running)
	}
}

func TestPreemptedJobDoesNotWaitForAnIgnoredCancellation(t *testing.T) {
	w := handlersSimulation(t, 1, "a", "b")
	w.cfg.Sched.Bulkheads[cell.ClassInteractive.Index()].PreemptAfter = time.Second
	w.restart()
	k := w.worker("w", 8, 0)
	k.every, k.insists, k.omitsStopped = time.Second, true, true
	k.start()
	w.runFor(time.Minute)

	spec := engine.Spec{
		ExecutionTimeout: time.Hour,
		Preemptible:      true,
	}
	batch := w.submitMany(8, plan{tenant: "a", class: cell.ClassBatch, run: exportRun}, spec)
	w.runFor(time.Minute)
	w.submitMany(8-w.runningOf("a")+1, plan{tenant: "b", run: exportRun}, spec)
	w.runFor(5 * time.Second)

	preempted := func(p *plan) bool { return w.state.Job(p.id).LastOutcome == engine.OutcomePreempt }
	if !slices.ContainsFunc(batch, preempted) {
		t.Fatal("no job was preempted")
	}

	w.sdkWorker("spare", 16)
	w.runFor(30 * time.Second)
	for _, p := range batch {
		if state := w.state.Job(p.id).State; state != engine.Leased {
			t.Errorf("%s is %v beside an idle worker", p.name, state)
		}
	}
}

func TestRetryingHungJobsAfterARecoveryRunsThem(t *testing.T) {
	s := newHangingProvider(t)
	s.pass(60)

	s.down = false
	for _, p := range s.calls {
		p.run = 500 * time.Millisecond // for the attempts that have yet to begin
	}
	s.cancelRunning()
	s.pass(20)

	for _, p := range s.calls {
		if s.state.Job(p.id).State == engine.Cancelled {
			s.retryJobs(p)
		}
	}
	before := s.calls
	s.pass(120)

	for _, p := range before {
		if state := s.state.Job(p.id).State; state != engine.Succeeded {
			t.Fatalf("%s is %v two minutes after the recovery", p.name, state)
		}
	}
}

// The hung handlers fill the tenant's share, and one slot is left.
func TestRetryingOneTenantsHungJobsRunsThem(t *testing.T) {
	w, _ := stoppingSimulation(t)
	spec := engine.Spec{ExecutionTimeout: time.Hour}
	exports := w.submitMany(20, plan{tenant: "a", run: exportRun}, spec)
	w.runFor(20 * time.Second)

	var hung []*plan
	for _, p := range exports {
		p.run = time.Second // for the attempts that have yet to begin
		if p.running > 0 {
			hung = append(hung, p)
		}
	}
	w.cancelJobs(hung...)
	w.runFor(time.Second)
	w.retryJobs(hung...)
	w.runFor(time.Minute)

	for _, p := range exports {
		if state := w.state.Job(p.id).State; state != engine.Succeeded {
			t.Fatalf("%s is %v a minute after %d jobs were retried", p.name, state, len(hung))
		}
	}
}
