package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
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
		w := startCell(t, atLevel6)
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
		w := startCell(t, atLevel6)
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
