package cellserver_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

const (
	secretMarker = "marker-of-acme"
	erasedAt     = 20
)

func markedJob(c fairleadv1.Class, n int) *fairleadv1.JobSpec {
	return &fairleadv1.JobSpec{
		Operation: secretMarker, Class: c, Payload: jsonPayload(`"` + secretMarker + `"`),
		IdempotencyKey: fmt.Sprint(secretMarker, n), Labels: map[string]string{"of": secretMarker},
		ConcurrencyKeys: []*fairleadv1.ConcurrencyKey{{Key: secretMarker, Max: 9}},
	}
}

// erase closes and wipes acme as control does, and returns how many jobs it had.
func (w *testCell) erase() int64 {
	w.t.Helper()
	var jobs [2]int64
	for i := range jobs {
		req := &fairleadv1.CloseTenantRequest{Tenant: "acme", Epoch: erasedAt, Expected: true}
		resp, err := w.Erasure().CloseTenant(w.t.Context(), req)
		if err != nil {
			w.t.Fatal(err)
		}
		jobs[i] = resp.GetRecords().GetJobs()
		w.checkInvariants()
	}
	if jobs[0] != jobs[1] {
		w.t.Errorf("closing twice counts %v jobs", jobs)
	}
	for left := int64(1); left > 0; w.checkInvariants() {
		req := &fairleadv1.WipeTenantRequest{Tenant: "acme", Epoch: erasedAt}
		resp, err := w.Erasure().WipeTenant(w.t.Context(), req)
		if err != nil {
			w.t.Fatal(err)
		}
		left = resp.GetLeft()
	}
	return jobs[0]
}

func (w *testCell) saved() []byte {
	w.t.Helper()
	snapshot, err := w.Snapshot()
	if err != nil {
		w.t.Fatal(err)
	}
	defer snapshot.Release()
	var b bytes.Buffer
	if _, err := snapshot.WriteTo(&b); err != nil {
		w.t.Fatal(err)
	}
	return b.Bytes()
}

// At every step of a move both cells erase the tenant, and the move's late calls leave no trace.
func TestEraseAtEveryStepOfAMove(t *testing.T) {
	steps := []func(*pair){
		func(*pair) {},
		func(p *pair) { p.stage(batch) },
		func(p *pair) { p.copy(batch, 0) },
		func(p *pair) { p.fence(batch); p.copy(batch, 0) },
		func(p *pair) { p.commit(batch) },
	}
	for last := range steps {
		synctest.Test(t, func(t *testing.T) {
			p := openPair(t, nil)
			source := p.cells[0]
			for n := range 6 {
				source.submit(source.acme, markedJob(batch, n))
			}
			done := source.leaseOne(source.worker, "s1", secretMarker)
			source.report(source.worker, &fairleadv1.ReportRequest{
				Session:  "s1",
				Outcomes: []*fairleadv1.Outcome{succeeded(done, `"`+secretMarker+`"`)},
			})
			running := source.leaseOne(source.worker, "s2", secretMarker)
			source.submit(source.acme, markedJob(fairleadv1.Class_CLASS_INTERACTIVE, 6))
			kept := source.submit(source.globex, &fairleadv1.JobSpec{Operation: "op"})
			for _, step := range steps[:last+1] {
				step(p)
			}
			if jobs := source.erase(); jobs != 7 {
				t.Errorf("step %d: the source counts %d jobs, want 7", last, jobs)
			}
			p.cells[1].erase()
			stop := source.report(source.worker, &fairleadv1.ReportRequest{
				Session: "s2",
				Extensions: []*fairleadv1.Extension{{
					JobId: running.GetJobId(), Token: running.GetToken(),
				}},
			})
			if len(stop.GetCancels()) != 1 {
				t.Errorf("step %d: want one cancellation for the worker, got %v", last, stop)
			}
			for _, w := range p.cells {
				w.wantErased(p.move)
			}
			source.wantState(source.globex, kept, engine.Ready)
		})
	}
}

// wantErased checks that the state has no data of acme, and that none reaches the log.
func (w *testCell) wantErased(move *fairleadv1.Move) {
	w.t.Helper()
	ctx, before := w.t.Context(), len(w.log.proposed())
	_, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{Job: markedJob(batch, 99)})
	wantRejection(w.t, "a submission", err, connect.CodeNotFound, rejection.ReasonNotFound, "")
	_, err = w.Lanes().ImportLane(ctx, &fairleadv1.ImportLaneRequest{
		Move: move, Tenant: "acme", Class: batch, Records: []byte(secretMarker),
	})
	wantRejection(w.t, "an import", err, connect.CodeFailedPrecondition, "MOVE_STALE", "")
	_, err = w.Lanes().StageLane(ctx, &fairleadv1.StageLaneRequest{
		Move: move, Class: batch, Epoch: 3,
		Tenant: &fairleadv1.TenantPromise{Tenant: "acme", Epoch: 3},
	})
	wantRejection(w.t, "staging", err, connect.CodeFailedPrecondition, "MOVE_STALE", "")
	if w.Configure(ctx, nil, []tenancy.TenantPolicy{{Tenant: "acme", Epoch: 3}}) == nil {
		w.t.Error("a late policy opened the tenant")
	}
	for _, data := range append(w.log.proposed()[before:], w.saved()) {
		if bytes.Contains(data, []byte(secretMarker)) {
			w.t.Errorf("the marker is in %q", data)
		}
	}
	w.restored(bytes.NewReader(w.saved())).checkInvariants()
}

func TestSuccessorOfAnErasedTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		run := func() string {
			id := w.submit(w.acme, markedJob(batch, 1))
			l := w.leaseOne(w.worker, "s", secretMarker)
			w.report(w.worker, &fairleadv1.ReportRequest{
				Session: "s", Outcomes: []*fairleadv1.Outcome{succeeded(l, "1")},
			})
			w.checkInvariants()
			return id
		}
		first := run()
		w.erase()
		successor := tenancy.TenantPolicy{
			Tenant: "acme", Weight: cell.WeightDefault, Epoch: erasedAt + 2,
		}
		if err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{successor}); err != nil {
			t.Fatal(err)
		}
		second := run()
		if second == first {
			t.Error("the idempotency key outlived the tenant")
		}
		// A deposed control plane leader repeats its calls.
		_, closed := w.Erasure().CloseTenant(t.Context(),
			&fairleadv1.CloseTenantRequest{Tenant: "acme", Epoch: erasedAt})
		_, wiped := w.Erasure().WipeTenant(t.Context(),
			&fairleadv1.WipeTenantRequest{Tenant: "acme", Epoch: erasedAt})
		if closed == nil || wiped == nil {
			t.Errorf("late calls returned %v and %v, want two errors", closed, wiped)
		}
		w.wantState(w.acme, second, engine.Succeeded)
	})
}

// The successor is in a cell that never had the deleted tenant, and then under a new leader.
func TestDeletedTenantsKeysDoNotReachItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := startEmptyCell(t, nil)
		successor := tenancy.TenantPolicy{
			Tenant: "acme", Weight: cell.WeightDefault, Epoch: erasedAt + 2,
			PredecessorEpoch: erasedAt,
		}
		if err := first.Configure(t.Context(), nil, []tenancy.TenantPolicy{successor}); err != nil {
			t.Fatal(err)
		}
		current, old, oldWorker := application("acme"), application("acme"), tenantWorker("acme")
		current.Epoch, old.Epoch, oldWorker.Epoch = erasedAt+1, 2, 2
		id := first.submit(as(t.Context(), current), markedJob(batch, 1))
		for _, w := range []*testCell{first, first.restored(bytes.NewReader(first.saved()))} {
			ctx := as(t.Context(), old)
			_, err := w.Jobs().Submit(ctx, &fairleadv1.SubmitRequest{Job: markedJob(batch, 2)})
			wantRejection(t, "a submission", err, connect.CodeNotFound,
				rejection.ReasonNotFound, "")
			_, err = w.Jobs().GetJob(ctx, &fairleadv1.GetJobRequest{JobId: id})
			wantRejection(t, "a read", err, connect.CodeNotFound, rejection.ReasonNotFound, "")
			_, err = w.Workers().Lease(as(t.Context(), oldWorker),
				&fairleadv1.LeaseRequest{Operations: []string{secretMarker}})
			wantRejection(t, "a lease", err, connect.CodeNotFound, rejection.ReasonNotFound, "")
		}
	})
}

func TestCloseTenantThatWasNeverHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startEmptyCell(t, nil)
		resp, err := w.Erasure().CloseTenant(t.Context(),
			&fairleadv1.CloseTenantRequest{Tenant: "acme", Epoch: erasedAt})
		if err != nil || resp.GetKnown() || bytes.Contains(w.saved(), []byte("acme")) {
			t.Errorf("the cell learned of the tenant: %v, %v", resp, err)
		}
	})
}

func TestFullListPagesAreLimitedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, payload := startCell(t, nil), `"`+strings.Repeat("x", 60_000)+`"`
		for range 40 {
			w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op", Payload: jsonPayload(payload)})
		}
		seen, pages := map[string]bool{}, 0
		for req := (&fairleadv1.ListJobsRequest{Whole: true}); pages == 0 ||
			req.GetPageToken() != ""; pages++ {
			resp, err := w.Jobs().ListJobs(w.acme, req)
			if err != nil || !resp.GetWhole() {
				t.Fatal(err)
			}
			for _, j := range resp.GetJobs() {
				if j.GetPayload().GetJson() == payload {
					seen[j.GetId()] = true
				}
			}
			req.PageToken = resp.GetNextPageToken()
		}
		if len(seen) != 40 || pages != 3 {
			t.Errorf("%d jobs with their payloads on %d pages, want 40 on 3", len(seen), pages)
		}
	})
}
