package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobtable"
)

// failWithTimeout returns a job of acme with a timeout of five minutes, whose attempt has failed.
func (w *testCell) failWithTimeout() string {
	w.t.Helper()
	id := w.submit(w.acme, &pb.JobSpec{
		Operation: "op", ExecutionTimeout: durationpb.New(5 * time.Minute),
	})
	w.runOne("op", false)
	return id
}

// timeoutRetries are all the calls that retry a job with a new timeout.
func timeoutRetries() map[string]func(w *testCell, id string, d *durationpb.Duration) error {
	return map[string]func(*testCell, string, *durationpb.Duration) error{
		"one job": func(w *testCell, id string, d *durationpb.Duration) error {
			_, err := w.Jobs().RetryJob(w.acme, &pb.RetryJobRequest{JobId: id, ExecutionTimeout: d})
			return err
		},
		"a filter": func(w *testCell, _ string, d *durationpb.Duration) error {
			_, err := w.Jobs().RetryJobs(w.acme, &pb.RetryJobsRequest{ExecutionTimeout: d})
			return err
		},
		"a stored operation": func(w *testCell, _ string, d *durationpb.Duration) error {
			_, err := w.Bulks().StartBulk(w.acme, &pb.StartBulkRequest{
				Spec: &pb.BulkSpec{Action: bulkRetryAll, ExecutionTimeout: d},
			})
			return err
		},
		"all tenants": func(w *testCell, _ string, d *durationpb.Duration) error {
			_, err := w.Scans().ChangeCellBulk(w.onCall(), &pb.ChangeCellBulkRequest{
				Id: "all", Spec: &pb.BulkSpec{Action: bulkRetryAll, ExecutionTimeout: d},
			})
			return err
		},
	}
}

// wantLongerTimeout expects the job's history and its next lease to have a timeout of 30 minutes.
func (w *testCell) wantLongerTimeout(id string) {
	w.t.Helper()
	const want = "from 5 min to 30 min, by a retry before attempt 2"
	if got := jobtable.TimeoutChange(w.job(w.acme, id)); got != want {
		w.t.Errorf("the job says %q, want %q", got, want)
	}

	lease := w.wantGranted("next", 1)[0]
	if got := lease.GetExecutionTimeout().AsDuration(); got != 30*time.Minute {
		w.t.Errorf("the attempt has a timeout of %v", got)
	}
	w.report(w.worker, &pb.ReportRequest{
		Session: "next", Outcomes: []*pb.Outcome{failed(lease, &pb.Failure{Fatal: true, Error: "no"})},
	})
	w.checkInvariants()
}

func TestRetryReplacesTheTimeout(t *testing.T) {
	for name, retry := range timeoutRetries() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				id := w.failWithTimeout()
				other := w.submit(w.acme, &pb.JobSpec{
					Operation: "op", ExecutionTimeout: durationpb.New(5 * time.Minute),
					Delay: durationpb.New(time.Hour),
				})
				if err := retry(w, id, durationpb.New(30*time.Minute)); err != nil {
					t.Fatal(err)
				}

				// A stored operation has not run yet, so the new leader reads its timeout.
				w = w.restarted()
				time.Sleep(time.Minute)
				w.wantLongerTimeout(id)

				// A plain retry keeps both the timeout and its history.
				w.mustRetryJob(&pb.RetryJobRequest{JobId: id})
				w.restarted().wantLongerTimeout(id)

				if got := w.job(w.acme, other).GetExecutionTimeout().AsDuration(); got != 5*time.Minute {
					t.Errorf("a similar job now has a timeout of %v", got)
				}
			})
		})
	}
}

func TestRetryTimeoutSurvivesAMigration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		a, b := p.cells[0], p.cells[1]
		id := a.failWithTimeout()
		a.mustRetryJob(&pb.RetryJobRequest{JobId: id, ExecutionTimeout: durationpb.New(30 * time.Minute)})
		for _, class := range []pb.Class{batch, pb.Class_CLASS_INTERACTIVE} {
			p.stage(class)
			p.copy(class, 0)
			p.switchOver(class)
		}
		b.wantLongerTimeout(id)
	})
}

func TestRetryRejectsATimeoutThatItCannotSet(t *testing.T) {
	for name, retry := range timeoutRetries() {
		t.Run(name, func(t *testing.T) {
			field := "execution_timeout"
			if name == "a stored operation" || name == "all tenants" {
				field = "spec." + field
			}

			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				id := w.failWithTimeout()
				for _, d := range []time.Duration{-time.Second, 0, time.Second - 1, 24*time.Hour + 1} {
					wantRejection(t, d.String(), retry(w, id, durationpb.New(d)),
						connect.CodeInvalidArgument, "BAD_FIELD", field)
				}

				time.Sleep(time.Minute)
				w.wantState(w.acme, id, engine.Failed)
			})
		})
	}
}
