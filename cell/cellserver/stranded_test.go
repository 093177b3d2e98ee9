package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func strandedRetry() *pb.BulkSpec {
	return &pb.BulkSpec{Action: pb.BulkAction_BULK_ACTION_RETRY, Filter: &pb.JobFilter{Stranded: true}}
}

func (w *testCell) submitDependent(op string, after ...string) string {
	w.t.Helper()
	return w.submit(w.acme, &pb.JobSpec{Operation: op, After: &pb.After{JobIds: after}})
}

func (w *testCell) retryFailed(op string) {
	w.t.Helper()
	time.Sleep(time.Second) // until the cancellations have run down the chains
	spec := &pb.BulkSpec{Action: pb.BulkAction_BULK_ACTION_RETRY, Filter: &pb.JobFilter{Operation: op}}
	w.wantBulkDone(w.beginBulk(spec), 1)
}

func (w *testCell) wantStranded(want int64) {
	w.t.Helper()
	resp, err := w.Jobs().CountJobs(w.acme, &pb.CountJobsRequest{Filter: strandedRetry().GetFilter()})
	if err != nil {
		w.t.Fatal(err)
	}
	if got := resp.GetJobs(); got != want {
		w.t.Errorf("%d stranded jobs, want %d", got, want)
	}
}

func TestALongStrandedChainIsRetriedAcrossAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length = 250
		w := startCell(t, nil)
		last := w.submit(w.acme, &pb.JobSpec{Operation: "first"})
		for range length {
			last = w.submitDependent("next", last)
		}
		w.runOne("first", false)
		w.wantStranded(0)

		w.retryFailed("first")
		w.wantStranded(length)

		spec := strandedRetry()
		spec.Rate = 100
		id := w.beginBulk(spec)
		time.Sleep(time.Second)
		w.failover()
		w.wantBulkDone(id, length)
		w.wantStranded(0)

		w.runOne("first", true)
		for range length {
			w.runOne("next", true)
		}
		w.wantState(w.acme, last, engine.Succeeded)
	})
}

func TestJobsThatShouldNotRunAreNotStranded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		fixed := w.submit(w.acme, &pb.JobSpec{Operation: "fixed"})
		broken := w.submit(w.acme, &pb.JobSpec{Operation: "broken"})
		wanted := w.submitDependent("wanted", fixed)
		w.submitDependent("needs-both", fixed, broken)

		unwanted := w.submitDependent("unwanted", fixed)
		w.submitDependent("after-unwanted", unwanted)
		if _, err := w.Jobs().CancelJob(w.acme, &pb.CancelJobRequest{JobId: unwanted}); err != nil {
			t.Fatal(err)
		}

		w.createBatch(&pb.CreateBatchRequest{BatchId: "good"})
		w.closeBatch(&pb.CloseBatchRequest{BatchId: "good", OnFailure: &pb.JobSpec{Operation: "alert"}})

		w.runOne("fixed", false)
		w.runOne("broken", false)
		w.retryFailed("fixed")
		w.wantBulkDone(w.beginBulk(strandedRetry()), 1)
		w.wantState(w.acme, wanted, engine.Delayed)
	})
}

// Children are newer than the batch's follow-up job, but must be retried before it.
func TestASuccessJobIsRetriedAfterTheStrandedChildrenOfItsBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.createBatch(&pb.CreateBatchRequest{BatchId: "import"})
		w.submit(w.acme, &pb.JobSpec{Operation: "parent", BatchId: "import"})
		report := w.closeBatch(&pb.CloseBatchRequest{
			BatchId: "import", OnSuccess: &pb.JobSpec{Operation: "report"},
		}).GetOnSuccessJobId()

		lease := w.leaseOne(w.worker, "w", "parent")
		parent := lease.GetJobId() + ":" + lease.GetToken()
		fetch := w.submit(w.acme, &pb.JobSpec{Operation: "fetch", BatchId: "import", BatchParent: parent})
		w.submit(w.acme, &pb.JobSpec{
			Operation: "store", BatchId: "import", BatchParent: parent,
			After: &pb.After{JobIds: []string{fetch}},
		})
		w.finish("w", succeeded(lease, "1"))

		w.runOne("fetch", false)
		w.retryFailed("fetch")
		w.runOne("fetch", true)
		if got := w.wantBulkDone(w.beginBulk(strandedRetry()), 2).GetMatched(); got != 2 {
			t.Errorf("%d jobs matched, want 2", got)
		}

		w.wantState(w.acme, report, engine.Delayed)
		w.runOne("store", true)
		w.wantState(w.acme, report, engine.Ready)
	})
}
