package sdk

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

// overOneRequest is more children than an SDK holds, so some are sent before the last is made.
const overOneRequest = 2_010

func TestWaits(t *testing.T) {
	t.Parallel()
	cases := map[string]struct {
		run    func(*waitRig)
		sample bool
	}{
		"fan-out":         {run: parentReadsItsChildren, sample: true},
		"approval":        {run: approvalOutlastsASpuriousWakeUp, sample: true},
		"broken list":     {run: childrenAreSubmittedOnce},
		"retry":           {run: retriedParentKeepsItsChildren},
		"in turn":         {run: waitsFollowEachOther},
		"steps":           {run: iterationWaitsInItsSteps},
		"given jobs":      {run: givenJobsAndBatchesAreRead},
		"running cap":     {run: runningCapOfOneIsEnough},
		"concurrency key": {run: childSharesItsParentsKey},
		"full backlog":    {run: fanOutExceeds("--backlog-jobs-max", "8")},
		"rate limit":      {run: fanOutExceeds("--submit-rate", "6/s")},
		"at most once":    {run: atMostOnceJobWaits},
		"early wake-up":   {run: wakeUpBeforeTheRunIsKept},
		"running wake-up": {run: wakeUpDuringTheRunIsKept},
		"late wake-up":    {run: wakeUpEndsTheWait},
		"timeout":         {run: timeoutIsNoWakeUp},
		"cancellation":    {run: cancellationReachesTheChildren},
		"swallowed":       {run: swallowedWaitStands},
		"invalid":         {run: invalidWaitsAreFatal},
		"lost jobs":       {run: missingJobsAreAnError},
	}
	inEachLanguage(t, func(t *testing.T, language string) {
		r := newRig(t, language)
		worker := r.startWaiters(0)
		for name, c := range cases {
			t.Run(name, func(t *testing.T) {
				if !c.sample {
					harness.NeedCluster(t)
				}
				t.Parallel()
				c.run(r.forCase(t, name, worker))
			})
		}
	})
}

func parentReadsItsChildren(r *waitRig) {
	step := waitStep{Name: "pages", For: "children", Children: []int{1, 20, 20, -300}}
	id := r.submitPlan(waitPlan{Steps: []waitStep{step}}, client.Job{Class: cell.ClassBatch})

	j := r.reports(id, waitReport{Succeeded: 3, Failed: 1, Payloads: -259, Results: 82})
	equal(r, "the failed attempts", j.GetFailedAttempts(), 0)
	equal(r, "the listings", r.worker.times(id, "listing pages"), 1)
	equal(r, "the jobs", r.count(), 5)
}

func approvalOutlastsASpuriousWakeUp(r *waitRig) {
	approval := r.file()
	id := r.waiter(waitStep{Name: "approval", For: "wake-up", Until: approval})
	runs := r.waitsAfter(id, 1).GetAttempt()
	r.wake(id)
	r.waitsAfter(id, runs+1)

	createOnce(approval)
	r.do(request{Do: "run_now", IDs: []string{id}, Token: r.key("application"), Tenant: r.tenant})
	r.reports(id, waitReport{})
}

func childrenAreSubmittedOnce(r *waitRig) {
	step, report := childrenOf("pages", overOneRequest)
	step.FailOnce = r.file()
	retry := client.RetryPolicy{AttemptsMax: 2, DelayMin: time.Millisecond}
	id := r.submitPlan(waitPlan{Steps: []waitStep{step}}, client.Job{Retry: retry})

	equal(r, "the failed attempts", r.reports(id, report).GetFailedAttempts(), 1)
	equal(r, "the jobs", r.count(), 1+overOneRequest)
}

func retriedParentKeepsItsChildren(r *waitRig) {
	step := waitStep{Name: "pages", For: "children", Children: []int{1, -2}}
	plan := waitPlan{Steps: []waitStep{step}, FailUntil: r.file()}
	id := r.submitPlan(plan, client.Job{})
	r.failsWith(id, "not yet")

	createOnce(plan.FailUntil)
	_, err := r.witness.Retry(r.Context(), id)
	must(r, err)
	r.reports(id, waitReport{Succeeded: 1, Failed: 1, Payloads: -1, Results: 2})
	equal(r, "the listings", r.worker.times(id, "listing pages"), 1)
	equal(r, "the jobs", r.count(), 3)
}

func waitsFollowEachOther(r *waitRig) {
	first, firstReport := childrenOf("first", 3)
	second, secondReport := childrenOf("second", 4)
	none, _ := childrenOf("none", 0)
	id := r.waiter(first, none, waitStep{Name: "empty", For: "jobs"}, second)

	r.reports(id, firstReport, waitReport{}, waitReport{}, secondReport)
	equal(r, "the jobs", r.count(), 8)
}

func iterationWaitsInItsSteps(r *waitRig) {
	first, report := childrenOf("first", 3)
	plan := waitPlan{Steps: []waitStep{first, {Name: "second", For: "wake-up"}}, Iterate: true}
	id := r.submitPlan(plan, client.Job{})
	r.worker.await(id, "at second")
	equal(r, "the progress", r.waitsAfter(id, 2).GetProgress().GetText(), "second")

	r.wake(id)
	r.reports(id, report, waitReport{Woken: true})
	equal(r, "the runs of the first step", r.worker.times(id, "at first"), 2)
}

// closedBatch returns the ID of a closed batch with a job of double for each payload.
func (r *waitRig) closedBatch(id string, retention time.Duration, payloads ...int) string {
	_, err := r.witness.CreateBatch(r.Context(), client.Batch{ID: id})
	must(r, err)
	_, err = r.witness.SubmitAll(r.Context(), each(payloads, func(n int) client.Job {
		return client.Job{
			Operation: "double", Payload: client.JSON(n), BatchID: id, Retention: retention,
		}
	}))
	must(r, err)
	_, err = r.witness.CloseBatch(r.Context(), id, client.Followers{})
	must(r, err)
	return id
}

func givenJobsAndBatchesAreRead(r *waitRig) {
	r.reports(r.waiter(waitStep{
		Name: "others", For: "jobs",
		Jobs:    []string{r.submitDirectly(job{Operation: "double", JSON: "1", Delay: 0.3})},
		Batches: []string{r.closedBatch("one", 0, 20, -300), r.closedBatch("two", 0, 4000)},
	}), waitReport{Succeeded: 3, Failed: 1, Payloads: 3721, Results: 8042})
}

func missingJobsAreAnError(r *waitRig) {
	batch := r.closedBatch("brief", time.Second, 1, 2)
	harness.Eventually(r, patience, "the jobs are gone", func() bool { return r.count() == 0 })
	r.failsWith(r.waiter(waitStep{Name: "gone", For: "jobs", Batches: []string{batch}}),
		"only 0 of 2 are still kept")
}

func runningCapOfOneIsEnough(r *waitRig) {
	r.limit("--running-max", "1")
	step, report := childrenOf("pages", 4)
	r.reports(r.waiter(step), report)
}

func childSharesItsParentsKey(r *waitRig) {
	step, report := childrenOf("pages", 4)
	step.Concurrency = "account"
	keys := []cell.ConcurrencyKey{{Key: step.Concurrency, Max: 1}}
	id := r.submitPlan(waitPlan{Steps: []waitStep{step}}, client.Job{ConcurrencyKeys: keys})
	r.reports(id, report)
}

// fanOutExceeds has a sequence, whose new jobs the server rejects behind one that already exists.
func fanOutExceeds(limit ...string) func(*waitRig) {
	return func(r *waitRig) {
		r.limit(append(limit, "--running-max", "1")...)
		step, report := childrenOf("pages", 16)
		step.Sequence = "pages"
		id := r.waiter(step)

		equal(r, "the failed attempts", r.reports(id, report).GetFailedAttempts(), 0)
		equal(r, "whether it snoozed", r.worker.times(id, "listing pages") > 1, true)
		equal(r, "the jobs", r.count(), 17)
	}
}

func atMostOnceJobWaits(r *waitRig) {
	step, report := childrenOf("pages", 3)
	once := client.Job{Retry: client.RetryPolicy{AtMostOnce: true}}
	r.reports(r.submitPlan(waitPlan{Steps: []waitStep{step}}, once), report)
}

func wakeUpBeforeTheRunIsKept(r *waitRig) {
	blocker := r.submitDirectly(job{Operation: "unserved", Sequence: "line"})
	plan := waitPlan{Steps: []waitStep{{Name: "approval", For: "wake-up"}}}
	id := r.submitPlan(plan, client.Job{Sequence: "line"})
	r.wake(id)

	_, _, err := r.witness.Cancel(r.Context(), blocker)
	must(r, err)
	r.reports(id, waitReport{Woken: true})
}

func wakeUpDuringTheRunIsKept(r *waitRig) {
	step := waitStep{Name: "approval", For: "wake-up", Hold: r.file()}
	id := r.waiter(step)
	r.worker.await(id, "at approval")
	r.wake(id)

	createOnce(step.Hold)
	r.reports(id, waitReport{Woken: true})
}

func wakeUpEndsTheWait(r *waitRig) {
	id := r.waiter(waitStep{Name: "approval", For: "wake-up", Timeout: new(3600.0)})
	r.waitsAfter(id, 1)
	r.wake(id)
	r.reports(id, waitReport{Woken: true})
}

func timeoutIsNoWakeUp(r *waitRig) {
	r.reports(r.waiter(
		waitStep{Name: "approval", For: "wake-up", Until: r.file(), Timeout: new(0.1)},
		waitStep{
			Name: "pages", For: "children", Children: []int{7}, Operation: "unserved",
			Timeout: new(0.1),
		},
	), waitReport{TimedOut: true}, waitReport{TimedOut: true, Unfinished: 1, Payloads: 7})
}

func cancellationReachesTheChildren(r *waitRig) {
	step, _ := childrenOf("pages", 3)
	step.Operation = "unserved"
	id := r.waiter(step)
	r.waitsAfter(id, 1)
	_, _, err := r.witness.Cancel(r.Context(), id)
	must(r, err)

	for child, err := range r.witness.List(r.Context(), client.Filter{}) {
		must(r, err)
		r.reaches(child.GetId(), "cancelled")
	}
	equal(r, "the jobs", r.count(), 4)
}

func swallowedWaitStands(r *waitRig) {
	step, report := childrenOf("pages", 3)
	step.Swallow = true
	r.reports(r.waiter(step), report)
}

func invalidWaitsAreFatal(r *waitRig) {
	for text, steps := range map[string][]waitStep{
		"before this job": {{Name: "loop", For: "itself"}},
		"wait.name":       {{Name: strings.Repeat("n", 65), For: "children"}},
		"wait.timeout":    {{Name: "never", For: "wake-up", Timeout: new(0.0)}},
		"its own name":    {{Name: "twice", For: "children"}, {Name: "twice", For: "wake-up"}},
		".operation":      {{Name: "bad", For: "children", Children: []int{1}, Operation: "a b"}},
	} {
		r.failsWith(r.submitPlan(waitPlan{Steps: steps}, client.Job{}), text)
	}
}

func crashedParentSubmitsNothingTwice(r *rig) {
	step, report := childrenOf("pages", overOneRequest)
	step.CrashOnce = r.file()
	id := r.waiter(step)
	code, err := r.startWaiters(shortLease).Wait(patience)
	must(r, err)
	equal(r, "the exit code", code, crashCode)

	r.startWaiters(0)
	r.reports(id, report)
	equal(r, "the jobs", r.count(), 1+overOneRequest)
}

// childrenNeedScopes gives the worker its API key, as in production.
func childrenNeedScopes(r *rig) {
	step, report := childrenOf("pages", 3)
	for _, c := range []struct {
		scopes []string
		works  bool
	}{
		{scopes: []string{"work"}},
		{scopes: []string{"work", "submit"}},
		{scopes: []string{"work", "submit", "read"}, works: true},
	} {
		w := r.work(request{Waits: true, Token: r.createKey(c.scopes)})
		if id := r.waiter(step); c.works {
			r.reports(id, report)
		} else {
			r.failsWith(id, "needs the scope submit to submit children, and read to read")
		}
		equal(r, "the exit code", w.Terminate(patience), 0)
	}
}
