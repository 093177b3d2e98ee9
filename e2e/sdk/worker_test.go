package sdk

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func failuresAreReported(r *rig) {
	slow, _ := r.gated("hold")
	slow.Timeout, slow.Attempts = 1, 1
	type expectation struct {
		job          job
		state, error string
		failed       int32
	}
	cases := []expectation{
		{job{Operation: "whose"}, "succeeded", "", 0},
		{job{Operation: "fail_once", JSON: `"error"`}, "succeeded", "", 1},
		{job{Operation: "fail_once", JSON: `"error"`, Attempts: 1}, "failed", "out of paper", 1},
		{job{Operation: "fail_once", JSON: `"fatal"`}, "failed", "out of paper", 1},
		{job{Operation: "fail_once", JSON: `"snooze"`}, "succeeded", "", 0},
		{slow, "failed", "time", 1},
		{job{Operation: "nobody_offers", Deadline: 1}, "expired", "", 0},
	}
	ids := r.submit(each(cases, func(e expectation) job { return e.job })...)
	w := r.work(request{})
	for i, want := range cases {
		j := r.reaches(ids[i], want.state)
		if j.GetFailedAttempts() != want.failed || !strings.Contains(j.GetError(), want.error) {
			r.Errorf("got %v, want %+v", j, want)
		}
		if want.job.Timeout > 0 {
			w.await(ids[i], "timed_out")
		}
	}
	equal(r, "tokens", r.get(ids[0]).GetUsedResources()["tokens"], 812)
	j := r.reaches(r.submit(job{Operation: "fail_once", JSON: `"retry_after"`})[0], "delayed")
	if j.GetFailedAttempts() != 1 || !strings.Contains(j.GetError(), "out of paper") {
		r.Errorf("the throttled job is %v", j)
	}
}

// throttledLastAttemptIsFinal covers the one failure that only the server knows to be final.
func throttledLastAttemptIsFinal(r *rig) {
	id := r.submitDirectly(job{Operation: "fail_once", JSON: `"retry_after"`, Attempts: 1})
	w := r.work(request{})
	r.reaches(id, "failed")
	w.await(id, "final")
}

func blockedHandlerKeepsItsLease(r *rig) {
	blocking, open := r.gated("block")
	ids := r.submit(blocking)
	r.work(request{Lease: shortLease}).await(ids[0], "started")
	harness.Pause(r, seconds(shortLease+2))
	want := event{ID: ids[0], State: "leased", Fraction: 0.25, Text: "größe 1/4"}
	equal(r, "the running job", r.do(request{Do: "get", IDs: ids})[0], want)
	open()
	equal(r, "attempts lost", r.reaches(ids[0], "succeeded").GetLostAttempts(), 0)
}

func cancellationReachesTheHandler(r *rig) {
	held, _ := r.gated("hold")
	ids := r.submit(held)
	// Until the cell hears that the handler has stopped, it keeps the slot empty.
	var heard atomic.Bool
	addr := r.proxy(func(c call) *answer {
		report := &fairleadv1.ReportRequest{}
		if c.procedure == "Report" && c.decode(c.body, report) == nil &&
			len(report.GetOutcomes()) > 0 {
			heard.Store(true)
		}
		return c.forward()
	})
	w := r.work(request{Addr: addr, Slots: 1})
	w.await(ids[0], "started")
	accepted(r, 1, r.do(request{Do: "cancel", IDs: ids}))
	w.await(ids[0], "cancelled")
	harness.Eventually(r, patience, "the worker reports the stop", heard.Load)
	r.reaches(ids[0], "cancelled")
	r.reaches(r.submit(numbered(1)...)[0], "succeeded") // the slot is free again
}

func drainFinishesAndReleases(r *rig) {
	held, open := r.gated("hold")
	ids := r.submit(held, held)
	// Only a tenant's own worker is sure to get a job that has to wait behind a long one.
	var own struct{ Secret string }
	created := r.operate("key", "create", "--tenant", "acme", "--scope", "work", "-o", "json")
	must(r, json.Unmarshal([]byte(created), &own))
	w := r.work(request{Token: own.Secret, Slots: 1})
	w.await(ids[0], "started")
	r.reaches(ids[1], "leased")
	must(r, w.Signal(syscall.SIGTERM))
	r.handedBack(ids[1])
	open()
	equal(r, "handlers started", len(w.finish()), 1)
	equal(r, "the job that ran", stateOf(r.get(ids[0])), "succeeded")
	r.handedBack(ids[1])
}

func drainStopsHandlersInTheEnd(r *rig) {
	held, _ := r.gated("hold")
	id := r.submit(held)[0]
	w := r.work(request{Drain: 0.2})
	w.await(id, "started")
	equal(r, "the exit code", w.Terminate(patience), 0)
	w.await(id, "shutdown")
	r.handedBack(id)
}

func (r *rig) handedBack(id string) {
	r.Helper()
	j := r.reaches(id, "ready")
	equal(r, "attempts spent", j.GetFailedAttempts()+j.GetLostAttempts(), 0)
}

func lostResponsesCostNoAttempt(r *rig) {
	addr := r.proxy(func(c call) *answer {
		if c.number == 2 {
			return page(http.StatusUnauthorized)
		}
		if a := c.forward(); c.number%7 != 1 {
			return a
		}
		return nil
	})
	held, open := r.gated("hold")
	open()
	jobs := slices.Repeat([]job{held}, 600)
	ids := r.submit(jobs...)
	w := r.work(request{Addr: addr, Slots: 128}) // enough for Reports to overtake each other
	for _, id := range ids {
		equal(r, "attempts lost", r.reaches(id, "succeeded").GetLostAttempts(), 0)
	}
	w.Terminate(patience)
	equal(r, "handlers started", len(w.printed()), len(jobs))
}

func clientsSurviveAnOutage(r *rig) {
	held, open := r.gated("hold")
	ids := r.submit(held)
	waiting, w := r.start(request{Do: "wait", IDs: ids}), r.work(request{Lease: shortLease})
	w.await(ids[0], "started")

	r.server.Kill()
	const n = 200
	submitting := r.start(request{Do: "submit", Jobs: numbered(n)})
	harness.Pause(r, 8*time.Second)
	r.server.Start()

	for _, id := range accepted(r, n, submitting.finish()) {
		r.reaches(id, "succeeded")
	}
	equal(r, "jobs", r.count(), n+1)
	open()
	equal(r, "the wait", waiting.finish()[0].State, "succeeded")
	equal(r, "starts and stops of the long job", len(w.printed()), 1)
}

func handlerStopsAtLeaseEnd(r *rig) {
	held, _ := r.gated("hold")
	id := r.submit(held)[0]
	w := r.work(request{Lease: shortLease, StopAtLeaseEnd: true})
	w.await(id, "started")
	r.server.Kill()
	w.await(id, "lease_lost")
}
