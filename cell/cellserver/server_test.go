package cellserver_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/shed"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// mutations are the calls that change the state, each with its setup and a check of its effect.
func mutations() map[string]func(w *testCell, l *fairleadv1.JobLease, id string) error {
	return map[string]func(w *testCell, l *fairleadv1.JobLease, id string) error{
		"submit": func(w *testCell, _ *fairleadv1.JobLease, _ string) error {
			_, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{
				Job: &fairleadv1.JobSpec{Operation: "new", IdempotencyKey: "k"},
			})
			return err
		},
		"batch": func(w *testCell, _ *fairleadv1.JobLease, _ string) error {
			_, err := w.Jobs().SubmitBatch(w.acme, &fairleadv1.SubmitBatchRequest{
				Jobs: []*fairleadv1.JobSpec{{Operation: "new"}, {Operation: ""}},
			})
			return err
		},
		"cancel": func(w *testCell, _ *fairleadv1.JobLease, id string) error {
			_, err := w.Jobs().CancelJob(w.acme, &fairleadv1.CancelJobRequest{JobId: id})
			return err
		},
		"retry": func(w *testCell, _ *fairleadv1.JobLease, id string) error {
			_, err := w.Jobs().RetryJob(w.acme, &fairleadv1.RetryJobRequest{JobId: id})
			return err
		},
		"lease": func(w *testCell, _ *fairleadv1.JobLease, _ string) error {
			_, err := w.Workers().Lease(w.worker, &fairleadv1.LeaseRequest{
				Session: "t", Operations: []string{"op"}, Slots: 1,
			})
			return err
		},
		"report": func(w *testCell, l *fairleadv1.JobLease, _ string) error {
			_, err := w.Workers().Report(w.worker, &fairleadv1.ReportRequest{
				Session: "s", Outcomes: []*fairleadv1.Outcome{success(l)},
			})
			return err
		},
		"configure": func(w *testCell, _ *fairleadv1.JobLease, _ string) error {
			return w.asCall(w.Configure(w.t.Context(), nil,
				[]tenancy.TenantPolicy{{Tenant: "new", Weight: 1, Epoch: 1}}))
		},
	}
}

// asCall returns err as a call's.
func (w *testCell) asCall(err error) error {
	if err == nil {
		return nil
	}
	return w.Fail(w.t.Context(), err)
}

// prepare leaves a lease of the session s, a cancelled job, and a ready one, and returns the lease
// and the job that the mutation is about.
func (w *testCell) prepare(name string) (*fairleadv1.JobLease, string) {
	w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
	l := w.leaseOne(w.worker, "s", "op")
	id := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
	if name == "retry" {
		_, err := w.Jobs().CancelJob(w.acme, &fairleadv1.CancelJobRequest{JobId: id})
		if err != nil {
			w.t.Fatal(err)
		}
	}
	return l, id
}

// No call returns, and no change is visible, before its entry is applied.
func TestNoResponseBeforeCommit(t *testing.T) {
	for name, call := range mutations() {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			l, id := w.prepare(name)
			before := w.hash()
			release := w.log.hold()
			defer release()
			done := inBackground(func() error { return call(w, l, id) })
			synctest.Wait()
			time.Sleep(time.Second)
			synctest.Wait()
			wantBlocked(t, name, done)
			if w.hash() != before {
				t.Errorf("%s: the state changed before the log had it", name)
			}
			release()
			if err := <-done; err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if w.hash() == before {
				t.Errorf("%s: nothing changed", name)
			}
		})
	}
}

func (w *testCell) hash() [32]byte {
	return replica.Query(w.Replica, func(v replica.View) [32]byte {
		return v.State.Hash()
	})
}

// Calls that arrive while an entry is in flight share the next one.
func TestGroupCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		release := w.log.hold()
		before := len(w.log.proposed())
		first := inBackground(func() error {
			_, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{
				Job: &fairleadv1.JobSpec{Operation: "op"},
			})
			return err
		})
		synctest.Wait()
		const n = 64
		errs := make(chan error, n)
		for i := range n {
			go func() {
				ctx := w.acme
				if i%2 == 1 {
					ctx = w.globex
				}
				_, err := w.Jobs().Submit(ctx, &fairleadv1.SubmitRequest{
					Job: &fairleadv1.JobSpec{Operation: "op"},
				})
				errs <- err
			}()
		}
		synctest.Wait()
		if got := len(w.log.proposed()) - before; got != 1 {
			t.Fatalf("%d entries while one is in flight", got)
		}
		release()
		for range n {
			if err := <-errs; err != nil {
				t.Error(err)
			}
		}
		if err := <-first; err != nil {
			t.Error(err)
		}
		entries := w.log.proposed()[before:]
		if len(entries) != 2 {
			t.Fatalf("%d entries for %d submissions", len(entries), n+1)
		}
		e, err := engine.DecodeEntry(entries[1])
		if err != nil || len(e.Facts) != n {
			t.Errorf("%d facts in the second entry, %v", len(e.Facts), err)
		}
	})
}

// A submission and its grant to a waiting worker share an entry.
func TestGrantSharesTheEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		done := inBackground(func() error {
			_, err := w.Workers().Lease(w.worker, &fairleadv1.LeaseRequest{
				Session: "s", Operations: []string{"op"}, Slots: 1,
			})
			return err
		})
		synctest.Wait()
		before := len(w.log.proposed())
		w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		if err := <-done; err != nil || len(w.log.proposed()) != before+1 {
			t.Errorf("%v, %d entries", err, len(w.log.proposed())-before)
		}
	})
}

// A lost entry fails its calls with the known outcome. The leader is rebuilt from the state and
// keeps serving.
func TestLostEntry(t *testing.T) {
	for kind, c := range map[string]struct {
		is     entryOutcome
		reason string
	}{
		"not applied":        {entryOutcome{dropped: true, err: errDropped}, "NOT_APPLIED"},
		"unknown, not there": {entryOutcome{dropped: true, err: errUnclear}, "OUTCOME_UNKNOWN"},
		"not applied, folded": {
			entryOutcome{dropped: true, err: fmt.Errorf("the log: %w", errDropped)}, "NOT_APPLIED",
		},
	} {
		for name, call := range mutations() {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				l, id := w.prepare(name)
				before := w.hash()
				w.log.next(c.is)
				r := wantRejection(t, kind+" "+name, call(w, l, id),
					connect.CodeUnavailable, c.reason, "")
				if r.GetRetryAfter().AsDuration() <= 0 ||
					strings.Contains(r.GetMessage(), "outcome unknown") {
					t.Errorf("%s %s: %v", kind, name, r)
				}
				if w.hash() != before {
					t.Errorf("%s %s: it was applied", kind, name)
				}
				// The repeated call succeeds, with the same leases and ready jobs as before.
				if err := call(w, l, id); err != nil {
					t.Errorf("%s %s again: %v", kind, name, err)
				}
				if name != "report" {
					resp := w.report(w.worker, &fairleadv1.ReportRequest{
						Session: "s", Outcomes: []*fairleadv1.Outcome{success(l)},
					})
					if resp.GetResults()[0].GetRejection() != nil {
						t.Errorf("%s %s: the lease is lost: %v", kind, name, resp)
					}
				}
				w.checkInvariants()
			})
		}
	}
}

// If an entry is applied but its outcome is unknown, a retry with the idempotency key returns the
// same job.
func TestAppliedAndUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.log.next(entryOutcome{err: errUnclear})
		spec := &fairleadv1.JobSpec{Operation: "op", IdempotencyKey: "k"}
		first := w.submit(w.acme, spec) // the entry was applied
		again, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{Job: spec})
		if err != nil || again.GetJobId() != first || !again.GetDuplicate() {
			t.Errorf("%v, %v", again, err)
		}
		w.leaseOne(w.worker, "s", "op")
		w.checkInvariants()
	})
}

// A lost entry also fails open polls and queued calls, with a retryable error.
func TestLostEntryEndsPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		poll := inBackground(func() error {
			_, err := w.Workers().Lease(w.worker, &fairleadv1.LeaseRequest{
				Session: "s", Operations: []string{"none"}, Slots: 1,
				Wait: durationpb.New(time.Minute),
			})
			return err
		})
		synctest.Wait()
		release := w.log.hold()
		w.log.next(entryOutcome{dropped: true, err: errDropped})
		submit := func() error {
			_, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{
				Job: &fairleadv1.JobSpec{Operation: "op"},
			})
			return err
		}
		first := inBackground(submit)
		synctest.Wait()
		second := inBackground(submit) // still queued, so not part of the entry
		synctest.Wait()
		release()
		wantRejection(t, "the entry's", <-first, connect.CodeUnavailable, "NOT_APPLIED", "")
		wantRejection(t, "the poll", <-poll, connect.CodeUnavailable, "NOT_APPLIED", "")
		if err := <-second; err != nil {
			t.Errorf("a later call: %v", err)
		}
		w.leaseOne(w.worker, "s", "op")
	})
}

// If the state rejects a sealed entry, its calls get an unknown outcome that reveals nothing of
// other calls, and the leader is rebuilt.
func TestStateRejectsAGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		parsed, err := cell.ParseJobID("id", id)
		if err != nil {
			t.Fatal(err)
		}
		// The job finishes without the leader's knowledge, so the state rejects the leader's next
		// grant.
		w.log.index++
		w.Update(func(v replica.View) {
			v.State.Apply(w.log.index, &engine.Entry{
				Time:  cell.InstantOf(time.Now()),
				Facts: []engine.Fact{&engine.CancelFact{Tenant: "acme", ID: parsed}},
			})
		})
		other := inBackground(func() error {
			_, err := w.Workers().Lease(w.worker, &fairleadv1.LeaseRequest{
				Session: "t", Operations: []string{"none"}, Slots: 1,
				Wait: durationpb.New(time.Minute),
			})
			return err
		})
		synctest.Wait()
		got := w.lease(w.worker, &fairleadv1.LeaseRequest{
			Session: "s", Operations: []string{"op"}, Slots: 1,
		})
		if len(got) != 0 {
			t.Errorf("leased %v", got)
		}
		wantRejection(t, "another worker's poll", <-other, connect.CodeUnavailable,
			"NOT_APPLIED", "")
		w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		w.leaseOne(w.worker, "s", "op")
		w.checkInvariants()
	})
}

// Close waits for the entry in flight, responds to polls and waits, and rejects other calls. It is
// idempotent.
func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "waits"})
		poll := inBackground(func() error {
			_, err := w.Workers().Lease(w.worker, &fairleadv1.LeaseRequest{
				Session: "s", Operations: []string{"none"}, Slots: 1,
				Wait: durationpb.New(time.Minute),
			})
			return err
		})
		wait := inBackground(func() error {
			_, err := w.Jobs().WaitJob(w.acme, &fairleadv1.WaitJobRequest{JobId: id})
			return err
		})
		synctest.Wait()
		release := w.log.hold()
		submit := func() error {
			_, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{
				Job: &fairleadv1.JobSpec{Operation: "op"},
			})
			return err
		}
		inFlight := inBackground(submit)
		synctest.Wait()
		inbox := inBackground(submit)
		synctest.Wait()
		closed := inBackground(func() error { w.Close(); return nil })
		synctest.Wait()
		wantBlocked(t, "Close, with an entry in flight", closed)
		wantBlocked(t, "the call in flight", inFlight)
		release()
		if err := errors.Join(<-closed, <-inFlight); err != nil {
			t.Error(err)
		}
		wantRejection(t, "the queued call", <-inbox, connect.CodeUnavailable,
			"NOT_APPLIED", "")
		wantRejection(t, "the poll", <-poll, connect.CodeUnavailable, "NOT_APPLIED", "")
		wantRejection(t, "the wait", <-wait, connect.CodeUnavailable, "NOT_APPLIED", "")
		began := time.Now()
		wantRejection(t, "a submission afterwards", submit(), connect.CodeUnavailable,
			"NOT_APPLIED", "")
		_, err := w.Jobs().WaitJob(w.acme, &fairleadv1.WaitJobRequest{JobId: id})
		wantRejection(t, "a wait afterwards", err, connect.CodeUnavailable, "NOT_APPLIED", "")
		_, err = w.Jobs().GetJob(w.acme, &fairleadv1.GetJobRequest{JobId: id})
		// the local state may be stale
		wantRejection(t, "a later read", err, connect.CodeUnavailable, "NOT_APPLIED", "")
		_, err = w.Jobs().ExplainJob(w.acme, &fairleadv1.ExplainJobRequest{JobId: id})
		wantRejection(t, "explain afterwards", err, connect.CodeUnavailable, "NOT_APPLIED", "")
		_, err = w.Status().GetStatus(t.Context(), &fairleadv1.GetStatusRequest{})
		wantRejection(t, "status afterwards", err, connect.CodeUnavailable, "NOT_APPLIED", "")
		if w.Leading() || time.Since(began) != 0 {
			t.Errorf("leading %v, after %v", w.Leading(), time.Since(began))
		}
		w.Close()
	})
}

// A cell that closes while an entry's outcome is unknown does not report "not applied".
func TestCloseOverALostEntry(t *testing.T) {
	for reason, is := range map[string]entryOutcome{
		"OUTCOME_UNKNOWN": {dropped: true, err: errUnclear},
		"NOT_APPLIED":     {dropped: true, err: errDropped},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			release := w.log.hold()
			w.log.next(is)
			submit := func() error {
				_, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{
					Job: &fairleadv1.JobSpec{Operation: "op"},
				})
				return err
			}
			inFlight := inBackground(submit)
			synctest.Wait()
			inbox := inBackground(submit)
			synctest.Wait()
			closed := inBackground(func() error { w.Close(); return nil })
			synctest.Wait()
			release()
			wantRejection(t, "in flight", <-inFlight, connect.CodeUnavailable, reason, "")
			wantRejection(t, "in the inbox", <-inbox, connect.CodeUnavailable, "NOT_APPLIED", "")
			if err := <-closed; err != nil {
				t.Error(err)
			}
		})
	}
}

// Before it leads a cell has a state to read and serves nothing that needs the log.
func TestBeforeLead(t *testing.T) {
	cfg := cellserver.DefaultConfig("cell-1")
	cfg.Caller, cfg.Logger = callerFrom, slog.New(slog.DiscardHandler)
	s, err := cellnode.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.Status().GetStatus(t.Context(), &fairleadv1.GetStatusRequest{})
	wantRejection(t, "status", err, connect.CodeUnavailable, "NOT_APPLIED", "")
	if s.Leading() {
		t.Error("the replica is the leader")
	}
	s.Close()
	for name, c := range map[string]struct {
		change func(*cellserver.Config)
		word   string
	}{
		"no caller": {func(c *cellserver.Config) { c.Caller = nil }, "caller"},
		"no name":   {func(c *cellserver.Config) { c.Cell = "" }, "cell"},
		"bad limits": {
			func(c *cellserver.Config) { c.Admit.PayloadBytesMax = 2 << 20 }, "payload_bytes_max",
		},
	} {
		bad := cfg
		c.change(&bad)
		if _, err := cellnode.New(bad); err == nil || !strings.Contains(err.Error(), c.word) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A snapshot holds the state at its mark, despite changes while it is written. A cell restored from
// it keeps serving.
func TestSnapshotWhileServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		const n = 600 // several pieces
		var ids []string
		for i := range n {
			ids = append(ids, w.submit(w.acme, &fairleadv1.JobSpec{
				Operation: "op", IdempotencyKey: fmt.Sprint("k", i),
				Payload: jsonPayload(`"` + strings.Repeat("x", 900) + `"`),
			}))
		}
		l := w.leaseOne(w.worker, "s", "op")
		marked := w.hash()
		snapshot, err := w.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Snapshot(); err == nil {
			t.Error("two snapshots at once")
		}
		// Between the pieces, the cell changes jobs that are not written yet.
		var out bytes.Buffer
		writes := 0
		written, err := snapshot.WriteTo(writerFunc(func(p []byte) (int, error) {
			writes++
			_, err := w.Jobs().CancelJob(w.acme, &fairleadv1.CancelJobRequest{JobId: ids[n-writes]})
			if err != nil {
				t.Error(err)
			}
			w.submit(w.globex, &fairleadv1.JobSpec{Operation: "op"})
			return out.Write(p)
		}))
		if err != nil || written != int64(out.Len()) || writes < 2 {
			t.Fatalf("%d bytes of %d in %d chunks, %v", written, out.Len(), writes, err)
		}
		snapshot.Release()
		if w.hash() == marked {
			t.Error("nothing changed meanwhile")
		}

		again := w.restored(bytes.NewReader(out.Bytes()))
		if got := again.hash(); got != marked {
			t.Errorf("restored another state: %x, want %x", got, marked)
		}
		again.wantState(again.acme, ids[n-1], engine.Ready)
		resp := again.report(again.worker, &fairleadv1.ReportRequest{
			Session: "s", Outcomes: []*fairleadv1.Outcome{success(l)},
		})
		if resp.GetResults()[0].GetRejection() != nil {
			t.Errorf("the lease did not survive: %v", resp)
		}
		again.checkInvariants()

		// A truncated or abandoned snapshot cannot be restored.
		if _, err := w.Snapshot(); err != nil {
			t.Errorf("after one was written: %v", err)
		}
	})
}

// restored returns a new cell with the same configuration, restored from a snapshot.
func (w *testCell) restored(snapshot *bytes.Reader) *testCell {
	w.t.Helper()
	s, err := cellnode.New(w.config())
	if err != nil {
		w.t.Fatal(err)
	}
	if err := s.Restore(snapshot); err != nil {
		w.t.Fatal(err)
	}
	again := &testCell{
		Node: s, t: w.t, log: newFakeLog(s.Apply), acme: w.acme, globex: w.globex, worker: w.worker,
	}
	again.log.index = 1_000_000 // past whatever the snapshot holds
	if err := s.Lead(again.log); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		s.Close()
		again.log.close()
	})
	return again
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// A snapshot reports its writer's error, an abandoned one allows the next, and a damaged one is
// rejected.
func TestSnapshotFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		full := errors.New("disk full")
		for range 2 {
			snapshot, err := w.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			_, err = snapshot.WriteTo(writerFunc(func([]byte) (int, error) { return 0, full }))
			if !errors.Is(err, full) {
				t.Errorf("%v", err)
			}
			snapshot.Release()
		}
		snapshot, err := w.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		defer snapshot.Release()
		var out bytes.Buffer
		if _, err := snapshot.WriteTo(&out); err != nil {
			t.Fatal(err)
		}
		before := w.hash()
		for cut := range out.Len() {
			s, err := cellnode.New(w.config())
			if err != nil {
				t.Fatal(err)
			}
			err = s.Restore(bytes.NewReader(out.Bytes()[:cut]))
			if !errors.Is(err, engine.ErrSnapshot) {
				t.Fatalf("cut at %d: %v", cut, err)
			}
		}
		if w.hash() != before {
			t.Error("a snapshot changed the state")
		}
	})
}

// Bytes that this version does not understand stop the process: going on would be another history.
func TestApplyGarbage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		defer func() {
			if p := recover(); p == nil || !strings.Contains(fmt.Sprint(p), "entry 99") {
				t.Errorf("recovered %v, want a panic that names entry 99", p)
			}
		}()
		w.Apply(99, []byte("garbage"))
	})
}

// A nearly full disk rejects new jobs but accepts outcomes. Submissions resume when space is freed.
func TestDiskNearlyFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free, missing atomic.Int64
		var fail atomic.Bool
		free.Store(1 << 40)
		w := startCell(t, func(c *cellserver.Config) {
			c.Disk = func() (replica.Disk, error) {
				if fail.Load() {
					return replica.Disk{}, errors.New("no such file system")
				}
				return replica.Disk{Free: free.Load(), Missing: missing.Load(), Reserved: 7}, nil
			}
		})
		look := func() {
			time.Sleep(2 * shed.Interval)
			synctest.Wait()
		}
		w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		l := w.leaseOne(w.worker, "s", "op")
		ready := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		cancelled := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})

		free.Store(replica.DiskFreeMinDefault - 1)
		look()
		fail.Store(true) // a failed probe changes nothing
		look()
		_, single := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{
			Job: &fairleadv1.JobSpec{Operation: "op"},
		})
		_, batch := w.Jobs().SubmitBatch(w.acme, &fairleadv1.SubmitBatchRequest{
			Jobs: []*fairleadv1.JobSpec{{Operation: "op"}},
		})
		for name, err := range map[string]error{"submit": single, "batch": batch} {
			r := wantRejection(t, name, err, connect.CodeUnavailable, "DISK_FREE_BYTES_MIN", "")
			if r.GetLimit() != "disk_free_bytes_min" || r.GetScope() != "cell" ||
				r.GetBound() != replica.DiskFreeMinDefault ||
				r.GetValue() != replica.DiskFreeMinDefault-1 ||
				r.GetRetryAfter().AsDuration() <= 0 {
				t.Errorf("%s: %v", name, r)
			}
		}
		if _, err := w.Jobs().CancelJob(w.acme,
			&fairleadv1.CancelJobRequest{JobId: cancelled}); err != nil {
			t.Errorf("cancel: %v", err)
		}
		_, err := w.Jobs().RetryJob(w.acme, &fairleadv1.RetryJobRequest{JobId: cancelled})
		wantRejection(t, "retry", err, connect.CodeUnavailable, "DISK_FREE_BYTES_MIN", "")
		resp := w.report(w.worker, &fairleadv1.ReportRequest{
			Session: "s", MaxJobs: 1, Outcomes: []*fairleadv1.Outcome{success(l)},
		})
		if resp.GetResults()[0].GetRejection() != nil || len(resp.GetLeases()) != 1 ||
			resp.GetLeases()[0].GetJobId() != ready {
			t.Errorf("report: %v", resp)
		}
		fail.Store(false)
		free.Store(replica.DiskFreeMinDefault)
		look()
		w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})

		const room, payload = 1 << 20, 60 << 10 // a flood that arrives before the next disk check
		free.Store(replica.DiskFreeMinDefault + room)
		look()
		large := &fairleadv1.JobSpec{Operation: "op", Payload: &fairleadv1.Payload{
			Body: &fairleadv1.Payload_Data{Data: make([]byte, payload)},
		}}
		for taken := 0; ; taken++ {
			_, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{Job: large})
			if err == nil && taken <= room/payload {
				free.Add(-payload)
				continue
			}
			wantRejection(t, "flood", err, connect.CodeUnavailable, "DISK_FREE_BYTES_MIN", "")
			break
		}
		free.Store(replica.DiskFreeMinDefault)
		look()
		look()

		missing.Store(3) // the log could not reserve enough space
		look()
		_, err = w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{
			Job: &fairleadv1.JobSpec{Operation: "op"},
		})
		r := wantRejection(t, "submit", err, connect.CodeUnavailable, "DISK_FREE_BYTES_MIN", "")
		status, err := w.Status().GetStatus(t.Context(), &fairleadv1.GetStatusRequest{})
		d := status.GetDisk()
		if err != nil || !d.GetFull() || d.GetFreeBytes() != replica.DiskFreeMinDefault ||
			d.GetFreeBytesMin() != r.GetBound() || d.GetReservedBytes() != 7 {
			t.Errorf("unexpected status: %v, %v", status.GetDisk(), err)
		}
	})
}

// A backlog at its bound is the lane's or the cell's limit, by its name, with when to try again.
func TestBacklogLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		err := w.Configure(t.Context(), nil,
			[]tenancy.TenantPolicy{{Tenant: "acme", Weight: 1000, BacklogJobsMax: 2, Epoch: 1}})
		if err != nil {
			t.Fatal(err)
		}
		resp, err := w.Jobs().SubmitBatch(w.acme, &fairleadv1.SubmitBatchRequest{
			Jobs: []*fairleadv1.JobSpec{{Operation: "op"}, {Operation: "op"}, {Operation: "op"}},
		})
		if err != nil {
			t.Fatal(err)
		}
		r := resp.GetResults()[2].GetRejection()
		if r.GetCode() != "resource_exhausted" || r.GetLimit() != "backlog_jobs_max" ||
			r.GetScope() != "lane" || r.GetValue() != 3 || r.GetBound() != 2 ||
			r.GetReason() != "BACKLOG_JOBS_MAX" || r.GetRetryAfter().AsDuration() <= 0 ||
			resp.GetResults()[1].GetRejection() != nil {
			t.Errorf("%v", resp)
		}
		w.submit(w.globex, &fairleadv1.JobSpec{Operation: "op"})
	})
}

// An abandoned call still takes effect once, although its caller does not learn the outcome.
func TestCallerGoneOutcomeUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		release := w.log.hold()
		ctx, cancel := context.WithTimeout(w.acme, time.Second)
		defer cancel()
		spec := &fairleadv1.JobSpec{Operation: "op", IdempotencyKey: "k"}
		_, err := w.Jobs().Submit(ctx, &fairleadv1.SubmitRequest{Job: spec})
		wantRejection(t, "the caller's deadline", err, connect.CodeDeadlineExceeded,
			"OUTCOME_UNKNOWN", "")
		release()
		again, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{Job: spec})
		if err != nil || !again.GetDuplicate() {
			t.Errorf("%v, %v", again, err)
		}
	})
}
