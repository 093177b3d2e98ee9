package cellserver_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// foreign applies an entry that another leader proposed.
func (w *testCell) foreign(facts ...engine.Fact) {
	w.t.Helper()
	w.log.index++
	w.Apply(w.log.index, engine.AppendEntry(nil, &engine.Entry{Time: w.Now(), Facts: facts}))
}

// Another leader's entry arrives before the loss of leadership is reported. The call in flight gets
// an unknown outcome, the waiting calls get "not applied", and no call succeeds until this replica
// leads again.
func TestForeignEntryEndsLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		poll := inBackground(func() error {
			_, err := w.Workers().Lease(w.worker, &fairleadv1.LeaseRequest{
				Operations: []string{"none"}, Slots: 1, Wait: durationpb.New(time.Minute),
			})
			return err
		})
		wait := inBackground(func() error {
			_, err := w.Jobs().WaitJob(w.acme, &fairleadv1.WaitJobRequest{JobId: id})
			return err
		})
		synctest.Wait()
		release := w.log.hold()
		w.log.next(entryOutcome{dropped: true, err: errUnclear})
		submit := func() error {
			_, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{
				Job: &fairleadv1.JobSpec{Operation: "op", IdempotencyKey: "k"},
			})
			return err
		}
		inFlight := inBackground(submit)
		synctest.Wait()
		inbox := inBackground(submit) // arrives while the entry is in flight
		synctest.Wait()
		parsed, err := cell.ParseJobID("id", id)
		if err != nil {
			t.Fatal(err)
		}
		w.foreign(&engine.CancelFact{Tenant: "acme", ID: parsed})
		wantRejection(t, "the entry's", <-inFlight, connect.CodeUnavailable, "OUTCOME_UNKNOWN", "")
		wantRejection(t, "the poll", <-poll, connect.CodeUnavailable, "NOT_APPLIED", "")
		wantRejection(t, "the wait", <-wait, connect.CodeUnavailable, "NOT_APPLIED", "")
		wantRejection(t, "a later job", submit(), connect.CodeUnavailable,
			"NOT_APPLIED", "")
		// The entry in flight is in the log, so it is applied after all.
		w.log.index++
		entries := w.log.proposed()
		w.Apply(w.log.index, bytes.Clone(entries[len(entries)-1]))
		release()
		wantRejection(t, "a queued call", <-inbox, connect.CodeUnavailable, "NOT_APPLIED", "")
		if w.Leading() {
			t.Error("the replica is still the leader")
		}
		w.Follow()
		if err := w.Lead(w.log); err != nil {
			t.Fatal(err)
		}
		w.checkInvariants()
		again, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{
			Job: &fairleadv1.JobSpec{Operation: "op", IdempotencyKey: "k"},
		})
		if err != nil || !again.GetDuplicate() {
			t.Errorf("repeated call: %v, %v", again, err)
		}
		w.wantState(w.acme, id, engine.Cancelled)
	})
}

// Restoring a snapshot under a leader replaces the leader's state.
func TestRestoreUnderALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		before := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		n, err := w.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		var saved bytes.Buffer
		if _, err := n.WriteTo(&saved); err != nil {
			t.Fatal(err)
		}
		n.Release()
		after := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		if err := w.CheckSnapshot(bytes.NewReader(saved.Bytes()[:saved.Len()/2])); err == nil {
			t.Error("half a state passes")
		}
		if err := w.CheckSnapshot(bytes.NewReader(saved.Bytes())); err != nil {
			t.Error(err)
		}
		if err := w.Restore(bytes.NewReader(saved.Bytes())); err != nil {
			t.Fatal(err)
		}
		_, err = w.Jobs().GetJob(w.acme, &fairleadv1.GetJobRequest{JobId: before})
		wantRejection(t, "a read before it leads again", err, connect.CodeUnavailable,
			"NOT_APPLIED", "")
		w.Follow()
		if err := w.Lead(w.log); err != nil {
			t.Fatal(err)
		}
		w.wantState(w.acme, before, engine.Ready)
		_, err = w.Jobs().GetJob(w.acme, &fairleadv1.GetJobRequest{JobId: after})
		wantRejection(t, "a job submitted after the copy", err,
			connect.CodeNotFound, "NOT_FOUND", "")
		w.checkInvariants()
	})
}

// A batched call is not reported as "not applied" if its first entry was applied before leadership
// was lost.
func TestPartOfABatchIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, oneJobPerEntry)
		release := w.log.hold()
		jobs := make([]*fairleadv1.JobSpec, 3) // two of them get in flight
		for i := range jobs {
			jobs[i] = &fairleadv1.JobSpec{Operation: "op"}
		}
		batch := inBackground(func() error {
			_, err := w.Jobs().SubmitBatch(w.acme, &fairleadv1.SubmitBatchRequest{Jobs: jobs})
			return err
		})
		synctest.Wait()
		n := len(w.log.proposed())
		follow := inBackground(func() error { w.Follow(); return nil })
		synctest.Wait()
		release()
		if err := <-follow; err != nil {
			t.Fatal(err)
		}
		if len(w.log.proposed()) != n {
			t.Fatalf("%d entries after Follow began", len(w.log.proposed())-n)
		}
		wantRejection(t, "the batch", <-batch, connect.CodeUnavailable, "OUTCOME_UNKNOWN", "")
	})
}

// A tenant's charges and its count of rejected jobs survive a change of leader.
func TestDemandOverAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{{
			Tenant: "acme", Weight: cell.WeightDefault, BacklogJobsMax: 1, Epoch: 2,
		}})
		if err != nil {
			t.Fatal(err)
		}
		w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		_, err = w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{
			Job: &fairleadv1.JobSpec{Operation: "op"},
		})
		if connect.CodeOf(err) != connect.CodeResourceExhausted {
			t.Errorf("a job beyond the limit: %v", err)
		}
		l := w.leaseOne(w.worker, "s", "op")
		time.Sleep(3 * time.Second)
		w.report(w.worker, &fairleadv1.ReportRequest{
			Session: "s", Outcomes: []*fairleadv1.Outcome{succeeded(l, "1")},
		})
		measure := func() *fairleadv1.TenantUse {
			resp, err := w.Tenancy().MeasureDemand(t.Context(), &fairleadv1.MeasureDemandRequest{})
			if err != nil {
				t.Fatal(err)
			}
			return resp.GetTenants()[0]
		}
		before := measure()
		charged := before.GetChargedInteractive() + before.GetChargedBatch()
		if charged < 3e6 || before.GetLimited() != 1 || before.GetTenant() != "acme" {
			t.Errorf("acme has used %v", before)
		}
		w.Follow()
		if err := w.Lead(w.log); err != nil {
			t.Fatal(err)
		}
		if after := measure(); after.GetChargedInteractive() != before.GetChargedInteractive() ||
			after.GetChargedBatch() != before.GetChargedBatch() || after.GetLimited() != 1 {
			t.Errorf("after a failover %v, before it %v", after, before)
		}
	})
}

// A read that began in one leadership and was confirmed in the next is not confirmed.
func TestReadAcrossLeaderships(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		leadership := w.Term()
		err := w.Read(t.Context(), func() error {
			w.Follow()
			return w.Lead(w.log)
		})
		//nolint:errorlint // returned unchanged
		if err != replica.ErrNotLeading || w.Term() != leadership+2 {
			t.Errorf("%v, leadership %d after %d", err, w.Term(), leadership)
		}
	})
}

// An entry that differs from the one in flight only in its proposer is another leader's.
func TestProposer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		last := func() *engine.Entry {
			all := w.log.proposed()
			e, err := engine.DecodeEntry(all[len(all)-1])
			if err != nil {
				t.Fatal(err)
			}
			return e
		}
		job := &fairleadv1.JobSpec{Operation: "op"}
		w.submit(w.acme, job)
		defer w.log.hold()()
		w.log.next(entryOutcome{dropped: true, err: errUnclear})
		inFlight := inBackground(func() error {
			_, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{Job: job})
			return err
		})
		synctest.Wait()
		twin := last()
		if twin.Proposer == 0 {
			t.Error("the entry names no proposer")
		}
		twin.Proposer++
		w.Apply(w.log.index+1, engine.AppendEntry(nil, twin))
		wantRejection(t, "the call in flight", <-inFlight, connect.CodeUnavailable,
			"OUTCOME_UNKNOWN", "")
	})
}
