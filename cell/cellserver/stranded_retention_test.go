package cellserver_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// shortRetention keeps failed jobs for an hour, and others for a minute.
func shortRetention(c *cellserver.Config) {
	c.Admit.RetentionDefault, c.Admit.FailedRetentionDefault = time.Minute, time.Hour
}

func followUp(after ...string) *pb.JobSpec {
	return &pb.JobSpec{Operation: "next", Class: batch, After: &pb.After{JobIds: after}}
}

func briefBatch() *pb.CreateBatchRequest {
	return &pb.CreateBatchRequest{BatchId: "b", Class: batch, Retention: durationpb.New(time.Minute)}
}

// failWithFollowUps fails a job that has a batch and three follow-up jobs.
func (w *testCell) failWithFollowUps() (failure string, followUps []string) {
	w.createBatch(briefBatch())
	failure = w.submit(w.acme, &pb.JobSpec{Operation: "first", Class: batch, BatchId: "b"})
	second := w.submit(w.acme, followUp(failure))
	third := w.submit(w.acme, followUp(second))
	closed := w.closeBatch(&pb.CloseBatchRequest{
		BatchId: "b", OnSuccess: &pb.JobSpec{Operation: "next"},
	})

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
		p := openPair(t, shortRetention)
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
		if w.hasBatch("b") {
			t.Error("the batch outlasts its retention after it succeeded")
		}
		w.checkInvariants()
	})
}

func TestFollowUpsEndWithTheFailedJob(t *testing.T) {
	for level, kept := range map[int]time.Duration{cell.LevelMin: time.Minute, cell.Level16: time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, func(c *cellserver.Config) { shortRetention(c); c.Leader.Level = level })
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

func TestAFollowUpRemembersADependencyThatSucceededLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, shortRetention)
		first := w.submit(w.acme, &pb.JobSpec{Operation: "first", Class: batch})
		slow := w.submit(w.acme, &pb.JobSpec{Operation: "slow", Class: batch})
		both := w.submit(w.acme, followUp(first, slow))
		w.runOne("first", false)
		time.Sleep(90 * time.Second)
		w.runOne("slow", true)

		time.Sleep(30 * time.Minute)
		w.retryFailed("first")
		w.wantBulkDone(w.beginBulk(strandedRetry()), 1)

		w.wantState(w.acme, both, engine.Delayed)
		w.runOne("first", true)
		w.runOne("next", true)
		w.checkInvariants()
	})
}

func TestAFollowUpKeepsItsOwnRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, shortRetention)
		next := followUp(w.submit(w.acme, &pb.JobSpec{Operation: "first", Class: batch}))
		next.Retention = durationpb.New(time.Minute)
		id := w.submit(w.acme, next)
		w.runOne("first", false)

		time.Sleep(2 * time.Minute)

		if w.retained(id) != 0 {
			t.Error("the job outlasts the retention that it asked for")
		}
	})
}

// A nightly script that reuses an ID must not stop for two weeks after one failure.
func TestAKeptBatchGivesUpItsID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, shortRetention)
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

// A shorter retention does not free the place of a batch with failed jobs.
func TestTheLimitOnBatchesNamesARemedyForKeptOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) {
			shortRetention(c)
			c.Leader.Links.BatchesMax = 1
		})
		w.failWithFollowUps()
		time.Sleep(2 * time.Minute)
		next := &pb.CreateBatchRequest{BatchId: "next", Class: batch}

		_, err := w.Batches().CreateBatch(w.acme, next)
		if !strings.Contains(fmt.Sprint(err), "delete finished batches") {
			t.Errorf("the rejection is %v", err)
		}

		if _, err := w.Batches().DeleteBatch(w.acme, &pb.DeleteBatchRequest{BatchId: "b"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		w.createBatch(next)
	})
}
