package cellserver_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func childOf(l *pb.JobLease, key string) *pb.JobSpec {
	return &pb.JobSpec{
		Operation: "child", Class: l.GetClass(), IdempotencyKey: key,
		BatchId: l.GetLabels()[engine.LabelBatch], BatchParent: l.GetJobId() + ":" + l.GetToken(),
	}
}

func (w *testCell) wantRejected(job *pb.JobSpec, code connect.Code, reason, field string) {
	w.t.Helper()
	_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{Job: job})
	wantRejection(w.t, job.String(), err, code, reason, field)
}

func (w *testCell) wantBatch(id string, state pb.BatchState, total int64) {
	w.t.Helper()
	resp, err := w.Batches().GetBatch(w.acme, &pb.GetBatchRequest{BatchId: id})
	if b := resp.GetBatch(); b.GetState() != state || b.GetCounts().GetTotal() != total {
		w.t.Fatalf("%v, %v; want it %v with %d jobs", b, err, state, total)
	}
}

func TestRunningJobAddsToItsBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const precondition, invalid = connect.CodeFailedPrecondition, connect.CodeInvalidArgument
		p := openPair(t, newFakeReceivers(t).configure)
		a, b := p.cells[0], p.cells[1]
		a.createBatch(&pb.CreateBatchRequest{BatchId: "b", Class: batch})
		a.createBatch(&pb.CreateBatchRequest{BatchId: "other", Class: batch})
		a.submit(a.acme, &pb.JobSpec{Operation: "parent", Class: batch, BatchId: "b"})
		then := a.closeBatch(&pb.CloseBatchRequest{
			BatchId: "b",
			Then:    &pb.JobSpec{Operation: "then"},
		}).GetThenJobId()

		first := a.leaseOne(a.worker, "w", "parent")
		child := a.submit(a.acme, childOf(first, "one"))
		a.report(a.worker, &pb.ReportRequest{
			Session: "w", Outcomes: []*pb.Outcome{released(first, &pb.Release{})},
		})
		a.wantRejected(childOf(first, "late"), precondition, "BATCH_PARENT", "")
		second := a.leaseOne(a.worker, "w", "parent")
		a.wantRejected(childOf(first, "late"), precondition, "BATCH_PARENT", "")

		a.failover()
		p.stage(batch)
		p.copy(batch, 0)
		p.switchOver(batch)
		if again := b.submit(b.acme, childOf(second, "one")); again != child {
			t.Errorf("the second attempt returned job %s, want the existing %s", again, child)
		}
		job := childOf(second, "two")
		job.After = &pb.After{JobIds: []string{then}}
		b.wantRejected(job, invalid, "BAD_FIELD", "job.after")
		job.After = &pb.After{BatchIds: []string{"b"}}
		b.wantRejected(job, invalid, "BAD_FIELD", "job.after")
		job.After, job.BatchId = nil, "other"
		b.wantRejected(job, precondition, "BATCH_PARENT", "")
		job.BatchId = ""
		b.wantRejected(job, invalid, "BAD_FIELD", "job.batch_id")
		job.BatchId, job.BatchParent = "b", second.GetJobId()
		b.wantRejected(job, invalid, "BAD_FIELD", "job.batch_parent")
		job = childOf(second, "two")
		job.After = &pb.After{JobIds: []string{child}}
		b.submit(b.acme, job)

		b.report(b.worker, &pb.ReportRequest{
			Session: "w", Outcomes: []*pb.Outcome{succeeded(second, "1")},
		})
		b.wantRejected(childOf(second, "late"), precondition, "BATCH_PARENT", "")
		b.runOne("child", true)
		b.wantBatch("b", pb.BatchState_BATCH_STATE_CLOSED, 3)
		b.wantState(b.acme, then, engine.Delayed)
		b.runOne("child", true)
		b.wantBatch("b", pb.BatchState_BATCH_STATE_SUCCEEDED, 3)
		b.runOne("then", true)
		p.check()
	})
}

// inOneEntry makes the calls reach the leader together and in order, and returns their errors.
func (w *testCell) inOneEntry(calls ...func() error) (errs []error) {
	release := w.log.hold()
	all := []<-chan error{inBackground(func() error {
		_, err := w.Jobs().Submit(w.globex, &pb.SubmitRequest{Job: &pb.JobSpec{Operation: "first"}})
		return err
	})}
	for _, call := range calls {
		synctest.Wait()
		all = append(all, inBackground(call))
	}
	synctest.Wait()
	release()
	for _, done := range all {
		errs = append(errs, <-done)
	}
	return errs[1:]
}

// Whichever of the two the leader takes first, a batch never gets a job after it has finished.
func TestChildRacesWithItsParentsOutcome(t *testing.T) {
	for _, childFirst := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, newFakeReceivers(t).configure)
			w.createBatch(&pb.CreateBatchRequest{BatchId: "b"})
			w.submit(w.acme, &pb.JobSpec{Operation: "parent", BatchId: "b"})
			w.closeBatch(&pb.CloseBatchRequest{BatchId: "b"})
			l := w.leaseOne(w.worker, "w", "parent")
			var added error
			calls := []func() error{
				func() error {
					w.report(w.worker, &pb.ReportRequest{
						Session: "w", Outcomes: []*pb.Outcome{succeeded(l, "1")},
					})
					return nil
				},
				func() error {
					_, added = w.Jobs().Submit(w.acme, &pb.SubmitRequest{Job: childOf(l, "")})
					return nil
				},
			}
			if childFirst {
				calls[0], calls[1] = calls[1], calls[0]
			}
			w.inOneEntry(calls...)
			if added == nil {
				w.wantBatch("b", pb.BatchState_BATCH_STATE_CLOSED, 2)
			} else {
				wantRejection(t, "the child", added, connect.CodeFailedPrecondition,
					"BATCH_PARENT", "")
				w.wantBatch("b", pb.BatchState_BATCH_STATE_SUCCEEDED, 1)
			}
			w.checkInvariants()
		})
	}
}

func (w *testCell) cancelBatch(id string) *pb.CancelBatchResponse {
	w.t.Helper()
	resp, err := w.Batches().CancelBatch(w.acme, &pb.CancelBatchRequest{BatchId: id})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp
}

func TestCancelAndDeleteBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const precondition, jobs = connect.CodeFailedPrecondition, 40
		receivers := newFakeReceivers(t)
		p := openPair(t, func(c *cellserver.Config) {
			receivers.configure(c)
			c.Bulk.Rate = 10
		})
		a, b := p.cells[0], p.cells[1]
		a.createBatch(&pb.CreateBatchRequest{
			BatchId: "b", Class: batch, Callback: callbackTo("app"),
		})
		member := &pb.JobSpec{Operation: "row", Class: batch, BatchId: "b"}
		for range jobs {
			a.submit(a.acme, member)
		}
		bystander := a.submit(a.acme, &pb.JobSpec{
			Operation: "other", Class: batch, Labels: map[string]string{engine.LabelBatch: "b"},
		})
		closed := a.closeBatch(&pb.CloseBatchRequest{
			BatchId: "b", Then: &pb.JobSpec{Operation: "then"},
			OnSuccess: &pb.JobSpec{Operation: "good"}, OnFailure: &pb.JobSpec{Operation: "bad"},
		})
		a.runOne("row", true)
		running := a.leaseOne(a.worker, "w", "row")
		remove := func(w *testCell, dryRun bool) (*pb.DeleteBatchResponse, error) {
			return w.Batches().DeleteBatch(w.acme, &pb.DeleteBatchRequest{
				BatchId: "b", DryRun: dryRun,
			})
		}
		_, err := remove(a, true)
		wantRejection(t, "an unfinished batch", err, precondition, "BATCH_IN_USE", "")
		_, err = a.Batches().CancelBatch(a.globex, &pb.CancelBatchRequest{BatchId: "b"})
		wantRejection(t, "another tenant's batch", err, connect.CodeNotFound, "NOT_FOUND", "")
		dry, err := a.Batches().CancelBatch(a.acme, &pb.CancelBatchRequest{
			BatchId: "b", DryRun: true,
		})
		if err != nil || dry.GetBulk() != nil || dry.GetBatch().GetCancelTime() != nil {
			t.Fatalf("a dry run: %v, %v", dry, err)
		}

		bulk := a.cancelBatch("b").GetBulk().GetId()
		if again := a.cancelBatch("b").GetBulk().GetId(); again != bulk {
			t.Errorf("a repeated call returned the bulk operation %s, want the existing %s",
				again, bulk)
		}
		a.wantRejected(childOf(running, ""), precondition, "BATCH_CANCELLED", "")
		time.Sleep(time.Second)
		a.failover()
		for _, class := range []pb.Class{interactive, batch} {
			p.stage(class)
			p.copy(class, 0)
		}
		p.switchOver(interactive)
		if again := a.cancelBatch("b").GetBulk().GetId(); again != bulk {
			t.Errorf("with the lanes in different cells, a repeated call returned %s, want %s",
				again, bulk)
		}
		p.switchOver(batch)
		b.wantBulkDone(bulk, jobs-1)
		b.wantBatch("b", pb.BatchState_BATCH_STATE_CANCELLED, jobs)
		b.wantState(b.acme, closed.GetOnSuccessJobId(), engine.Cancelled)
		body := receivers.wantPosts("app", 1)[0]
		if !strings.Contains(body, `"state":"cancelled"`) {
			t.Errorf("the webhook is %s", body)
		}
		_, err = b.Jobs().RetryJob(b.acme, &pb.RetryJobRequest{JobId: running.GetJobId()})
		wantRejection(t, "a retry", err, precondition, "BATCH_CANCELLED", "")

		_, err = remove(b, false)
		wantRejection(t, "before its follow-up jobs", err, precondition, "BATCH_IN_USE", "")
		b.runOne("bad", true)
		b.runOne("then", true)
		deleted, err := remove(b, false)
		if err != nil {
			t.Fatal(err)
		}
		_, err = remove(b, false)
		wantRejection(t, "a repetition", err, connect.CodeNotFound, "NOT_FOUND", "")
		b.createBatch(&pb.CreateBatchRequest{BatchId: "b", Class: batch})
		fresh := b.submit(b.acme, member)
		b.runOne("row", true)
		b.wantBulkDone(deleted.GetBulk().GetId(), jobs)
		b.wantState(b.acme, fresh, engine.Succeeded)
		b.wantState(b.acme, bystander, engine.Ready)
		b.wantBatch("b", pb.BatchState_BATCH_STATE_OPEN, 1)
		p.check()
	})
}

func TestCancelAndDeleteBatchWhileLanesAreApart(t *testing.T) {
	for _, moved := range []pb.Class{batch, interactive} {
		for _, class := range []pb.Class{batch, interactive} {
			synctest.Test(t, func(t *testing.T) {
				p := openPair(t, nil)
				a := p.cells[0]
				a.createBatch(&pb.CreateBatchRequest{BatchId: "b", Class: class})
				a.submit(a.acme, &pb.JobSpec{Operation: "row", Class: class, BatchId: "b"})
				p.stage(moved)
				p.copy(moved, 0)
				p.switchOver(moved)
				home, other := p.owner(class), p.owner(batch+interactive-class)
				bulk := home.cancelBatch("b").GetBulk().GetId()
				home.wantBulkDone(bulk, 1)
				// A gateway tries the tenant's other cell after not_found.
				_, err := other.Bulks().GetBulk(other.acme, &pb.GetBulkRequest{Id: bulk})
				wantRejection(t, "the other cell", err, connect.CodeNotFound, "NOT_FOUND", "")
				deleted, err := home.Batches().DeleteBatch(home.acme,
					&pb.DeleteBatchRequest{BatchId: "b"})
				if err != nil {
					t.Fatal(err)
				}
				home.wantBulkDone(deleted.GetBulk().GetId(), 1)
				p.check()
			})
		}
	}
}

// A job that is accepted just before the cancellation is cancelled too, and none is after it.
func TestCancelBatchRacesWithSubmissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, newFakeReceivers(t).configure)
		w.createBatch(&pb.CreateBatchRequest{BatchId: "b"})
		submit := func() error {
			_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{
				Job: &pb.JobSpec{Operation: "row", BatchId: "b"},
			})
			return err
		}
		var accepted int64
		errs := w.inOneEntry(submit, func() error { w.cancelBatch("b"); return nil }, submit)
		for _, err := range []error{errs[0], errs[2]} {
			if err == nil {
				accepted++
			}
		}
		time.Sleep(time.Minute)
		w.wantBatch("b", pb.BatchState_BATCH_STATE_CANCELLED, accepted)
		w.wantRejected(&pb.JobSpec{Operation: "row", BatchId: "b"}, connect.CodeFailedPrecondition,
			"BATCH_CANCELLED", "")
		if resp := w.cancelBatch("b"); resp.GetBulk() != nil || errs[0] != nil {
			t.Errorf("a finished batch: %v; the first job: %v", resp, errs[0])
		}
	})
}

// The receiver of the host "private" checks both credentials, and knows only the second secret.
func TestWebhookCredentialsMoveAndStayHidden(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receivers := newFakeReceivers(t)
		p := openPair(t, receivers.configure)
		a, b := p.cells[0], p.cells[1]
		hook := callbackTo("private")
		hook.Secret = "retired-" + linkSecret
		hook.SecondSecret = linkSecret
		hook.Authorization = linkAuthorization
		a.createBatch(&pb.CreateBatchRequest{BatchId: "b", Class: batch, Callback: hook})
		a.submit(a.acme, &pb.JobSpec{Operation: "op", Class: batch, BatchId: "b", Callback: hook})
		closed := a.closeBatch(&pb.CloseBatchRequest{BatchId: "b"})
		a.failover()
		p.stage(batch)
		p.copy(batch, 0)
		p.switchOver(batch)
		lease := b.runOne("op", true)
		receivers.wantPosts("private", 2)
		list, err := b.Jobs().ListJobs(b.acme, &pb.ListJobsRequest{Class: batch, Whole: true})
		shown := list.String() + closed.String() + lease.String()
		if len(list.GetJobs()) != 3 || strings.Contains(shown, linkSecret) ||
			strings.Contains(shown, linkAuthorization) {
			t.Errorf("the tenant sees %s, %v", shown, err)
		}
		hook.Authorization = "Bearer a\r\nX-Admin: 1"
		b.wantRejected(&pb.JobSpec{Operation: "op", Class: batch, Callback: hook},
			connect.CodeInvalidArgument, "BAD_FIELD", "job.callback.authorization")
	})
}
