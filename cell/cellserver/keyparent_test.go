package cellserver_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func shortKeys(c *cellserver.Config) { c.Leader.Limits.KeyWindow = time.Minute }

// failFanOut runs a parent that is kept for an hour. It submits one invoice, which is sent, and
// then fails. failFanOut returns the invoice's spec and ID.
func (w *testCell) failFanOut(class pb.Class, retention time.Duration) (*pb.JobSpec, string) {
	parent := w.submit(w.acme, &pb.JobSpec{
		Operation: "fan-out", Class: class, Retention: durationpb.New(time.Hour),
	})
	invoice := &pb.JobSpec{
		Operation: "invoice", Class: batch, IdempotencyKey: "invoice-1", ParentJobId: parent,
		Retention: durationpb.New(retention),
	}
	id := w.submit(w.acme, invoice)
	w.runOne("invoice", true)
	w.runOne("fan-out", false)
	return invoice, id
}

func (w *testCell) wantKeys(n int64) {
	w.t.Helper()
	if got := stateOf(w.Node).Keys(); got != n {
		w.t.Errorf("the cell has %d idempotency keys, want %d", got, n)
	}
	w.checkInvariants()
}

func (w *testCell) wantDuplicate(who context.Context, job *pb.JobSpec, of string) {
	w.t.Helper()
	if got := w.submit(who, job); got != of {
		w.t.Errorf("the repeat created %s beside %s", got, of)
	}
}

func TestAHandlersKeysLastWhileItsJobCanBeRetried(t *testing.T) {
	for _, class := range []pb.Class{batch, interactive} {
		for _, retention := range []time.Duration{time.Second, time.Hour} {
			synctest.Test(t, func(t *testing.T) {
				p := openPair(t, shortKeys)
				a, b := p.cells[0], p.cells[1]
				invoice, id := a.failFanOut(class, retention)

				time.Sleep(10 * time.Minute)
				a.wantDuplicate(a.acme, invoice, id)
				restarted := a.restarted()
				restarted.wantDuplicate(restarted.acme, invoice, id)

				// The key is renewed during the copy, and while the classes are in different cells.
				for _, c := range []pb.Class{batch, interactive} {
					p.stage(c)
					p.copy(c, 0)
					time.Sleep(3 * time.Minute)
					p.switchOver(c)
					time.Sleep(3 * time.Minute)
					b.wantDuplicate(b.acme, invoice, id)
				}

				time.Sleep(time.Hour)
				b.wantKeys(0)
			})
		}
	}
}

func TestAHandlersKeysEndAfterItsJobSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, shortKeys)
		invoice, _ := w.failFanOut(batch, time.Second)
		time.Sleep(10 * time.Minute)
		w.wantKeys(1)

		w.mustRetryJob(&pb.RetryJobRequest{JobId: invoice.GetParentJobId()})
		w.runOne("fan-out", true)
		time.Sleep(time.Minute)

		w.wantKeys(0)
	})
}

// Next week's run must not lose its jobs because this week's run has failed.
func TestAHeldKeyIsFreeForOtherSubmitters(t *testing.T) {
	for _, fromJob := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, shortKeys)
			invoice, id := w.failFanOut(batch, time.Hour)
			next := proto.CloneOf(invoice)
			next.ParentJobId = ""
			if fromJob {
				next.ParentJobId = w.submit(w.acme, &pb.JobSpec{Operation: "fan-out"})
			}
			w.wantDuplicate(w.acme, next, id)

			time.Sleep(10 * time.Minute)

			if w.submit(w.acme, next) == id {
				t.Error("the key outlasts its window for another submitter")
			}
			w.wantKeys(1)
		})
	}
}

func TestKeysFromAnotherTenantsJobLastForItsRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, shortKeys)
		parent := w.submit(w.globex, &pb.JobSpec{Operation: "all-customers"})
		invoice := &pb.JobSpec{Operation: "invoice", IdempotencyKey: "k", ParentJobId: parent}
		id := w.submit(w.acme, invoice)
		w.runOne("invoice", true)

		time.Sleep(10 * time.Minute)

		w.wantDuplicate(w.acme, invoice, id)
		invoice.ParentJobId = w.submit(w.acme, &pb.JobSpec{Operation: "own"})
		if w.submit(w.acme, invoice) == id {
			t.Error("the key is held for another parent too")
		}
	})
}

func TestARetriedParentMayCreateItsBatchAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			end     func(w *testCell, invoice string)
			missing bool // the new batch would succeed without work that is still wanted
		}{
			"succeeded": {end: func(w *testCell, _ string) {
				w.runOne("first", true)
				w.runOne("invoice", true)
			}},
			"cancelled": {end: (*testCell).mustCancelJob},
			"cancelled after a failed attempt": {end: func(w *testCell, invoice string) {
				w.runOne("first", true)
				w.reportOne(failed(w.leaseOne(w.worker, "s", "invoice"), &pb.Failure{Error: "no"}))
				w.mustCancelJob(invoice)
			}},
			"failed": {missing: true, end: func(w *testCell, _ string) {
				w.runOne("first", true)
				w.runOne("invoice", false)
			}},
			"stranded": {missing: true, end: func(w *testCell, _ string) { w.runOne("first", false) }},
		} {
			t.Log(name)
			w := startCell(t, shortKeys)
			create := &pb.CreateBatchRequest{BatchId: "b", Retention: durationpb.New(time.Minute)}
			first := w.submit(w.acme, &pb.JobSpec{Operation: "first"})
			invoice := &pb.JobSpec{
				Operation: "invoice", IdempotencyKey: "k", BatchId: "b",
				After:       &pb.After{JobIds: []string{first}},
				ParentJobId: w.submit(w.acme, &pb.JobSpec{Operation: "fan-out"}),
			}
			w.createBatch(create)
			id := w.submit(w.acme, invoice)
			c.end(w, id)
			w.runOne("fan-out", false)

			time.Sleep(10 * time.Minute)
			w.createBatch(create)

			if c.missing {
				w.wantRejected(invoice, connect.CodeAlreadyExists, "KEY_TAKEN", "idempotency_key")
			} else {
				w.wantDuplicate(w.acme, invoice, id)
			}
		}
	})
}

func TestAKeyFindsAParentThatWasInAnotherCell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, shortKeys)
		a, b := p.cells[0], p.cells[1]
		move := func(c pb.Class) {
			p.stage(c)
			p.copy(c, 0)
			p.switchOver(c)
		}
		move(batch)
		invoice := &pb.JobSpec{
			Operation: "invoice", Class: batch, IdempotencyKey: "k",
			ParentJobId: a.submit(a.acme, &pb.JobSpec{Operation: "fan-out"}),
		}
		id := b.submit(b.acme, invoice)
		b.runOne("invoice", true)

		move(interactive)
		time.Sleep(10 * time.Minute)

		b.wantDuplicate(b.acme, invoice, id)
	})
}

func TestAChildOfABatchNeedsNoParentJobID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, shortKeys)
		w.createBatch(&pb.CreateBatchRequest{BatchId: "b"})
		parent := w.submit(w.acme, &pb.JobSpec{Operation: "fan-out", BatchId: "b"})
		attempt := func() (*pb.JobLease, string) {
			l := w.leaseOne(w.worker, "s", "fan-out")
			return l, w.submit(w.acme, &pb.JobSpec{
				Operation: "invoice", IdempotencyKey: "k", BatchId: "b",
				BatchParent: l.GetJobId() + ":" + l.GetToken(),
			})
		}
		l, id := attempt()
		w.runOne("invoice", true)
		w.reportOne(failed(l, &pb.Failure{Fatal: true}))

		time.Sleep(10 * time.Minute)
		w.mustRetryJob(&pb.RetryJobRequest{JobId: parent})

		if _, again := attempt(); again != id {
			t.Errorf("the retry created %s beside %s", again, id)
		}
	})
}

func TestAKeyParentNeedsItsLevel(t *testing.T) {
	for _, level := range []int{cell.LevelMin, cell.Level16} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, func(c *cellserver.Config) { shortKeys(c); c.Leader.Level = level })
			parentIsBatch := w.submit(w.acme, &pb.JobSpec{Operation: "fan-out", Class: batch})
			parentIsRemote := w.submit(w.globex, &pb.JobSpec{Operation: "fan-out"})
			for _, parent := range []string{parentIsBatch, parentIsRemote} {
				w.submit(w.acme, &pb.JobSpec{Operation: "op", IdempotencyKey: parent, ParentJobId: parent})
				w.runOne("op", true)
			}

			time.Sleep(2 * time.Minute)

			if keyHeld := stateOf(w.Node).Keys() > 0; keyHeld != (level == cell.Level16) {
				t.Errorf("at level %d, a key is held: %v", level, keyHeld)
			}
		})
	}
}

func TestAMalformedParentIsRejected(t *testing.T) {
	startCell(t, nil).wantRejected(&pb.JobSpec{Operation: "op", ParentJobId: "17"},
		connect.CodeInvalidArgument, rejection.ReasonBadField, "job.parent_job_id")
}

func TestARetriedParentCanWaitForItsEarlierChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { shortKeys(c); shortRetention(c) })
		_, id := w.failFanOut(batch, 0)

		time.Sleep(10 * time.Minute)
		next := w.submit(w.acme, followUp(id))
		w.runOne("next", true)
		w.checkInvariants()

		time.Sleep(time.Hour)
		if n := w.retained(id, next); n != 0 {
			t.Errorf("%d jobs outlast the parent", n)
		}
	})
}

func TestARetryEndsTheRetentionThatAParentAdded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, func(c *cellserver.Config) { shortKeys(c); shortRetention(c) })
		w := p.cells[0]
		parent := w.submit(w.acme, &pb.JobSpec{Operation: "fan-out", Class: batch})
		id := w.submit(w.acme, &pb.JobSpec{
			Operation: "invoice", Class: batch, IdempotencyKey: "k", ParentJobId: parent,
		})
		w.mustCancelJob(id)
		w.runOne("fan-out", false)
		time.Sleep(30 * time.Minute)

		p.stage(batch)
		p.copy(batch, 0)
		p.switchOver(batch)
		w = p.cells[1].restarted()
		if kept := w.job(w.acme, id).GetRetention().AsDuration(); kept < 30*time.Minute {
			t.Errorf("the job is kept for %v, although its parent can be retried", kept)
		}

		w.mustRetryJob(&pb.RetryJobRequest{JobId: id})
		w.runOne("invoice", true)
		w.mustRetryJob(&pb.RetryJobRequest{JobId: parent})
		w.runOne("fan-out", true)
		time.Sleep(2 * time.Minute)

		if w.retained(id) != 0 {
			t.Error("the job outlasts its retention, although its parent has succeeded")
		}
		w.checkInvariants()
	})
}

func TestALimitOnKeysPromisesNoEndOfAHeldKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) {
			shortKeys(c)
			c.Leader.Limits.KeyRecordsMax = 100
		})
		w.failFanOut(batch, time.Hour)

		var err error
		for n := 0; err == nil; n++ {
			_, err = w.offer(w.acme, &pb.JobSpec{
				Operation: "op", Class: batch, IdempotencyKey: fmt.Sprint(n),
			})
		}

		if !strings.Contains(err.Error(), "or later") {
			t.Errorf("the rejection is %v", err)
		}
	})
}
