package cellserver_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// runInFramework runs a batch job for a second. Its framework retries it unless text is empty.
func (w *testCell) runInFramework(text string) *pb.Job {
	w.t.Helper()
	id := w.submit(w.acme, &pb.JobSpec{Operation: "op", Class: batch})
	outcome := succeeded(w.leaseOne(w.worker, "w", "op"), "1")
	outcome.GetSuccess().RetriedError = text

	time.Sleep(time.Second)
	for range 2 { // a repeated report counts once
		w.report(w.worker, &pb.ReportRequest{Session: "w", Outcomes: []*pb.Outcome{outcome}})
	}
	return w.wantState(w.acme, id, engine.Succeeded)
}

func TestRetriedErrorCountsAsAFailedAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		for range 12 {
			w.runInFramework("mail server is down\nmailer.rb:7")
		}

		status := w.status()
		if a := status.GetActivity(); a.AttemptsFailed != 12 || a.Retried != 12 || a.Succeeded != 0 {
			t.Errorf("the activity is %v", a)
		}
		if worker := status.GetWorkers()[0]; worker.Failed != 12 || worker.Succeeded != 0 {
			t.Errorf("the worker is %v", worker)
		}

		w.failover()
		w.wantProblem(problem.FailingJobs,
			"12 of 12 attempts failed, none permanently.|mail server is down")

		// One success does not make up for twelve failed jobs.
		w.runInFramework("")
		time.Sleep(11 * time.Second)
		w.wantProblem(problem.FailingJobs, "12 of 13")
		for range 11 {
			w.runInFramework("")
		}
		w.wantProblem(problem.FailingJobs, "")
	})
}

func TestRetriedErrorIsShownAndBilledLikeASuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		plain := w.runInFramework("")
		if got := plain.GetAttempts()[0].GetOutcome(); got != pb.AttemptOutcome_ATTEMPT_OUTCOME_SUCCEEDED {
			t.Errorf("an attempt without an error is %v", got)
		}

		long := strings.Repeat("€", 9000)
		for _, text := range []string{
			"KeyError", "KeyError\n" + long, "Traceback (most recent call last):\n" + long + "\nKeyError",
		} {
			j := w.runInFramework(text)
			if j.GetChargedCost() != plain.GetChargedCost() || j.GetFailedAttempts() != 0 {
				t.Errorf("the job is %v, and one without an error is %v", j, plain)
			}

			stored, attempt := j.GetError(), j.GetAttempts()[0]
			if cell.FailureLine(stored) != "KeyError" || len(stored) > 1100 || !utf8.ValidString(stored) {
				t.Errorf("the error is %q", stored)
			}
			if attempt.Outcome != pb.AttemptOutcome_ATTEMPT_OUTCOME_FAILED || attempt.Error != stored {
				t.Errorf("the attempt is %v", attempt)
			}
		}
	})
}

func TestRetriedErrorReachesTheCanary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		p.stage(batch)
		for range 6 {
			p.cells[0].runInFramework("mail server is down")
		}

		window := p.cells[0].health(cell.ClassBatch).GetWindows()[0]
		if window.GetEnded() == 0 || window.GetEndedBadly() != window.GetEnded() {
			t.Errorf("the lane's window is %v", window)
		}
	})
}
