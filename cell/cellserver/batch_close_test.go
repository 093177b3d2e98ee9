package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestClosingABatchIsAtomic(t *testing.T) {
	for name, policy := range map[string]tenancy.TenantPolicy{
		"quota":   {Quotas: "jobs=2,per=day"},
		"backlog": {BacklogJobsMax: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				policy.Tenant = "acme"
				w.storePolicy(policy)
				w.createBatch(&pb.CreateBatchRequest{BatchId: "b"})
				before := w.hash()
				req := &pb.CloseBatchRequest{
					BatchId: "b", Then: &pb.JobSpec{Operation: "then"},
					OnSuccess: &pb.JobSpec{Operation: "good"},
					OnFailure: &pb.JobSpec{Operation: "bad"},
				}
				_, err := w.Batches().CloseBatch(w.acme, req)
				if connect.CodeOf(err) != connect.CodeResourceExhausted {
					t.Fatalf("three follow-up jobs where two fit: %v", err)
				}
				if w.hash() != before {
					t.Fatal("the rejected call changed the state")
				}
				req.OnFailure = nil // the rejected call used up nothing, so two still fit
				for range 2 {
					b := w.closeBatch(req)
					if b.GetThenJobId() == "" || b.GetOnSuccessJobId() == "" ||
						b.GetCloseTime() == nil {
						t.Errorf("the batch is %v", b)
					}
				}
				w.checkInvariants()
			})
		})
	}
}

func TestFollowUpJobsBeyondTheBurstArePaidOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, job := startCell(t, nil), &pb.JobSpec{Operation: "op"}
		// a burst of two
		w.storePolicy(policyWith("acme", map[tenancy.Term]int64{tenancy.TermSubmitRate: 1}))
		w.createBatch(&pb.CreateBatchRequest{BatchId: "b"})
		w.closeBatch(&pb.CloseBatchRequest{BatchId: "b", Then: job, OnSuccess: job, OnFailure: job})
		_, err := w.offer(w.acme, job)
		r := wantRejection(t, "a fourth job", err, connect.CodeResourceExhausted, "SUBMIT_RATE", "")
		if got := r.GetRetryAfter().AsDuration(); got != 2*time.Second {
			t.Errorf("retry after = %v, want 2s", got)
		}
	})
}

func TestAFinishedBatchIsNotReturnedAsNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		nightly := &pb.CreateBatchRequest{
			BatchId: "nightly", Retention: durationpb.New(24 * time.Minute),
		}
		w.createBatch(nightly)
		w.createBatch(nightly)
		w.submit(w.acme, &pb.JobSpec{Operation: "op", BatchId: "nightly"})
		w.closeBatch(&pb.CloseBatchRequest{BatchId: "nightly"})
		w.runOne("op", true)
		time.Sleep(23 * time.Minute)
		_, err := w.Batches().CreateBatch(w.acme, nightly)
		wantRejection(t, "the next night", err, connect.CodeAlreadyExists,
			"BATCH_FINISHED", "batch_id")
		time.Sleep(2 * time.Minute)
		resp, err := w.Batches().CreateBatch(w.acme, nightly)
		if err != nil || resp.GetDuplicate() || resp.GetBatch().GetCounts().GetTotal() != 0 {
			t.Errorf("after its retention: %v, %v", resp, err)
		}
	})
}
