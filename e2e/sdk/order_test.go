package sdk

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/fairlead/fairlead/dataplane/client"
)

// inSequences returns numbered jobs that belong to the sequences in turn.
func inSequences(n int, names ...string) []job {
	jobs := numbered(n)
	for i := range jobs {
		jobs[i].Sequence = names[i%len(names)]
	}
	return jobs
}

// wantOrder checks that the server has accepted each sequence's jobs in the order of ids.
func (r *rig) wantOrder(ids []string) {
	r.Helper()
	index, later := map[string]int{}, map[string]int{}
	for i, id := range ids {
		index[id] = i
	}
	for j, err := range r.witness.List(r.Context(), client.Filter{}) { // newest first
		must(r, err)
		i, known := index[j.GetId()]
		if next, ok := later[j.GetSequence()]; known && ok && i > next {
			r.Fatalf("job %d of %q was accepted before job %d", i, j.GetSequence(), next)
		}
		if known {
			later[j.GetSequence()] = i
		}
	}
}

// sequencesKeepTheirOrder fails every third request, before or after the server applies it.
func sequencesKeepTheirOrder(r *rig) {
	var calls, inFlight atomic.Int64
	addr := r.proxy(func(c call) *answer {
		defer inFlight.Add(-1)
		if inFlight.Add(1) > 1 {
			r.Error("a sequence has two requests in flight")
		}
		switch calls.Add(1) % 6 {
		case 1:
			return page(http.StatusBadGateway)
		case 4:
			c.forward()
			return page(http.StatusGatewayTimeout)
		default:
			return c.forward()
		}
	})
	const many, few = 1700, 8
	r.wantOrder(accepted(r, many,
		r.do(request{Do: "batch", Addr: addr, Jobs: inSequences(many, "a", "b")})))
	ids := accepted(r, few, r.do(request{Do: "submit", Addr: addr, Jobs: inSequences(few, "c")}))
	// Threads make their calls in any order.
	if r.language == "asyncio" || r.language == "typescript" {
		r.wantOrder(ids)
	}
	equal(r, "jobs", r.count(), many+few)
}

// The SDKs retry a job that met a rate limit. A later job must not pass it meanwhile.
func rateLimitsKeepTheOrder(r *rig) {
	r.operate("tenant", "update", "acme", "--submit-rate", "20", "--submit-burst", "3")
	const n = 12
	events := r.do(request{Do: "batch", Jobs: inSequences(n, "a")})
	r.wantOrder(accepted(r, n, events))
	ids := accepted(r, n, r.do(request{Do: "submit", Jobs: inSequences(n, "b")}))
	if r.language == "asyncio" || r.language == "typescript" {
		r.wantOrder(ids)
	}
}

// A rejected job stops its own sequence, in its request and in the call's later requests.
func rejectedJobStopsItsSequence(r *rig) {
	jobs := inSequences(1200, "a", "b", "c", "")
	rejected := map[string]int{"a": 4, "b": 13}
	jobs[4].Priority = 100_000 // out of bounds
	jobs[13].Priority = 5e9    // in JSON, the server cannot even decode its request
	kept := 0
	for i, e := range r.do(request{Do: "batch", Jobs: jobs}) {
		want := ""
		switch first, broken := rejected[jobs[i].Sequence]; {
		case !broken || i < first:
			kept++
		case i == first:
			want = "invalid_argument"
		default:
			want = "aborted"
			equal(r, "the reason of job "+strconv.Itoa(i), e.Reason, "EARLIER_JOB_REJECTED")
		}
		equal(r, fmt.Sprintf("job %d: %+v", i, e), e.Code, want)
	}
	equal(r, "jobs", r.count(), kept)

	// Separate calls fail independently.
	events := r.do(request{Do: "submit", Jobs: []job{jobs[4], jobs[8]}})
	equal(r, "the next call", events[1].Code, "")
}

func uniqueJobsAreKeptOrReplaced(r *rig, _ *featureWorker) {
	jobs := slices.Repeat([]job{{Operation: "echo", UniqueKey: "größe", Delay: 3600}}, 3)
	jobs[2].UniquePolicy, jobs[2].DelayMax, jobs[2].JSON = "replace", 7200, "2"
	events := r.do(request{Do: "batch", Jobs: jobs})
	ids := accepted(r, len(jobs), events)
	equal(r, "the second job", events[1], event{ID: ids[0], Duplicate: true})
	equal(r, "the third job", events[2], event{ID: ids[2], Replaced: ids[0]})
	equal(r, "its limit", r.get(ids[2]).GetDelayMax().AsDuration(), seconds(7200))
}
