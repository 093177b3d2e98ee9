package cellserver_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// The tests in this file check that a job which advances between rejections finishes, and that
// rejections without an advance are reported.

func rejected(l *pb.JobLease) *pb.Outcome {
	return failed(l, &pb.Failure{Error: "429", RetryAfter: durationpb.New(time.Second)})
}

// rejectAfterStep runs an attempt that completes a step and is then rejected. It returns the time
// until the job's next attempt.
func (w *testCell) rejectAfterStep(id string) time.Duration {
	l := w.leaseNow(id)
	w.checkpoint(l, jsonState(fmt.Sprint("page ", l.GetAttempt())))
	outcome := rejected(l)
	outcome.Stepped = true
	return w.retryDelayAfter(outcome)
}

func (w *testCell) retryDelayAfter(o *pb.Outcome) time.Duration {
	resp := w.report(w.worker, &pb.ReportRequest{Session: "s", Outcomes: []*pb.Outcome{o}})
	return resp.GetResults()[0].GetRetryIn().AsDuration()
}

func TestImportFinishesAlthoughEveryRunIsRejected(t *testing.T) {
	const pages = 260
	oneStep := func(w *testCell, id string, _ int) time.Duration { return w.rejectAfterStep(id) }
	risingProgress := func(w *testCell, id string, page int) time.Duration {
		l := w.leaseNow(id)
		w.checkpoint(l, jsonState(fmt.Sprint("page ", page)))
		outcome := rejected(l)
		outcome.Progress = &pb.Progress{Fraction: float64(page) / pages}
		return w.retryDelayAfter(outcome)
	}
	rejectedTwice := func(w *testCell, id string, _ int) time.Duration {
		w.finish("s", rejected(w.leaseNow(id)))
		return w.rejectAfterStep(id)
	}

	for name, c := range map[string]struct {
		attempts int32
		page     func(w *testCell, id string, page int) time.Duration
	}{
		"steps":           {2, oneStep},
		"one attempt":     {1, oneStep},
		"rising progress": {2, risingProgress},
		"rejected twice":  {2, rejectedTwice},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				id := w.submitWithAttempts(c.attempts)
				for page := 1; page < pages; page++ {
					if got := c.page(w, id, page); got != time.Second {
						t.Fatalf("after page %d, the job is %v and waits for %v, want 1s",
							page, w.job(w.acme, id).GetState(), got)
					}
				}

				w.finish("s", succeeded(w.leaseNow(id), "1"))
				w.wantState(w.acme, id, engine.Succeeded)
				w.checkInvariants()
			})
		})
	}
}

func TestStepWithoutANewCheckpointUsesAnAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submitWithAttempts(2)
		for range 2 {
			outcome := rejected(w.leaseNow(id))
			outcome.Stepped = true
			w.finish("s", outcome)
		}
		w.wantState(w.acme, id, engine.Failed)
	})
}

// rejectOthers gives the cell evidence of an outage, without pausing a tenant.
func (w *testCell) rejectOthers() {
	for range 3 {
		for _, tenant := range []context.Context{w.acme, w.globex} {
			w.submit(tenant, &pb.JobSpec{Operation: "op"})
			l := w.leaseOne(w.worker, "s", "op")
			w.finish("s", failed(l, &pb.Failure{Error: "429", RetryAfter: durationpb.New(time.Hour)}))
		}
	}
}

func TestAStepRestartsTheTimeInWhichRejectionsAreFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const throttleMax = time.Minute
		w := startCell(t, func(c *cellserver.Config) { c.Leader.ThrottleMax = throttleMax })
		id := w.submitWithAttempts(2)
		w.rejectAfterStep(id)
		<-time.After(2 * throttleMax)
		w.rejectAfterStep(id)

		w.rejectOthers()
		for range 3 {
			w.finish("s", rejected(w.leaseNow(id)))
		}
		w.wantState(w.acme, id, engine.Delayed)
	})
}

func TestExcusedRejectionsAreAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.rejectOthers()
		w.wantProblem(problem.Throttled, "op is throttled for")

		// A long backoff must not hide the problem.
		<-time.After(30 * time.Minute)
		w.wantProblem(problem.Throttled, "op is throttled for")

		<-time.After(time.Hour)
		for range 6 {
			w.finish("s", succeeded(w.leaseOne(w.worker, "s", "op"), "1"))
		}
		w.wantProblem(problem.Throttled, "")
	})
}

func TestRejectionsBetweenStepsAreNoProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submitWithAttempts(2)
		for range 10 {
			w.rejectAfterStep(id)
		}
		w.wantProblem(problem.Throttled, "")
	})
}

func TestImportsThatAdvanceAreNotPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		for range 8 {
			w.rejectAfterStep(w.submitWithAttempts(2))
		}
		w.wantProblem(problem.Throttled, "")
	})
}
