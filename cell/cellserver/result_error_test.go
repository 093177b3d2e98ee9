package cellserver_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// succeedWithout finishes a new job with the reason why it has no result, and returns its id.
func (w *testCell) succeedWithout(reason string) string {
	id := w.submit(w.acme, &pb.JobSpec{Operation: "op"})
	outcome := succeeded(w.leaseOne(w.worker, "s", "op"), "1")
	outcome.GetSuccess().Result = &pb.Payload{
		ContentType: "application/vnd.fairlead.result-error",
		Body:        &pb.Payload_Data{Data: []byte(reason)},
	}
	w.report(w.worker, &pb.ReportRequest{Session: "s", Outcomes: []*pb.Outcome{outcome}})
	return id
}

// A reader that does not know result_error must not take the reason for the result.
func TestEveryReadSaysWhyAResultIsMissing(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ring := ringOf(t, 1)
			w := startCell(t, func(c *cellserver.Config) {
				c.MasterKeys = ring
				c.Admit.ResultBytesMax = 4 // the reason is no result, and must not fail the job
			})
			if encrypted {
				w.mustGiveKey(ring, "")
			}
			id := w.succeedWithout(secretText + "\xff")

			check := func(call string, err error, jobs ...*pb.Job) {
				if err != nil || len(jobs) != 1 || jobs[0].GetResult() != nil ||
					jobs[0].GetResultError() != secretText+"\uFFFD" {
					t.Errorf("%s returns %v, %v", call, jobs, err)
				}
			}
			got, err := w.Jobs().GetJob(w.acme, &pb.GetJobRequest{JobId: id})
			check("GetJob", err, got.GetJob())
			one, err := w.Jobs().WaitJob(w.acme, &pb.WaitJobRequest{JobId: id})
			check("WaitJob", err, one.GetJob())
			all, err := w.Jobs().WaitJobs(w.acme, &pb.WaitJobsRequest{JobIds: []string{id}})
			check("WaitJobs", err, all.GetJobs()...)
			listed, err := w.Jobs().ListJobs(w.acme, &pb.ListJobsRequest{Whole: true})
			check("ListJobs", err, listed.GetJobs()...)

			if encrypted {
				w.wantNoSecret()
			}
		})
	}
}

func TestALargeResultDoesNotFailItsJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		next := w.submitDependent("next", id)

		w.reportOne(succeeded(w.leaseOne(w.worker, "s", "op"), `"`+strings.Repeat("x", 70_000)+`"`))
		time.Sleep(time.Second)

		j := w.wantState(w.acme, id, engine.Succeeded)
		if j.GetResult() != nil || !strings.Contains(j.GetResultError(), "result_bytes_max") {
			t.Errorf("the result's error is %q", j.GetResultError())
		}
		w.wantState(w.acme, next, engine.Ready)
	})
}

func TestLongResultErrorCountsAsAResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { c.Admit.ResultBytesMax = 4 })
		for _, size := range []int{512, 513} {
			reason := strings.Repeat("x", size)
			j := w.wantState(w.acme, w.succeedWithout(reason), engine.Succeeded)
			if (j.GetResultError() == reason) != (size == 512) {
				t.Errorf("a reason of %d bytes is stored as %q", size, j.GetResultError())
			}
		}
	})
}
