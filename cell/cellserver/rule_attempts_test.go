package cellserver_test

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The tests in this file check what a job carries from one attempt to the next.

func (w *testCell) submitWithAttempts(attempts int32) string {
	return w.submit(w.acme, &pb.JobSpec{
		Operation: "op", Class: pb.Class_CLASS_BATCH, Retry: &pb.RetryPolicy{AttemptsMax: attempts},
	})
}

// attemptScript ends an attempt that has stored a new checkpoint.
type attemptScript func(w *testCell, l *pb.JobLease)

func endInError(w *testCell, l *pb.JobLease) { w.finish("s", failed(l, &pb.Failure{})) }

func endInRejection(w *testCell, l *pb.JobLease) {
	w.finish("s", failed(l, &pb.Failure{RetryAfter: durationpb.New(time.Second)}))
}

// endInCrash reports nothing, so that the lease expires.
func endInCrash(*testCell, *pb.JobLease) {}

// endAttempt runs a script, and then waits for as long as the lease could last.
func (w *testCell) endAttempt(l *pb.JobLease, end attemptScript) {
	end(w, l)
	time.Sleep(l.GetLeaseDuration().AsDuration() + time.Second)
}

// afterExtension sends an extension before it ends the attempt.
func afterExtension(x *pb.Extension, end attemptScript) attemptScript {
	return func(w *testCell, l *pb.JobLease) {
		x.JobId, x.Token = l.GetJobId(), l.GetToken()
		w.report(w.worker, &pb.ReportRequest{Session: "s", Extensions: []*pb.Extension{x}})
		end(w, l)
	}
}

// failWithProgress fails each attempt at the fraction that belongs to its number.
func failWithProgress(fraction func(attempt int32) float64) attemptScript {
	return func(w *testCell, l *pb.JobLease) {
		outcome := failed(l, &pb.Failure{})
		outcome.Progress = &pb.Progress{Fraction: fraction(l.GetAttempt()), Text: "page"}
		w.finish("s", outcome)
	}
}

// runDrafts runs a job until it finishes, at most runsMax times, and returns the number of runs.
func (w *testCell) runDrafts(id string, runsMax int, end attemptScript) (runs int) {
	for ; runs < runsMax && w.job(w.acme, id).GetFinishTime() == nil; runs++ {
		l := w.leaseNow(id)
		w.checkpoint(l, jsonState(fmt.Sprint("draft ", l.GetAttempt())))
		w.endAttempt(l, end)
	}
	w.checkInvariants()
	return runs
}

func TestCheckpointsClearALimitedNumberOfFailures(t *testing.T) {
	failAfterStep := func(w *testCell, l *pb.JobLease) {
		outcome := failed(l, &pb.Failure{})
		outcome.Stepped = true
		w.finish("s", outcome)
	}
	failAfterPages := func(w *testCell, l *pb.JobLease) {
		for page := range 30 {
			w.checkpoint(l, jsonState(fmt.Sprint(l.GetAttempt(), page)))
		}
		endInError(w, l)
	}
	rising := func(attempt int32) float64 { return float64(attempt) / 1000 }
	swinging := func(attempt int32) float64 { return float64(attempt%2) / 2 }

	for name, c := range map[string]struct {
		attempts int32
		end      attemptScript
		runs     int
		state    engine.JobState
	}{
		"one attempt":       {1, endInError, 1, engine.Failed},
		"three attempts":    {3, endInError, 9, engine.Failed},
		"25 attempts":       {25, endInError, 75, engine.Failed},
		"crash":             {25, endInCrash, 8, engine.Quarantined},
		"swinging progress": {3, failWithProgress(swinging), 9, engine.Failed},
		"rising progress":   {2, failWithProgress(rising), 202, engine.Failed},
		"step":              {2, failAfterStep, 202, engine.Failed},
		"many checkpoints":  {2, failAfterPages, 202, engine.Failed},
		"rejection":         {2, endInRejection, 202, engine.Failed},
		"crash after a step": {
			2, afterExtension(&pb.Extension{Stepped: true}, endInCrash), 204, engine.Quarantined,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				id := w.submitWithAttempts(c.attempts)
				if got := w.runDrafts(id, c.runs+10, c.end); got != c.runs {
					t.Fatalf("the job ran %d times, want %d", got, c.runs)
				}
				w.wantState(w.acme, id, c.state)
			})
		})
	}
}

func TestOutcomeSaysFailedOnlyAtTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.runDrafts(w.submitWithAttempts(3), 9, func(w *testCell, l *pb.JobLease) {
			req := &pb.ReportRequest{Session: "s", Outcomes: []*pb.Outcome{failed(l, &pb.Failure{})}}
			for range 2 { // the first response may be lost
				state := w.report(w.worker, req).GetResults()[0].GetState()
				if got, want := state == pb.JobState_JOB_STATE_FAILED, l.GetAttempt() == 9; got != want {
					t.Errorf("attempt %d is final: got %t, want %t", l.GetAttempt(), got, want)
				}
			}
		})
	})
}

func TestCarryoverSurvivesAMigrationAndARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const class = pb.Class_CLASS_BATCH
		p := openPair(t, nil)
		id := p.owner(class).submitWithAttempts(3)
		p.owner(class).runDrafts(id, 5, failWithProgress(func(int32) float64 { return 0.6 }))

		p.stage(class)
		p.switchOver(class)
		w := p.owner(class).restored(bytes.NewReader(p.owner(class).saved()))

		if got := w.job(w.acme, id).GetProgress().GetFraction(); got != 0.6 {
			t.Errorf("the progress is %v, want 0.6", got)
		}
		if got := w.runDrafts(id, 20, endInError); got != 4 {
			t.Errorf("the job ran %d more times, want 4", got)
		}
	})
}

func TestRetriedJobClearsFailuresAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submitWithAttempts(3)
		w.runDrafts(id, 20, endInError)
		if _, err := w.Jobs().RetryJob(w.acme, &pb.RetryJobRequest{JobId: id}); err != nil {
			t.Fatal(err)
		}

		if got := w.runDrafts(id, 20, endInError); got != 9 {
			t.Errorf("the retried job ran %d times, want 9", got)
		}
	})
}

func TestWaitingJobKeepsItsProgress(t *testing.T) {
	want := &pb.Progress{Fraction: 0.6, Text: "page"}
	snooze := func(w *testCell, l *pb.JobLease) {
		w.finish("s", released(l, &pb.Release{Delay: durationpb.New(time.Hour)}))
	}
	for name, end := range map[string]attemptScript{
		"in the outcome": failWithProgress(func(int32) float64 { return 0.6 }),
		"error":          afterExtension(&pb.Extension{Progress: want}, endInError),
		"lost worker":    afterExtension(&pb.Extension{Progress: want}, endInCrash),
		"snooze":         afterExtension(&pb.Extension{Progress: want}, snooze),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				id := w.submitWithAttempts(5)
				check := func(when string, want *pb.Progress) {
					w.checkInvariants()
					if got := w.job(w.acme, id).GetProgress(); !proto.Equal(got, want) {
						t.Errorf("%s, the progress is %v, want %v", when, got, want)
					}
				}

				w.endAttempt(w.leaseNow(id), end)
				check("while the job waits", want)
				l := w.leaseNow(id)
				check("when it starts again", want)
				endInError(w, l)
				check("after an attempt without progress", want)
				w.finish("s", succeeded(w.leaseNow(id), "1"))
				check("after its success", nil)
			})
		})
	}
}

// longestBackoff fails a job's attempts after new checkpoints, and returns the longest retry delay.
func (w *testCell) longestBackoff(
	id string, failure *pb.Failure, stepped bool,
) (longest time.Duration) {
	w.runDrafts(id, 30, func(w *testCell, l *pb.JobLease) {
		outcome := failed(l, failure)
		outcome.Stepped = stepped
		resp := w.report(w.worker, &pb.ReportRequest{Session: "s", Outcomes: []*pb.Outcome{outcome}})
		longest = max(longest, resp.GetResults()[0].GetRetryIn().AsDuration())
	})
	return longest
}

func TestBackoffGrowsUnlessTheJobAdvances(t *testing.T) {
	for _, stepped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			longest := w.longestBackoff(w.submitWithAttempts(25), &pb.Failure{}, stepped)
			if grew := longest > time.Second; grew == stepped {
				t.Errorf("the backoff reached %v: got growth %t, want %t", longest, grew, !stepped)
			}
		})
	}
}

func TestOtherTenantsRejectionsDoNotSlowAnImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		for range 5 {
			w.submit(w.globex, &pb.JobSpec{Operation: "op"})
			l := w.leaseOne(w.worker, "s", "op")
			w.finish("s", failed(l, &pb.Failure{RetryAfter: durationpb.New(time.Hour)}))
		}
		id := w.submitWithAttempts(3)
		for range 8 { // these are free, and double the backoff
			endInRejection(w, w.leaseNow(id))
		}

		rejection := &pb.Failure{RetryAfter: durationpb.New(time.Second)}
		if got := w.longestBackoff(id, rejection, true); got != time.Second {
			t.Errorf("between pages, the import waits for up to %v, want 1s", got)
		}

		outcomes := []*pb.Outcome{failed(w.leaseNow(id), rejection)}
		resp := w.report(w.worker, &pb.ReportRequest{Session: "s", Outcomes: outcomes})
		if got := resp.GetResults()[0].GetRetryIn().AsDuration(); got > 2*time.Second {
			t.Errorf("without a new page, it waits for %v, want at most 2s", got)
		}
	})
}
