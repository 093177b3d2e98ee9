package cellserver_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func afterBatch(sequence string) *pb.JobSpec {
	return &pb.JobSpec{
		Operation: "later", Sequence: sequence, After: &pb.After{BatchIds: []string{"b"}},
	}
}

func afterJob(sequence, id string) *pb.JobSpec {
	return &pb.JobSpec{
		Operation: "later", Sequence: sequence, After: &pb.After{JobIds: []string{id}},
	}
}

// openWithParent returns a cell in which the closed batch b has one running job.
func openWithParent(t *testing.T, members ...*pb.JobSpec) (*testCell, *pb.JobLease) {
	t.Helper()
	w := startCell(t, nil)
	w.createBatch(&pb.CreateBatchRequest{BatchId: "b"})
	for _, job := range append(members, &pb.JobSpec{Operation: "parent"}) {
		job.BatchId = "b"
		w.submit(w.acme, job)
	}
	w.closeBatch(&pb.CloseBatchRequest{BatchId: "b"})
	return w, w.leaseOne(w.worker, "p", "parent")
}

func TestChildCannotDeadlockASequence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, parent := openWithParent(t)
		w.submit(w.acme, &pb.JobSpec{Operation: "head", Sequence: "middle"})
		w.submit(w.acme, afterBatch("middle"))
		w.submit(w.acme, afterJob("indirect", w.submit(w.acme, afterBatch(""))))
		w.submit(w.acme, afterBatch("other"))
		w.submit(w.acme,
			afterJob("across", w.submit(w.acme, &pb.JobSpec{Operation: "x", Sequence: "other"})))
		child := childOf(parent, "")
		for _, child.Sequence = range []string{"middle", "indirect", "across"} {
			w.wantRejected(child, connect.CodeInvalidArgument, "BAD_FIELD", "job.sequence")
		}
		w.submit(w.acme, afterJob("unrelated", w.submit(w.acme, &pb.JobSpec{Operation: "x"})))
		child.Sequence = "unrelated"
		w.submit(w.acme, child)
		w.wantProblem(problem.Deadlocks, "")
	})
}

func TestRetryCannotDeadlockASequence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, parent := openWithParent(t, &pb.JobSpec{Operation: "row", Sequence: "s"})
		job := afterBatch("s")
		job.After.RunOnFailure = true
		w.submit(w.acme, job)
		retry := &pb.RetryJobRequest{JobId: w.runOne("row", false).GetJobId()}
		w.wantRetryRejected(retry, "RETRY_CONDITION", "")
		w.finish("p", succeeded(parent, "1"))
		w.mustRetryJob(retry) // the batch has finished and released the other job
		w.runOne("later", true)
		w.runOne("row", true)
		w.checkInvariants()
	})
}

// A job that waits indirectly and is not yet the head escapes the check at submission.
func TestDeadlockIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, parent := openWithParent(t)
		w.submit(w.acme, &pb.JobSpec{Operation: "first", Sequence: "s"})
		head := w.submit(w.acme, afterJob("s", w.submit(w.acme, afterBatch(""))))
		job := childOf(parent, "")
		job.Sequence = "s"
		child := w.submit(w.acme, job)
		for i := range 200 { // more than one step of a survey
			w.submit(w.acme, afterBatch(fmt.Sprint("x", i)))
		}
		w.wantProblem(problem.Deadlocks, "")
		w.runOne("first", true)
		w.failover()
		p := w.wantProblem(problem.Deadlocks, "1 sequence of acme is deadlocked")
		if p.GetSubjects()[0].GetJobId() != head {
			t.Errorf("the problem is %v, and the head %s", p, head)
		}
		for _, id := range []string{head, child} {
			m := w.explain(id).GetMessage()
			if !strings.Contains(m, "deadlock") || !strings.Contains(m, child) {
				t.Errorf("%s: %s", id, m)
			}
		}
		w.mustCancelJob(head)
		w.wantProblem(problem.Deadlocks, "")
		w.runOne("child", true)
		w.wantState(w.acme, child, engine.Succeeded)
		w.checkInvariants()
	})
}
