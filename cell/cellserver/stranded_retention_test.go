package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func keptFor(d time.Duration, operation string, after ...string) *pb.JobSpec {
	job := &pb.JobSpec{Operation: operation, Class: batch, Retention: durationpb.New(d)}
	if len(after) > 0 {
		job.After = &pb.After{JobIds: after}
	}
	return job
}

func briefBatch() *pb.CreateBatchRequest {
	return &pb.CreateBatchRequest{BatchId: "b", Class: batch, Retention: durationpb.New(time.Minute)}
}

// failWithFollowUps fails a job that is kept for an hour. Its batch and its three follow-up jobs
// are kept for a minute.
func (w *testCell) failWithFollowUps() (failure string, followUps []string) {
	w.createBatch(briefBatch())
	first := keptFor(time.Hour, "first")
	first.BatchId = "b"
	failure = w.submit(w.acme, first)
	second := w.submit(w.acme, keptFor(time.Minute, "next", failure))
	third := w.submit(w.acme, keptFor(time.Minute, "next", second))
	closed := w.closeBatch(&pb.CloseBatchRequest{BatchId: "b", OnSuccess: keptFor(time.Minute, "next")})

	w.runOne("first", false)
	time.Sleep(time.Second)
	return failure, []string{second, third, closed.GetOnSuccessJobId()}
}

func (w *testCell) hasBatch(id string) bool {
	_, err := w.Batches().GetBatch(w.acme, &pb.GetBatchRequest{BatchId: id})
	return err == nil
}

func TestFollowUpsLastAsLongAsTheFailedJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		failure, followUps := p.cells[0].failWithFollowUps()
		for _, class := range []pb.Class{batch, interactive} {
			p.stage(class)
			p.copy(class, 0)
			p.switchOver(class)
		}
		w := p.cells[1]

		// The second failure keeps them beyond the first one's hour.
		time.Sleep(50 * time.Minute)
		w.mustRetryJob(&pb.RetryJobRequest{JobId: failure})
		w.runOne("first", false)
		time.Sleep(50 * time.Minute)
		w.checkInvariants()
		w = w.restarted()

		w.retryFailed("first")
		w.wantBulkDone(w.beginBulk(strandedRetry()), 3)
		w.runOne("first", true)
		for range followUps {
			w.runOne("next", true)
		}
		w.wantBatch("b", pb.BatchState_BATCH_STATE_SUCCEEDED, 1)

		time.Sleep(2 * time.Minute)
		if n := w.retained(followUps...); n != 0 {
			t.Errorf("%d follow-up jobs outlast their retention after they succeeded", n)
		}
		w.checkInvariants()
	})
}

func TestFollowUpsEndWithTheFailedJob(t *testing.T) {
	for level, kept := range map[int]time.Duration{cell.LevelMin: time.Minute, cell.Level16: time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, atLevelMin)
			w.RaiseLevel(level)
			_, followUps := w.failWithFollowUps()

			time.Sleep(kept - 10*time.Second)
			if n := w.retained(followUps...); n != 3 || !w.hasBatch("b") {
				t.Errorf("level %d: %d follow-up jobs are left before %v", level, n, kept)
			}

			time.Sleep(20 * time.Second)
			if n := w.retained(followUps...); n != 0 || w.hasBatch("b") {
				t.Errorf("level %d: %d follow-up jobs are left after %v", level, n, kept)
			}
			w.checkInvariants()
		})
	}
}

func TestFollowUpsAreEvictedWithFailedJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, smallRetention)
		_, followUps := w.failWithFollowUps()

		for range 200 {
			w.mustCancelJob(w.submit(w.acme, keptFor(time.Hour, "unwanted")))
		}

		if n := w.retained(followUps...); n != 3 {
			t.Errorf("cancelled jobs left %d of 3 follow-up jobs", n)
		}
	})
}

// A nightly script that reuses an ID must not stop for two weeks after one failure.
func TestAKeptBatchGivesUpItsID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		failure, _ := w.failWithFollowUps()
		time.Sleep(2 * time.Minute)

		w.createBatch(briefBatch())
		w.mustRetryJob(&pb.RetryJobRequest{JobId: failure})
		w.runOne("first", true)

		w.wantState(w.acme, failure, engine.Succeeded)
		w.wantBatch("b", pb.BatchState_BATCH_STATE_OPEN, 0)
		w.checkInvariants()
	})
}
