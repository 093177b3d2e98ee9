package sdk

import (
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const stuckAfterCancellation = "is stuck after its cancellation"

// startGated starts a job of a gated operation on the worker.
func (r *rig) startGated(w *driver, operation string) (id string, open func()) {
	gated, open := r.gated(operation)
	id = r.submitDirectly(gated)
	w.await(id, "started")
	return id, open
}

func (r *rig) cancel(id string) {
	_, _, err := r.witness.Cancel(r.Context(), id)
	must(r, err)
}

func ignoredCancellationFailsOnlyTheProbe(operation string) func(*rig) {
	return func(r *rig) {
		w := startFaultyWorker(r, 1)
		id, open := r.startGated(w.driver, operation)
		r.cancel(id)
		r.awaitStuck(w.driver, 1)
		w.awaitProbe(r, "/-/health", http.StatusServiceUnavailable)

		open()
		w.check()
		equal(r, "the exit code", w.Terminate(patience), 0)
	}
}

func lostLeaseKeepsTheWorker(r *rig) {
	var cut atomic.Bool
	addr := r.proxy(func(c call) *answer {
		if cut.Load() {
			return page(http.StatusBadGateway)
		}
		return c.forward()
	})
	w := r.work(request{Addr: addr, Slots: 1, Lease: shortLease, TimeoutGrace: 2})
	id, open := r.startGated(w, "hang")

	cut.Store(true)
	successor := r.work(request{})
	successor.await(id, "started")
	cut.Store(false)
	r.awaitStuck(w, 1)

	open()
	equal(r, "the successor's exit code", successor.Terminate(patience), 0)
	r.reaches(r.submitDirectly(job{Operation: "echo"}), "succeeded")
	equal(r, "the exit code", w.Terminate(patience), 0)
}

// An outcome would free the job's concurrency keys while its handler still runs.
func ignoredCancellationHasNoOutcomeUntilItEnds(r *rig) {
	var extensions, outcomes atomic.Int32
	addr := r.proxy(func(c call) *answer {
		report := &fairleadv1.ReportRequest{}
		if c.procedure == "Report" && c.decode(c.body, report) == nil {
			extensions.Add(int32(len(report.GetExtensions())))
			outcomes.Add(int32(len(report.GetOutcomes())))
		}
		return c.forward()
	})
	w := r.work(request{Addr: addr, TimeoutGrace: 0.1})
	id, open := r.startGated(w, "hang")
	r.cancel(id)

	r.awaitStuck(w, 1)
	extensions.Store(0)
	harness.Eventually(r, patience, "an extension", func() bool { return extensions.Load() > 0 })
	equal(r, "outcomes while the handler runs", outcomes.Load(), 0)

	open()
	harness.Eventually(r, patience, "an outcome", func() bool { return outcomes.Load() == 1 })
	equal(r, "the exit code", w.Terminate(patience), 0)
}

// A handler cannot notice its cancellation while another job blocks the event loop.
func cancellationBehindABlockingJobIsNotStuck(r *rig) {
	w := r.work(request{TimeoutGrace: 3})
	held, _ := r.startGated(w, "hold")
	blocking, open := r.startGated(w, "block")
	r.cancel(held)

	harness.Pause(r, seconds(10)) // for an extension, the grace, and the blocked loop's detection
	open()
	equal(r, "attempts", r.reaches(blocking, "succeeded").GetAttempt(), 1)
	w.await(held, "cancelled")
	equal(r, "the exit code", w.Terminate(patience), 0)
}

// awaitStuck waits until the worker has logged n handlers that ignore their cancellation.
func (r *rig) awaitStuck(w *driver, n int) {
	harness.Eventually(r, patience, "the worker logs the handlers", func() bool {
		return strings.Count(w.Output(), stuckAfterCancellation) == n
	})
}

func ignoredCancellationInterruptsNoOtherJob(r *rig) {
	w := r.work(request{Slots: 2, TimeoutGrace: 0.1, Drain: 0.1})
	healthy, finish := r.startGated(w, "hold")
	id, open := r.startGated(w, "hang")
	r.cancel(id)
	r.awaitStuck(w, 1)
	harness.Pause(r, seconds(1)) // longer than a drain would wait

	open()
	r.reaches(r.submitDirectly(job{Operation: "echo"}), "succeeded")
	finish()
	equal(r, "attempts", r.reaches(healthy, "succeeded").GetAttempt(), 1)
	equal(r, "the exit code", w.Terminate(patience), 0)
}

func slotBesideAnIgnoredCancellationWorks(r *rig) {
	w := startFaultyWorker(r, 2)
	w.cancelIgnored()
	r.awaitStuck(w.driver, 1)
	w.check()
}

func drainWaitsForACancelledHandler(r *rig) {
	w := r.work(request{Slots: 4, TimeoutGrace: 0.1, Drain: 600})
	id, open := r.startGated(w, "hang")
	r.cancel(id)
	r.awaitStuck(w, 1)

	exited := make(chan int, 1)
	go func() { exited <- w.Terminate(patience) }()
	harness.Pause(r, seconds(2))
	equal(r, "exits while the handler runs", len(exited), 0)

	open()
	equal(r, "the exit code", <-exited, 0)
}
