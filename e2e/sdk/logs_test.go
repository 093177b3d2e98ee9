package sdk

import (
	"strings"
	"unicode/utf8"

	"github.com/fairlead/fairlead/e2e/harness"
)

// lastAttempt has the driver read a job's latest attempt, with its log in Text.
func (r *rig) lastAttempt(id string) event {
	r.Helper()
	attempts := r.do(request{Do: "attempts", IDs: []string{id}})
	if len(attempts) == 0 {
		r.Fatalf("%s has no attempts", id)
	}
	return attempts[len(attempts)-1]
}

func logsAreKept(r *rig, _ *featureWorker) {
	chatty := func(mode string) job { return job{Operation: "chatty", JSON: `"` + mode + `"`} }
	requested := chatty("succeed")
	requested.KeepLog = true
	ids := r.submit(chatty("fail"), chatty("flood"), chatty("keep"), requested, chatty("succeed"))
	for i, state := range []string{"failed", "failed", "succeeded", "succeeded", "succeeded"} {
		r.reaches(ids[i], state)
		a, flood, kept := r.lastAttempt(ids[i]), i == 1, i < 4
		if a.State != state || a.Truncated != flood ||
			strings.Contains(a.Text, "größe 7") != kept ||
			strings.Contains(a.Text, "from a library") ||
			strings.Contains(a.Message, "out of paper") != (state == "failed") {
			r.Errorf("job %d: %+v", i, a)
		}
		n := len(a.Text)
		if flood && (n < 7<<10 || n > 8<<10 || strings.ContainsRune(a.Text, utf8.RuneError)) {
			r.Errorf("the end of the log has %d bytes: %.40q", n, a.Text)
		}
	}
}

// interruptedAttemptsHaveLogs covers the attempts that do not end as their handlers choose.
func interruptedAttemptsHaveLogs(r *rig) {
	w := r.work(request{Lease: shortLease})
	check := func(id, outcome string) {
		r.Helper()
		harness.Eventually(r, patience, "the log of an attempt that is "+outcome, func() bool {
			a := r.lastAttempt(id)
			return a.State == outcome && strings.Contains(a.Text, "holding")
		})
	}
	held, _ := r.gated("hold")
	cancelled := r.submitDirectly(held)
	w.await(cancelled, "started")
	_, _, err := r.witness.Cancel(r.Context(), cancelled)
	must(r, err)
	held.Timeout, held.Attempts = 1, 1
	late := r.submitDirectly(held)
	r.reaches(late, "failed")
	check(late, "timed_out")
	check(cancelled, "cancelled")

	blocking, open := r.gated("block")
	defer open()
	blocked := r.submitDirectly(blocking)
	w.await(blocked, "started")
	check(blocked, "running")
}
