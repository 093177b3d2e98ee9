package cellserver_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const day24h = 24 * time.Hour

// smallRetention keeps about ten of the results that finishLarge reports.
func smallRetention(c *cellserver.Config) {
	c.Leader.Limits.FinishedBytesMax = 50 << 10
}

// finishLarge submits n jobs, lets each succeed with a result of 4 KiB, and returns their ids.
func (w *testCell) finishLarge(n int, job *pb.JobSpec) (ids []string) {
	w.t.Helper()
	for range n {
		ids = append(ids, w.submit(w.acme, job))
		done := succeeded(w.leaseOne(w.worker, "w", job.GetOperation()),
			`"`+strings.Repeat("x", 4<<10)+`"`)
		w.report(w.worker, &pb.ReportRequest{Session: "w", Outcomes: []*pb.Outcome{done}})
	}
	return ids
}

// retained counts the jobs that the cell still has with their payloads and results.
func (w *testCell) retained(ids ...string) (n int) {
	for _, id := range ids {
		resp, err := w.Jobs().GetJob(w.acme, &pb.GetJobRequest{JobId: id})
		if err == nil && !resp.GetJob().GetResultExpired() {
			n++
		}
	}
	return n
}

func TestSuccessesAreEvictedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, smallRetention)
		payload := jsonPayload(`"` + strings.Repeat("p", 1000) + `"`)
		failure := w.submit(w.acme, &pb.JobSpec{Operation: "bad", Payload: payload})
		w.runOne("bad", false)
		cancelled := w.submit(w.acme, &pb.JobSpec{Operation: "bad", Payload: payload})
		w.mustCancelJob(cancelled)
		w.finishLarge(120, &pb.JobSpec{Operation: "op"})
		if n := w.retained(failure, cancelled); n != 2 {
			t.Errorf("%d of 2 jobs can still be retried", n)
		}
		w.checkInvariants()
	})
}

func TestFailuresAreKeptForTwoWeeksByDefault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, smallRetention)
		success := w.finishLarge(1, &pb.JobSpec{Operation: "op"})[0]
		failure := w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		w.runOne("op", false)
		explicit := w.submit(w.acme, &pb.JobSpec{
			Operation: "op", Retention: durationpb.New(day24h),
		})
		w.runOne("op", false)
		p := tenancy.TenantPolicy{Tenant: "acme"}
		p.Terms.Set(tenancy.TermRetention, 3600)
		w.storePolicy(p)
		limited := w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		w.runOne("op", false)

		w = w.restarted()
		for id, want := range map[string]time.Duration{
			success: day24h, failure: 14 * day24h, explicit: day24h, limited: time.Hour,
		} {
			if got := w.job(w.acme, id).GetRetention().AsDuration(); got != want {
				t.Errorf("%s is kept for %v, want %v", id, got, want)
			}
		}
	})
}

func TestFollowUpJobFindsAllResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, smallRetention)
		a, b := p.cells[0], p.cells[1]
		a.createBatch(&pb.CreateBatchRequest{
			BatchId: "b", Class: batch, Retention: durationpb.New(time.Minute),
		})
		rows := a.finishLarge(40, &pb.JobSpec{
			Operation: "op", Class: batch, BatchId: "b", Retention: durationpb.New(time.Minute),
		})
		a.closeBatch(&pb.CloseBatchRequest{BatchId: "b", Then: &pb.JobSpec{Operation: "report"}})
		p.stage(batch)
		p.copy(batch, 0)
		time.Sleep(3 * time.Minute) // longer than the retention of the jobs and of the batch
		p.switchOver(batch)
		if n := b.retained(rows...); n != len(rows) {
			t.Fatalf("%d of %d results are left for the follow-up job", n, len(rows))
		}
		p.check()
		b.runOne("report", true)
		time.Sleep(time.Second)
		if b.retained(rows...) != 0 {
			t.Error("results outlive their retention and the follow-up job")
		}
		p.check()
	})
}

func TestKeptResultsCountAgainstTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, smallRetention)
		w.storePolicy(tenancy.TenantPolicy{Tenant: "acme", BacklogBytesMax: 30 << 10})
		inputs := w.finishLarge(10, &pb.JobSpec{
			Operation: "op", Retention: durationpb.New(time.Minute),
		})
		merge := w.submit(w.acme, &pb.JobSpec{Operation: "merge", After: &pb.After{JobIds: inputs}})
		time.Sleep(2 * time.Minute)
		w = w.restarted()
		if n := w.retained(inputs...); n != len(inputs) {
			t.Fatalf("%d of %d results are left for the job that runs after them", n, len(inputs))
		}
		_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{Job: &pb.JobSpec{Operation: "op"}})
		r := wantRejection(t, "a job beyond the backlog", err, connect.CodeResourceExhausted,
			"BACKLOG_BYTES_MAX", "")
		if !strings.Contains(r.GetMessage(), "results") {
			t.Errorf("the rejection does not mention the results: %s", r.GetMessage())
		}
		w.wantState(w.acme, merge, engine.Ready)
		w.runOne("merge", true)
		w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		w.checkInvariants()
	})
}
