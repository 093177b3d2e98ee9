package cellserver_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobtable"
	"github.com/fairlead/fairlead/proto/problem"
)

// onlyOperation returns the single row of the status's table of operations.
func (w *testCell) onlyOperation() *pb.OperationStatus {
	w.t.Helper()
	st, err := w.Status().GetStatus(w.t.Context(), &pb.GetStatusRequest{Operations: true})
	if err != nil || len(st.GetOperations()) != 1 {
		w.t.Fatalf("got %v and error %v, want one operation", st.GetOperations(), err)
	}
	return st.GetOperations()[0]
}

func TestStatusCountsAnOperationOverAllTenants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.finishJobs(w.acme, 3, "")
		w.finishJobs(w.globex, 2, "no")
		w.failover()
		for range 2 {
			w.submit(w.acme, &pb.JobSpec{Operation: "op"})
			w.submit(w.globex, &pb.JobSpec{Operation: "op"})
		}

		op := w.onlyOperation()
		got := [...]int64{op.GetReady(), op.GetSucceeded(), op.GetFailed()}
		if want := [...]int64{4, 3, 2}; got != want {
			t.Errorf("ready, succeeded and failed: got %v, want %v", got, want)
		}
	})
}

func TestThrottledAttemptsAreNotFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs = 12
		w := startCell(t, nil)
		w.finishJobs(w.acme, 20, "")
		<-time.After(time.Minute)

		var outcomes []*pb.Outcome
		for range jobs {
			id := w.submit(w.acme, &pb.JobSpec{Operation: "op"})
			outcomes = append(outcomes, failed(w.leaseOne(w.worker, id, "op"),
				&pb.Failure{Error: "429", RetryAfter: durationpb.New(time.Second)}))
		}
		for _, o := range outcomes {
			w.report(w.worker, &pb.ReportRequest{Session: o.GetJobId(), Outcomes: []*pb.Outcome{o}})
		}

		op := w.onlyOperation()
		if op.GetThrottled() == 0 {
			t.Errorf("got %v, want throttled attempts", op)
		}
		if got := op.GetThrottled() + op.GetFailed(); got != jobs {
			t.Errorf("got %d throttled and failed attempts, want %d", got, jobs)
		}
		if got, want := w.status().GetActivity().GetAttemptsFailed(), op.GetFailed(); got != want {
			t.Errorf("got %d failed attempts in the activity, want %d", got, want)
		}
		w.wantProblem(problem.FailingJobs, "")
	})
}

// Four jobs are too few for the cell to forgive their rejections, so each spends an attempt.
func TestARejectionFailsOnlyAsTheLastAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs, attempts = 4, 3
		w := startCell(t, nil)
		for range jobs {
			w.submit(w.acme, &pb.JobSpec{Operation: "op", Retry: &pb.RetryPolicy{
				AttemptsMax: attempts, DelayMin: durationpb.New(time.Second),
				DelayMax: durationpb.New(time.Second),
			}})
		}

		for attempt := range int64(attempts) {
			w.wantProblem(problem.FailingJobs, "")
			for range jobs {
				w.finish("w", failed(w.leaseOne(w.worker, "w", "op"),
					&pb.Failure{Error: "429", RetryAfter: durationpb.New(time.Second)}))
			}
			<-time.After(5 * time.Second)

			want := [2]int64{0, jobs * (attempt + 1)}
			if attempt == attempts-1 {
				want = [2]int64{jobs, jobs * attempt}
			}
			for view, got := range w.failedAndThrottled() {
				if got != want {
					t.Errorf("attempt %d, %s: got %v failed and throttled, want %v", attempt+1, view, got, want)
				}
			}
		}
		w.wantProblem(problem.FailingJobs, "4 of 12 attempts failed; 8 were throttled.")
	})
}

// failedAndThrottled returns the two counts of each view that has them.
func (w *testCell) failedAndThrottled() map[string][2]int64 {
	op, activity := w.onlyOperation(), w.status().GetActivity()
	var measured [2]int64
	for _, l := range w.tenantMeasures(w.acme).GetLanes() {
		measured[0] += l.GetTotal().GetOutcomes()["failed"] - l.GetTotal().GetThrottled()
		measured[1] += l.GetTotal().GetThrottled()
	}

	return map[string][2]int64{
		"operations": {op.GetFailed(), op.GetThrottled()},
		"activity":   {activity.GetAttemptsFailed(), activity.GetAttemptsThrottled()},
		"measures":   measured,
	}
}

func TestOperationCountsItsJobsByState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.submit(w.acme, &pb.JobSpec{Operation: "op", Delay: durationpb.New(time.Hour)})
		if got := w.onlyOperation().GetDelayed(); got != 1 {
			t.Errorf("got %d delayed jobs, want 1", got)
		}

		for range 5 {
			w.submit(w.globex, &pb.JobSpec{Operation: "op"})
		}
		w.finish("a", failed(w.leaseOne(w.worker, "a", "op"),
			&pb.Failure{Error: "no", RetryAfter: durationpb.New(time.Hour)}))
		w.leaseOne(w.worker, "b", "op")

		op := w.onlyOperation()
		got := [...]int64{op.GetReady(), op.GetLeased(), op.GetDelayed()}
		if want := [...]int64{3, 1, 2}; got != want {
			t.Errorf("ready, running and delayed: got %v, want %v", got, want)
		}
	})
}

func TestOperationsForgetADeletedTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.failWith("only.acme", "no")
		w.finishJobs(w.acme, 3, "no")
		w.finishJobs(w.globex, 2, "no")

		w.erase()
		if got := w.onlyOperation().GetFailed(); got != 2 {
			t.Errorf("got %d failed attempts, want 2", got)
		}
	})
}

func TestAPauseOfAllTenantsShowsWhereItHoldsJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.storePolicy(paused(t, tenancy.Pause{Operation: "paused", AllTenants: true}))

		for want, operation := range []string{"other", "paused"} {
			w.submit(w.acme, &pb.JobSpec{Operation: operation})
			if got := w.status().GetLanes()[0].GetPauses(); len(got) != want {
				t.Errorf("after a job of %s: got the pauses %v, want %d", operation, got, want)
			}
		}
	})
}

func TestTimeSpentFinishedIsNoWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const class = pb.Class_CLASS_BATCH
		p := openPair(t, nil)
		w := p.owner(class)
		failedJob := w.submitWithAttempts(1)
		w.finish("w", failed(w.leaseOne(w.worker, "w", w.job(w.acme, failedJob).GetOperation()),
			&pb.Failure{Error: "no"}))
		unstarted := w.submitWithAttempts(1)
		w.mustCancelJob(unstarted)

		for _, id := range []string{failedJob, unstarted} {
			for range 2 {
				<-time.After(time.Minute)
				w.mustRetryJob(&pb.RetryJobRequest{JobId: id})
				w.mustCancelJob(id)
			}
		}
		for _, id := range []string{failedJob, unstarted} {
			w.mustRetryJob(&pb.RetryJobRequest{JobId: id})
		}
		retried := w.job(w.acme, unstarted).GetRetryTime().AsTime()

		p.stage(class)
		p.switchOver(class)
		w = p.owner(class).restored(bytes.NewReader(p.owner(class).saved()))
		for _, id := range []string{failedJob, unstarted} {
			j := w.job(w.acme, id)
			if got := j.GetFinishedDuration().AsDuration().Round(time.Minute); got != 4*time.Minute {
				t.Errorf("%s was finished for %v, want 4m", id, got)
			}
			if got, _ := jobtable.TotalWait(j, retried); got.Round(time.Minute) != 0 {
				t.Errorf("%s waited for %v", id, got)
			}
		}
	})
}
