package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestIdempotencyKeyOfAnEarlierBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, newFakeReceivers(t).configure)
		row := func(key string) *pb.JobSpec {
			return &pb.JobSpec{
				Operation: "row", BatchId: "r", IdempotencyKey: key,
				Retention: durationpb.New(time.Minute),
			}
		}
		wantEarlier := func() {
			t.Helper()
			w.wantRejected(row("old"), connect.CodeAlreadyExists, "KEY_TAKEN", "idempotency_key")
		}
		w.createBatch(&pb.CreateBatchRequest{BatchId: "r"})
		w.submit(w.acme, row("old"))
		time.Sleep(2 * time.Minute)
		w.cancelBatch("r")
		time.Sleep(5 * time.Second)
		if _, err := w.Batches().DeleteBatch(w.acme,
			&pb.DeleteBatchRequest{BatchId: "r"}); err != nil {
			t.Fatal(err)
		}
		w.createBatch(&pb.CreateBatchRequest{BatchId: "r"})
		wantEarlier()
		time.Sleep(5 * time.Second) // the old job has been deleted
		wantEarlier()

		id := w.submit(w.acme, row("new"))
		wantDuplicate := func() {
			t.Helper()
			if again := w.submit(w.acme, row("new")); again != id {
				t.Errorf("a repeated submission returned job %s, want the existing %s", again, id)
			}
		}
		wantDuplicate()
		w.runOne("row", true)
		w.closeBatch(&pb.CloseBatchRequest{BatchId: "r"}) // an open batch keeps its jobs
		time.Sleep(5 * time.Minute)
		_, err := w.Jobs().GetJob(w.acme, &pb.GetJobRequest{JobId: id})
		if connect.CodeOf(err) != connect.CodeNotFound {
			t.Fatalf("the job is not forgotten: %v", err)
		}
		wantDuplicate()
		wantEarlier()
		w.wantBatch("r", pb.BatchState_BATCH_STATE_SUCCEEDED, 1)
	})
}

func TestChildCannotWaitBehindItsBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, newFakeReceivers(t).configure)
		w.createBatch(&pb.CreateBatchRequest{BatchId: "b"})
		w.submit(w.acme, &pb.JobSpec{Operation: "parent", BatchId: "b"})
		w.submit(w.acme, &pb.JobSpec{Operation: "head", Sequence: "z"})
		w.closeBatch(&pb.CloseBatchRequest{
			BatchId: "b", Then: &pb.JobSpec{Operation: "then", Sequence: "z"},
		})
		w.submit(w.acme, &pb.JobSpec{
			Operation: "later", Sequence: "y", After: &pb.After{BatchIds: []string{"b"}},
		})
		child := childOf(w.leaseOne(w.worker, "w", "parent"), "")
		for _, child.Sequence = range []string{"z", "y"} {
			w.wantRejected(child, connect.CodeInvalidArgument, "BAD_FIELD", "job.sequence")
		}
		child.Sequence = "x"
		w.submit(w.acme, child)
		w.submit(w.acme, child)
		w.wantBatch("b", pb.BatchState_BATCH_STATE_CLOSED, 3)
	})
}
