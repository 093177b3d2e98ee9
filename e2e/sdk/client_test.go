package sdk

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
)

func valuesSurvive(r *rig) {
	const text = `{"größe":["日本語 🦀","\"\\\n\u0000","9007199254740993",0.1,` +
		`-123456789012345678901234567890,null,true]}`
	wide := `"` + strings.Repeat("ß", 30_000) + `"` // within 64 KiB only if it is not escaped
	jobs := []job{{Operation: "add_one", JSON: "9007199254740994"}}
	want := []string{"9007199254740995", text, wide, `""`, `"{}"`, "0", "false"}
	for _, value := range want[1:] {
		jobs = append(jobs, job{Operation: "echo", JSON: value})
	}
	const raw = "\x00\xff\xfe"
	ids := r.submit(append(jobs, job{Operation: "echo", Bytes: []byte(raw)})...)
	r.work(request{})
	results := r.do(request{Do: "wait_all", IDs: ids[:len(want)]})
	for i, value := range want {
		equal(r, "the result", results[i], event{ID: ids[i], State: "succeeded", Result: value})
		equal(r, "the stored result", r.get(ids[i]).GetResult().GetJson(), value)
	}
	echoed := r.reaches(ids[len(want)], "succeeded").GetResult()
	equal(r, "the bytes", string(echoed.GetData()), raw)
}

func badJobFailsAlone(r *rig) {
	jobs := numbered(20)
	jobs[7].Priority = 100_000 // out of bounds
	jobs[13].Priority = 5e9    // in JSON, the server cannot even decode its request
	for _, do := range []string{"submit", "batch"} {
		events := r.do(request{Do: do, Jobs: jobs})
		for i, j := range jobs {
			e := events[i]
			if j.Priority == 0 {
				equal(r, "the payload", r.get(e.ID).GetPayload().GetJson(), j.JSON)
			} else if e.Code != "invalid_argument" || !strings.Contains(e.Message, "priority") {
				r.Errorf("%s: job %d: %+v", do, i, e)
			}
		}
		if do == "submit" {
			equal(r, "the field", events[7].Field, "job.priority")
		}
	}
	equal(r, "jobs", r.count(), 2*18)
}

func idempotencyKeyDeduplicates(r *rig) {
	first, unkeyed := job{Operation: "echo", JSON: "1", Key: "größe-42"}, job{Operation: "echo"}
	id := r.submit(first, unkeyed, unkeyed)[0]
	other := first
	other.JSON = "2"
	events := r.do(request{Do: "submit", Jobs: []job{first, other, unkeyed}})
	equal(r, "the same job", events[0], event{ID: id, Duplicate: true})
	equal(r, "another job", events[1].Code+" "+events[1].Existing, "already_exists "+id)
	equal(r, "jobs", r.count(), 4)
}

func tenantsAreIsolated(r *rig) {
	const tenant = "auth0|größe%41"
	req := request{Do: "submit", Token: r.key("application"), Tenant: tenant}
	req.Jobs = []job{{Operation: "whose", Labels: map[string]string{"city": "東京 🗼"}}}
	req.IDs = accepted(r, 1, r.do(req))
	r.work(request{})
	req.Do = "wait"
	equal(r, "what the handler saw", r.do(req)[0].Result, `["`+tenant+`",{"city":"東京 🗼"}]`)
	req.Tenant = "acme"
	equal(r, "as another tenant", r.do(req)[0].Code, "not_found")
}

// The jobs exceed one request's limits on both count and size.
func manyJobsKeepTheirOrder(r *rig) {
	jobs := numbered(2100)
	for i := range 80 {
		jobs[600+i].JSON = strconv.Quote(strings.Repeat("x", 60_000+i))
	}
	ids := r.submit(jobs...)
	waiting := r.start(request{Do: "wait_all", IDs: ids})
	r.work(request{Slots: 200})
	results := waiting.finish()
	for i, j := range jobs {
		equal(r, "the result", results[i], event{ID: ids[i], State: "succeeded", Result: j.JSON})
	}
	accepted(r, len(jobs), r.do(request{Do: "list"}))
	unknown := []string{ids[0], "job_01a2acb9-4d92-7de4-8296-cbb198ab2a68"}
	equal(r, "an unknown id", r.do(request{Do: "wait_all", IDs: unknown})[0].Code, "not_found")
}

func retriesMakeOneJob(r *rig) {
	var calls atomic.Int64
	statuses := []int{http.StatusUnauthorized, http.StatusOK, http.StatusBadGateway}
	addr := r.proxy(func(c call) *answer {
		n := int(calls.Add(1))
		if n <= len(statuses) {
			return page(statuses[n-1])
		}
		if a := c.forward(); n > len(statuses)+2 {
			return a
		}
		return nil
	})
	const n = 60
	ids := accepted(r, n, r.do(request{Do: "submit", Addr: addr, Jobs: numbered(n)}))
	slices.Sort(ids)
	equal(r, "distinct ids", len(slices.Compact(ids)), n)
	equal(r, "jobs", r.count(), n)
	if calls.Load() >= n {
		r.Errorf("%d concurrent submissions made %d calls", n, calls.Load())
	}
}

// The server tells the repeat of a cancellation only that the job had finished.
func repeatedCancellationHasWon(r *rig) {
	var calls atomic.Int64
	addr := r.proxy(func(c call) *answer {
		if a := c.forward(); c.procedure != "CancelJob" || calls.Add(1) > 1 {
			return a
		}
		return nil
	})
	ids := r.submit(numbered(1)...)
	for _, late := range []bool{false, true} {
		events := r.do(request{Do: "cancel", Addr: addr, IDs: ids})
		accepted(r, 1, events)
		equal(r, "the cancellation came too late", events[0].Duplicate, late)
	}
}

func finalErrorStatesOutcome(r *rig) {
	for _, applied := range []bool{false, true} {
		addr := r.proxy(func(c call) *answer {
			if applied && c.number == 1 {
				c.forward()
				return page(http.StatusGatewayTimeout)
			}
			return page(http.StatusForbidden)
		})
		e := r.do(request{Do: "submit", Addr: addr, Jobs: numbered(1), RetryFor: 0.5})[0]
		equal(r, "the error", e, event{Code: "unavailable", Message: e.Message, Unknown: applied})
	}
}

func ratesAreWaitedOutAndQuotasAreNot(r *rig) {
	r.operate("tenant", "update", "acme", "--submit-rate", "10", "--submit-burst", "5")
	accepted(r, 12, r.do(request{Do: "submit", Jobs: numbered(12)}))
	accepted(r, 12, r.do(request{Do: "batch", Jobs: numbered(12)}))
	equal(r, "jobs", r.count(), 2*12)

	r.operate("tenant", "update", "globex", "--quota", "jobs=1,per=month")
	// If the driver retried for that long, the test would time out.
	req := request{Do: "submit", Token: r.key("globex"), Jobs: numbered(3), RetryFor: 150}
	events := r.do(req)
	refused := func(e event) bool { return e.Reason == "QUOTA" && e.RetryAfter > 0 && !e.Unknown }
	if !slices.ContainsFunc(events, refused) {
		r.Errorf("no job exceeded the quota: %+v", events)
	}
}

func wrongKeyIsFinal(r *rig) {
	addr := r.proxy(func(c call) *answer {
		if c.number > 1 {
			r.Error("a rejected call was retried")
		}
		return c.forward()
	})
	events := r.do(request{Do: "submit", Addr: addr, Token: "wrong", Jobs: numbered(1)})
	equal(r, "the client's error", events[0].Code, "unauthenticated")
	events = r.work(request{Token: r.key("acme")}).finish()
	equal(r, "the worker's error", events[0].Reason, "SCOPE_MISSING")
}

func negativeDelayRunsAtOnce(r *rig) {
	for _, id := range r.submit(
		job{Operation: "echo", Delay: -0.005},
		job{Operation: "echo", Delay: -86400, UniqueKey: "reminder", UniquePolicy: "replace"},
	) {
		equal(r, "the state", stateOf(r.get(id)), "ready")
	}
}
