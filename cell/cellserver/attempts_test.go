package cellserver_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func (w *testCell) attempts(id string) []*pb.Attempt {
	w.t.Helper()
	resp, err := w.Jobs().GetJob(w.acme, &pb.GetJobRequest{JobId: id, IncludeLogs: true})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetJob().GetAttempts()
}

// wantAttempts compares the outcome and the log of each of a job's attempts.
func (w *testCell) wantAttempts(id string, want ...string) {
	w.t.Helper()
	var got []string
	for _, a := range w.attempts(id) {
		got = append(got,
			strings.TrimPrefix(a.GetOutcome().String(), "ATTEMPT_OUTCOME_")+" "+a.GetLog())
	}
	if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
		w.t.Errorf("the attempts are %q, want %q", got, want)
	}
}

func (w *testCell) endWithLog(o *pb.Outcome, log string) *pb.OutcomeResult {
	o.Log = log
	return w.report(w.worker, &pb.ReportRequest{
		Session: "s", Outcomes: []*pb.Outcome{o},
	}).GetResults()[0]
}

func (w *testCell) extendWithLog(l *pb.JobLease, log string) {
	w.report(w.worker, &pb.ReportRequest{
		Session:    "s",
		Extensions: []*pb.Extension{{JobId: l.GetJobId(), Token: l.GetToken(), Log: log}},
	})
}

func TestLogIsProtectedLikeAPayload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ring := ringOf(t, 1)
		w := startCell(t, func(c *cellserver.Config) { c.MasterKeys = ring })
		w.mustGiveKey(ring, "")
		id := w.submit(w.acme, &pb.JobSpec{Operation: "op", KeepLog: true})
		l := w.leaseOne(w.worker, "s", "op")
		if l.GetLogBytesMax() != 8<<10 || l.GetLabels()["fairlead.keep-log"] == "" {
			t.Errorf("the lease is %v", l)
		}
		w.endWithLog(failed(l, &pb.Failure{Error: "no", Fatal: true}), secretText)
		if _, err := w.Jobs().RetryJob(w.acme, &pb.RetryJobRequest{JobId: id}); err != nil {
			t.Fatal(err)
		}
		w.endWithLog(succeeded(w.leaseOne(w.worker, "s", "op"), "1"), secretText+"!")
		w.wantNoSecret()
		w = w.restored(bytes.NewReader(w.saved()))
		w.wantAttempts(id, "FAILED "+secretText, "SUCCEEDED "+secretText+"!")

		first := w.job(w.acme, id).GetAttempts()[0]
		if first.GetLog() != "" || int(first.GetLogBytes()) != len(secretText) ||
			first.GetError() != "no" ||
			first.GetWorker() != "s" || first.GetStartTime() == nil {
			t.Errorf("without include_logs: %v", first)
		}
		list, err := w.Jobs().ListJobs(w.acme, &pb.ListJobsRequest{})
		if err != nil || len(list.GetJobs()[0].GetAttempts()) > 0 {
			t.Errorf("the list is %v: %v", list, err)
		}
	})
}

// The cell ends these attempts itself. Each keeps the log of its last extension, until its worker
// delivers the rest.
func TestInterruptedAttemptsKeepTheirLogs(t *testing.T) {
	for _, outcome := range []string{"LOST", "TIMED_OUT", "CANCELLED"} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			id := w.submit(w.acme, &pb.JobSpec{
				Operation: "op", ExecutionTimeout: durationpb.New(90 * time.Second),
			})
			l := w.leaseOne(w.worker, "s", "op")
			w.extendWithLog(l, "step 1")
			time.Sleep(time.Second)
			w.wantAttempts(id, "RUNNING step 1")
			d := w.job(w.acme, id).GetAttempts()[0].GetDuration().AsDuration()
			if d != time.Second {
				t.Errorf("attempt duration = %v, want 1s", d)
			}
			switch outcome {
			case "LOST":
				time.Sleep(time.Minute)
			case "TIMED_OUT":
				for range 12 {
					time.Sleep(10 * time.Second)
					w.extendWithLog(l, "")
				}
			default:
				_, err := w.Jobs().CancelJob(w.acme, &pb.CancelJobRequest{JobId: id})
				if err != nil {
					t.Fatal(err)
				}
			}
			var later []string
			if outcome != "CANCELLED" {
				w.leaseOne(w.worker, "other", "op")
				later = []string{"RUNNING "}
			}
			forged := released(l, &pb.Release{})
			forged.Token = forged.GetToken()[:strings.LastIndexByte(forged.GetToken(), '.')] + ".1"
			w.endWithLog(forged, "forged")
			w.wantAttempts(id, append([]string{outcome + " step 1"}, later...)...)
			if r := w.endWithLog(released(l, &pb.Release{}), "step 2"); r.GetRejection() == nil {
				t.Errorf("a late outcome counts: %v", r)
			}
			synctest.Wait() // the rejection does not wait for the log's commit
			w.wantAttempts(id, append([]string{outcome + " step 2"}, later...)...)
		})
	}
}

func TestLongLogKeepsItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		w.endWithLog(failed(w.leaseOne(w.worker, "s", "op"), &pb.Failure{}),
			strings.Repeat("€", 5000)+"end")
		a := w.attempts(id)[0]
		if a.GetLog() != strings.Repeat("€", 2729)+"end" || !a.GetLogTruncated() {
			t.Errorf("%d bytes from %.20q, truncated %v",
				a.GetLogBytes(), a.GetLog(), a.GetLogTruncated())
		}
	})
}

// A tenant that is over a limit loses logs, but no outcome, and another tenant loses nothing.
func TestLogsBeyondALimitAreDropped(t *testing.T) {
	for name, c := range map[string]struct {
		backlog, rate int64
		kept          int
	}{"backlog": {100 << 10, 1 << 30, 126}, "rate": {0, 64 << 10, 8}} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, func(cfg *cellserver.Config) {
				cfg.Leader.LogBytesPerSecond = c.rate
			})
			policy := tenancy.TenantPolicy{
				Tenant: "acme", Weight: cell.WeightDefault, Epoch: 2, BacklogBytesMax: c.backlog,
			}
			if err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{policy}); err != nil {
				t.Fatal(err)
			}
			const jobs = 150
			for range jobs {
				w.submit(w.acme, &pb.JobSpec{Operation: "op"})
			}
			other := w.submit(w.globex, &pb.JobSpec{Operation: "other"})
			log, kept := strings.Repeat("x", 8<<10), 0
			for range jobs {
				l := w.leaseOne(w.worker, "s", "op")
				r := w.endWithLog(failed(l, &pb.Failure{Error: "no"}), log)
				a := w.attempts(l.GetJobId())[0]
				if r.GetRejection() != nil || a.GetError() != "no" ||
					a.GetLogDropped() == (a.GetLog() == log) {
					t.Fatalf("%s: the result is %v, and the attempt %.200v", name, r, a.String())
				}
				if !a.GetLogDropped() {
					kept++
				}
			}
			if kept < c.kept || kept > c.kept+2 {
				t.Errorf("%s: %d logs are kept, want %d", name, kept, c.kept)
			}
			w.endWithLog(failed(w.leaseOne(w.worker, "s", "other"), &pb.Failure{}), log)
			if a := w.job(w.globex, other).GetAttempts()[0]; a.GetLogBytes() != 8<<10 {
				t.Errorf("%s: the other tenant has %v", name, a)
			}
		})
	}
}
