package cellserver_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// The generated tests in this file check that every wait ends, and that an error's advice works.

// smallLimits returns a policy for each limit on submissions, set to about n jobs.
func smallLimits(n int64) map[string]tenancy.TenantPolicy {
	term := func(t tenancy.Term, value int64) tenancy.TenantPolicy {
		return policyWith("acme", map[tenancy.Term]int64{t: value})
	}
	return map[string]tenancy.TenantPolicy{
		"rate":          term(tenancy.TermSubmitRate, n),
		"cost rate":     term(tenancy.TermSubmitCostRate, n*cell.Unit),
		"operations":    term(tenancy.TermOperationsMax, n),
		"backlog jobs":  {Tenant: "acme", BacklogJobsMax: n},
		"backlog bytes": {Tenant: "acme", BacklogBytesMax: 4000 * n},
		"job quota":     {Tenant: "acme", Quotas: "jobs=2,per=hour"},
		"byte quota":    {Tenant: "acme", Quotas: "bytes=7000,per=hour"},
	}
}

// A retryable rejection clears once the caller has waited and emptied the backlog. Any other
// rejection advises raising the limit, which clears it too.
func TestRuleAdviceOfLimitsWorks(t *testing.T) {
	for name := range smallLimits(1) {
		t.Run(name, func(t *testing.T) {
			for r := range eachSeed(t, 96) {
				synctest.Test(t, func(t *testing.T) {
					w, offset := openWithWallClock(t)
					job := func() *pb.JobSpec {
						return &pb.JobSpec{
							Operation: oneOf(r, "a", "b", "c"), Cost: 1,
							Payload: jsonPayload(`"` +
								strings.Repeat("x", oneOf(r, 1, 3000, 5000)) + `"`),
						}
					}
					w.createBatch(&pb.CreateBatchRequest{BatchId: "b"})
					cancelled := w.submit(w.acme, job())
					w.mustCancelJob(cancelled)
					w.storePolicy(smallLimits(1 + r.Int64N(2))[name])
					for range r.IntN(3) {
						_, _ = w.offer(w.acme, job())
					}
					single := job()
					closing := &pb.CloseBatchRequest{
						BatchId: "b", Then: job(), OnSuccess: job(), OnFailure: job(),
					}
					closeBatch := func() error {
						return second(w.Batches().CloseBatch(w.acme, closing))
					}
					call := oneOf(r, closeBatch, closeBatch,
						func() error { return second(w.offer(w.acme, single)) },
						func() error {
							return second(w.Jobs().RetryJob(w.acme,
								&pb.RetryJobRequest{JobId: cancelled}))
						})
					err := call()
					switch wait := rejection.From(err).GetRetryAfter(); {
					case err == nil:
						return
					case strings.Contains(err.Error(), "alone exceed"):
						w.storePolicy(policyWith("acme", nil))
					case wait != nil:
						w.cancelAll(w.acme, nil, func() {})
						offset.Add(int64(wait.AsDuration()))
					}
					if again := call(); again != nil {
						t.Errorf("after following the advice in %q: %v", err, again)
					}
				})
			}
		})
	}
}

func TestRuleQuotaRenewsAfterAWrongClock(t *testing.T) {
	const day = 24 * time.Hour
	for r := range eachSeed(t, 64) {
		synctest.Test(t, func(t *testing.T) {
			w, offset := openWithWallClock(t)
			w.storePolicy(tenancy.TenantPolicy{Tenant: "acme", Quotas: "jobs=2,per=day"})
			useUp := func() (accepted int) {
				for range 4 {
					if second(w.offer(w.acme, &pb.JobSpec{Operation: "op"})) == nil {
						accepted++
					}
				}
				return accepted
			}
			offset.Store(int64(oneOf(r, time.Hour, 40*day, 400*day)))
			useUp()
			offset.Store(0)
			useUp()
			for n := range 3 {
				offset.Add(int64(day))
				if r.IntN(2) == 0 {
					w = w.restarted()
				}
				if got := useUp(); got != 2 {
					t.Fatalf("%d jobs were accepted on day %d, want 2", got, n+1)
				}
				quota := w.usageOfAcme().GetLimits()[0]
				left := quota.GetResetTime().AsTime().Sub(w.Config().Wall())
				if quota.GetUsed() != 2 || left > day {
					t.Fatalf("the usage on day %d is %v", n+1, quota)
				}
			}
		})
	}
}

func TestRuleEditedScheduleReplacesARetryingRun(t *testing.T) {
	for r := range eachSeed(t, 128) {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			spec := cronSpec("@every 10s",
				oneOf(r, pb.Overlap_OVERLAP_SKIP, pb.Overlap_OVERLAP_QUEUE))
			backoff := durationpb.New(24 * time.Hour)
			spec.Job.Retry = &pb.RetryPolicy{DelayMin: backoff, DelayMax: backoff}
			w.newSchedule(w.acme, "s", spec)
			time.Sleep(11 * time.Second)
			old := w.leaseOne(w.worker, "s", "op")
			fixed := r.IntN(4) > 0
			if fixed {
				spec.Job.Payload = jsonPayload("2")
			} else {
				spec.CatchUp = pb.CatchUp_CATCH_UP_ALL
			}
			steps := []func(){
				func() { w.finish("s", failed(old, &pb.Failure{})) },
				func() {
					_, err := w.Schedules().UpdateSchedule(w.acme, &pb.UpdateScheduleRequest{
						Id: "s", Spec: spec,
					})
					if err != nil {
						t.Fatal(err)
					}
				},
			}
			for _, i := range r.Perm(len(steps)) {
				if n := w.scheduleStatus(w.acme, "s").GetSubmitted(); n != 1 {
					t.Fatalf("%d runs before the first had both failed and been edited", n)
				}
				steps[i]()
				w.failover()
				time.Sleep(10 * time.Second)
			}
			if !fixed {
				// The backoff has full jitter, so the run may be delayed or already be ready.
				got, err := w.Jobs().GetJob(w.acme, &pb.GetJobRequest{JobId: old.GetJobId()})
				state := got.GetJob().GetState()
				if state != pb.JobState_JOB_STATE_DELAYED && state != pb.JobState_JOB_STATE_READY {
					t.Errorf("the run is %v (%v), want it to await its retry", state, err)
				}
				return
			}
			w.wantState(w.acme, old.GetJobId(), engine.Cancelled)
			if got := w.wantGranted("s", 1)[0].GetPayload().GetJson(); got != "2" {
				t.Errorf("the next run has the payload %q", got)
			}
		})
	}
}

func TestRuleStalledSequenceIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, offset := openWithWallClock(t)
		want := func(when string, named bool) {
			t.Helper()
			health := w.StatusService.Report(t.Context()).Health.String()
			if strings.Contains(health, "account-17") != named {
				t.Errorf("%s, the summary is %s", when, health)
			}
		}
		job := &pb.JobSpec{Operation: "op", Sequence: "account-17"}
		head := w.submitList(job, job, job)[0].GetJobId()
		w.finish("s", released(w.leaseNow(head), &pb.Release{Delay: durationpb.New(4 * time.Hour)}))
		want("after the first snooze", false)
		offset.Store(int64(3 * time.Hour))
		want("after three hours", true)
		l := w.leaseNow(head)
		want("while the head tries again", true)
		w.finish("s", succeeded(l, "1"))
		want("after the head has finished", false)
	})
}
