package sdk

import (
	"cmp"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func jobBehindALongOneGoesBack(r *rig) { waitingJobGoesBack(r, "hold", 1) }

// jobBehindABlockingOneGoesBack has free slots where a blocked event loop makes them useless.
func jobBehindABlockingOneGoesBack(r *rig) {
	slots := 1
	if r.language == "asyncio" || r.language == "typescript" {
		slots = 4
	}
	waitingJobGoesBack(r, "block", slots)
}

// waitingJobGoesBack uses the worker's lease extensions as its clock. If the worker still extends
// the waiting job well after a second, that job is allowed to start, which fails the test.
func waitingJobGoesBack(r *rig, operation string, slots int) {
	long, open := r.gated(operation)
	var extensions atomic.Int32
	var started atomic.Pointer[time.Time]
	addr := r.proxy(func(c call) *answer {
		report, since := &fairleadv1.ReportRequest{}, started.Load()
		if since == nil || c.procedure != "Report" || c.decode(c.body, report) != nil {
			return c.forward()
		}
		for _, x := range report.GetExtensions() {
			if !x.GetUnstarted() {
				extensions.Add(1)
				continue
			}
			j, err := r.witness.Get(c.Context(), x.GetJobId())
			firstLease := err == nil && j.GetAttempt() == 1 && stateOf(j) == "leased"
			if firstLease && time.Since(*since) > 2*time.Second {
				open()
			}
		}
		return c.forward()
	})
	w := r.work(request{Addr: addr, Slots: slots})

	// The cell lets a worker prefetch only behind jobs that it expects to be short.
	short, openShort := r.gated(operation)
	openShort()
	for range 10 {
		r.reaches(r.submitDirectly(short), "succeeded")
	}

	jobs, err := r.witness.SubmitAll(r.Context(), []client.Job{long.native(), short.native()})
	must(r, err)
	ids := []string{jobs[0].ID, jobs[1].ID}
	w.await(ids[0], "started")
	started.Store(new(time.Now()))
	harness.Eventually(r, patience, "the job is leased and then ready", func() bool {
		j := r.get(ids[1])
		return j.GetAttempt() > 0 && stateOf(j) != "leased"
	})
	r.handedBack(ids[1])

	// An open Lease, and the one that replaces it, may each bring the job once more.
	later := extensions.Load() + 2
	harness.Eventually(r, patience, "two more extensions", func() bool {
		return extensions.Load() >= later
	})
	if j := r.reaches(ids[1], "ready"); j.GetAttempt() > 3 {
		r.Fatalf("the blocked worker leased the job %d times", j.GetAttempt())
	}

	idle := r.work(request{})
	j := r.reaches(ids[1], "succeeded")
	equal(r, "attempts spent", j.GetFailedAttempts()+j.GetLostAttempts(), 0)
	equal(r, "the idle worker's exit code", idle.Terminate(patience), 0)

	open()
	r.reaches(r.submitDirectly(job{Operation: "echo"}), "succeeded")
}

// instantBacklogThatHangsLeavesASlot lets a backlog hang at the moment when the cell prefetches it
// into the last slot.
func instantBacklogThatHangsLeavesASlot(r *rig) {
	const slots = 4
	instant, open := r.gated("hold")
	gate, err := strconv.Unquote(instant.JSON)
	must(r, err)
	open()

	var hanging atomic.Bool
	addr := r.proxy(func(c call) *answer {
		c.Header.Del("Accept-Encoding")
		a, response := c.forward(), &fairleadv1.ReportResponse{}
		if c.procedure != "Report" || c.decode(a.Body.Bytes(), response) != nil {
			return a
		}

		limited := func(l *fairleadv1.JobLease) bool { return l.GetTenantSlotsMax() == slots-1 }
		if slices.ContainsFunc(response.GetLeases(), limited) {
			hanging.Store(os.Remove(gate) == nil || hanging.Load())
		}
		return a
	})
	r.work(request{Addr: addr, Slots: slots})

	other := r.server.Client("globex")
	otherTenantRuns := func() {
		submitted, err := other.Submit(r.Context(), client.Job{Operation: "echo"})
		must(r, err)
		harness.Eventually(r, patience, "another tenant's job runs", func() bool {
			j, err := other.Get(r.Context(), submitted.ID)
			return err == nil && stateOf(j) == "succeeded"
		})
	}
	otherTenantRuns()

	harness.Eventually(r, patience, "a job is prefetched with a limit", func() bool {
		_, err := r.witness.SubmitAll(r.Context(), slices.Repeat([]client.Job{instant.native()}, 50))
		must(r, err)
		return hanging.Load()
	})
	for range 3 {
		otherTenantRuns()
	}
	open()
}

// otherTenantPassesAJobAtItsLimit puts another tenant's job behind one that must wait for a slot of
// its own tenant. If it waited too, the worker would return both after a second.
func otherTenantPassesAJobAtItsLimit(r *rig) {
	held, open := r.gated("hold")
	defer open()
	_, err := r.witness.SubmitAll(r.Context(), []client.Job{held.native(), held.native()})
	must(r, err)

	other := r.server.Client("globex")
	submitted, err := other.Submit(r.Context(), client.Job{Operation: "echo"})
	must(r, err)

	addr := r.proxy(func(c call) *answer {
		c.Header.Del("Accept-Encoding")
		a, response := c.forward(), &fairleadv1.LeaseResponse{}
		if c.procedure != "Lease" || a.Code != http.StatusOK ||
			c.decode(a.Body.Bytes(), response) != nil {
			return a
		}

		slices.SortFunc(response.GetLeases(), func(a, b *fairleadv1.JobLease) int {
			return cmp.Compare(a.GetTenant(), b.GetTenant())
		})
		for _, lease := range response.GetLeases() {
			lease.TenantSlotsMax = 1
		}
		return c.respond(response)
	})
	r.work(request{Addr: addr, Slots: 8})

	harness.Eventually(r, patience, "the other tenant's job runs at its first attempt", func() bool {
		j, err := other.Get(r.Context(), submitted.ID)
		return err == nil && stateOf(j) == "succeeded" && j.GetAttempt() == 1
	})
}
