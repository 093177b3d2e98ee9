package sdk

import (
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// once submits a job that runs at most once, and whose handler prints its start and returns.
func (r *rig) once() string {
	held, open := r.gated("hold")
	held.AtMostOnce = true
	open()
	return r.submit(held)[0]
}

// extensions returns those of a Report, or nil.
func (c call) extensions() []*fairleadv1.Extension {
	var req fairleadv1.ReportRequest
	if c.procedure != "Report" || c.decode(c.body, &req) != nil {
		return nil
	}
	return req.GetExtensions()
}

func (c call) asksToStart() bool {
	return slices.ContainsFunc(c.extensions(), (*fairleadv1.Extension).GetStart)
}

// The proxy swallows the response with the lease, and the worker dies without having seen it.
func unstartedJobOutlivesItsWorker(r *rig) {
	id := r.once()
	var swallowed atomic.Bool
	addr := r.proxy(func(c call) *answer {
		if swallowed.Load() {
			return nil
		}

		a := c.forward()
		var leased fairleadv1.LeaseResponse
		if c.procedure == "Lease" && c.decode(a.Body.Bytes(), &leased) == nil &&
			len(leased.GetLeases()) > 0 {
			swallowed.Store(true)
			return nil
		}
		return a
	})

	w := r.work(request{Addr: addr, Lease: shortLease})
	harness.Eventually(r.T, patience, "the job is leased", swallowed.Load)
	must(r, w.Signal(syscall.SIGKILL))

	r.work(request{})
	r.reaches(id, "succeeded")
	equal(r, "starts in the first worker", len(w.printed()), 0)
}

func lostConfirmationIsRequestedAgain(r *rig) {
	id := r.once()
	var requests atomic.Int32
	addr := r.proxy(func(c call) *answer {
		if a := c.forward(); !c.asksToStart() || requests.Add(1) > 2 {
			return a
		}
		return nil
	})

	w := r.work(request{Addr: addr})
	r.reaches(id, "succeeded")
	w.Terminate(patience)
	equal(r, "it has asked again", requests.Load() > 2, true)
	equal(r, "handlers started", len(w.printed()), 1)
}

// Every slot asks at once, and a third of the confirmations are lost.
func confirmedBacklogRunsOnce(r *rig) {
	var requests atomic.Int32
	addr := r.proxy(func(c call) *answer {
		if a := c.forward(); !c.asksToStart() || requests.Add(1)%3 != 0 {
			return a
		}
		return nil
	})
	held, open := r.gated("hold")
	held.AtMostOnce = true
	open()
	ids := r.submit(slices.Repeat([]job{held}, 100)...)

	w := r.work(request{Addr: addr})
	for _, id := range ids {
		r.reaches(id, "succeeded")
	}
	w.Terminate(patience)
	equal(r, "handlers started", len(w.printed()), len(ids))
}

// The cell logs the start, but the worker never hears of it and is stopped.
func unconfirmedJobIsReleased(r *rig) {
	id := r.once()
	var asked, extended atomic.Bool
	addr := r.proxy(func(c call) *answer {
		a := c.forward()
		for _, x := range c.extensions() {
			if !x.GetUnstarted() {
				r.Errorf("an extension claims the start: %v", x)
			}
			if !x.GetStart() {
				extended.Store(true)
			}
		}
		if c.asksToStart() {
			asked.Store(true)
			return nil
		}
		return a
	})

	w := r.work(request{Addr: addr})
	harness.Eventually(r.T, patience, "the worker has asked and extended", func() bool {
		return len(w.printed()) > 0 || (asked.Load() && extended.Load())
	})
	equal(r, "the exit code", w.Terminate(patience), 0)
	equal(r, "handlers started", len(w.printed()), 0)

	r.work(request{})
	r.reaches(id, "succeeded")
}

func keysNameTheirParent(r *rig) {
	var parents sync.Map // by idempotency key
	addr := r.proxy(func(c call) *answer {
		var one fairleadv1.SubmitRequest
		var many fairleadv1.SubmitBatchRequest
		if c.procedure == "Submit" && c.decode(c.body, &one) == nil {
			many.Jobs = append(many.Jobs, one.GetJob())
		} else if c.procedure == "SubmitBatch" && c.decode(c.body, &many) != nil {
			return nil
		}
		for _, j := range many.GetJobs() {
			parents.Store(j.GetIdempotencyKey(), j.GetParentJobId())
		}
		return c.forward()
	})
	expect := func(key, want string) {
		got, _ := parents.Load(key)
		equal[any](r, "the parent of "+key, got, want)
	}

	id := r.submit(job{Operation: "parent", Attempts: 1})[0]
	r.work(request{ChildAddr: addr, ChildToken: r.key("acme")})
	r.reaches(id, "succeeded")
	expect("child-of-"+id, id)

	for value, want := range map[string]string{id: id, "job_7": ""} {
		accepted(r, 1, r.do(request{
			Do: "batch", Addr: addr, Env: map[string]string{"FAIRLEAD_JOB_ID": value},
			Jobs: []job{{Operation: "echo", Key: "from-" + value}},
		}))
		expect("from-"+value, want)
	}
}
