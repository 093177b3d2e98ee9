package cellserver_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/shed"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func (w *testCell) status() *fairleadv1.GetStatusResponse {
	w.t.Helper()
	st, err := w.Status().GetStatus(w.t.Context(), &fairleadv1.GetStatusRequest{})
	if err != nil {
		w.t.Fatal(err)
	}
	return st
}

// While a worker fails every job, the status shows the error. It disappears some time after the
// failures end.
func TestStatusShowsRecentFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) {
			c.Memory = func() replica.Memory {
				return replica.Memory{Used: 1 << 20, Budget: 1 << 30, Source: "the cgroup"}
			}
		})
		time.Sleep(time.Minute)
		for i := range 12 {
			w.submit(w.acme, &fairleadv1.JobSpec{
				Operation: "export", Retry: &fairleadv1.RetryPolicy{AttemptsMax: int32(1 + i%2)},
			})
		}
		leases := w.lease(w.worker, &fairleadv1.LeaseRequest{
			Session: "s", Operations: []string{"export"}, Slots: 12,
		})
		req := &fairleadv1.ReportRequest{Session: "s"}
		for i, l := range leases {
			o := &fairleadv1.Outcome{JobId: l.GetJobId(), Token: l.GetToken()}
			o.Result = &fairleadv1.Outcome_Failure{
				Failure: &fairleadv1.Failure{
					Error: fmt.Sprintf("order %d has no address", 100_000+i),
				},
			}
			if i == 0 {
				o.Result = &fairleadv1.Outcome_Success{Success: &fairleadv1.Success{}}
			}
			req.Outcomes = append(req.Outcomes, o)
		}
		if _, err := w.Workers().Report(w.worker, req); err != nil {
			t.Fatal(err)
		}
		st := w.status()
		a := st.GetActivity()
		failed := int64(len(leases) - 1)
		if a.GetWindow().AsDuration() != time.Minute || a.GetSubmitted() != 12 ||
			a.GetStarted() != int64(len(leases)) || a.GetSucceeded() != 1 ||
			a.GetAttemptsFailed() != failed || a.GetRetried() == 0 || a.GetRetried() == failed {
			t.Errorf("%d leases, and the activity is %v", len(leases), a)
		}
		f := st.GetFailures()
		if len(f) != 1 || f[0].GetCount() != failed || f[0].GetOperation() != "export" ||
			f[0].GetTenant() != "acme" ||
			!strings.Contains(f[0].GetError(), "has no address") {
			t.Errorf("the failures are %v", f)
		}
		m := st.GetMemory()
		if m.GetUsedBytes() != 1<<20 || m.GetBudgetBytes() != 1<<30 ||
			m.GetBudgetSource() != "the cgroup" {
			t.Errorf("the memory is %v", m)
		}
		time.Sleep(time.Hour)
		if st := w.status(); st.GetActivity().GetSubmitted() != 0 || len(st.GetFailures()) != 0 {
			t.Errorf("an hour later: %v, %v", st.GetActivity(), st.GetFailures())
		}
	})
}

// The counts include invalid jobs, exceeded limits, items of batched calls and the gateways' own
// rejections.
func TestEveryRejectionCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		w := startCell(t, func(c *cellserver.Config) {
			c.Disk = func() (replica.Disk, error) {
				if full.Load() {
					return replica.Disk{Free: 1}, nil
				}
				return replica.Disk{Free: 1 << 40}, nil
			}
			c.Refused = func(context.Context) []*fairleadv1.RefusalCount {
				return []*fairleadv1.RefusalCount{{
					Reason: "REQUEST_RATE", By: "gateway", Count: 99,
				}}
			}
		})
		bad := &fairleadv1.JobSpec{Operation: "no such name!"}
		good := &fairleadv1.JobSpec{Operation: "op"}
		_, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{Job: bad})
		_, errBatch := w.Jobs().SubmitBatch(w.globex, &fairleadv1.SubmitBatchRequest{
			Jobs: []*fairleadv1.JobSpec{bad, good, bad},
		})
		full.Store(true)
		time.Sleep(2 * shed.Interval)
		_, errFull := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{Job: good})
		if err == nil || errBatch != nil || errFull == nil {
			t.Fatal(err, errBatch, errFull)
		}
		got := map[string]*fairleadv1.RefusalCount{}
		for _, r := range w.status().GetRefusals() {
			got[r.GetReason()] = r
		}
		r := got["BAD_FIELD"]
		if r.GetCount() != 3 || r.GetTenant() != "" || r.GetBy() != "cell" ||
			!strings.Contains(r.GetMessage(), "operation") {
			t.Errorf("bad fields: %v", r)
		}
		if r := got["DISK_FREE_BYTES_MIN"]; r.GetCount() != 1 || r.GetTenant() != "acme" {
			t.Errorf("a full disk: %v", r)
		}
		if r := got["REQUEST_RATE"]; r.GetCount() != 99 || r.GetBy() != "gateway" {
			t.Errorf("the gateway's rejections: %v", r)
		}
	})
}

// An operator sees which tenants hold the slots, and a tenant only how many the others hold. A
// tenant's share counts its held slots, even for long jobs that are charged when they finish.
func TestSlotHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) {
			c.Leader.Sched.Bulkheads[0].LendAfter, c.Leader.Sched.Bulkheads[1].LendAfter = 0, 0
		})
		for range 6 {
			w.submit(w.acme, &fairleadv1.JobSpec{
				Operation: "export", Class: fairleadv1.Class_CLASS_BATCH,
			})
		}
		n := len(w.lease(w.worker, &fairleadv1.LeaseRequest{
			Session: "s", Operations: []string{"export"}, Slots: 4,
			LeaseDuration: durationpb.New(time.Hour),
		}))
		if n != 4 {
			t.Fatalf("%d leases", n)
		}
		waiting := w.submit(w.globex, &fairleadv1.JobSpec{
			Operation: "export", Class: fairleadv1.Class_CLASS_BATCH,
		})
		explain := func(ctx context.Context) *fairleadv1.ExplainJobResponse {
			x, err := w.Jobs().ExplainJob(ctx, &fairleadv1.ExplainJobRequest{JobId: waiting})
			if err != nil {
				t.Fatal(err)
			}
			return x
		}
		x := explain(w.globex)
		h := x.GetSlotHolders()
		if x.GetSlots() != 4 || len(h) != 1 || h[0].GetTenant() != "" ||
			h[0].GetOperation() != "" || h[0].GetSlots() != 4 {
			t.Errorf("the tenant sees %v", x)
		}
		if !strings.HasPrefix(x.GetMessage(), "all 4 slots for export are taken") {
			t.Errorf("wrong explanation: %s", x.GetMessage())
		}
		operator := as(t.Context(), cell.Caller{
			Key: "key_op", Tenant: "globex",
			Permissions: []cell.Permission{cell.PermissionRead, cell.PermissionOperate},
		})
		if h := explain(operator).GetSlotHolders(); len(h) != 1 || h[0].GetTenant() != "acme" ||
			h[0].GetOperation() != "export" || h[0].GetSlots() != 4 {
			t.Errorf("an operator sees %v", h)
		}
		look := func() *fairleadv1.LaneStanding {
			x, err := w.ExplainTenant(t.Context(), "acme")
			if err != nil || x.GetSlots() != 4 {
				t.Fatal(x, err)
			}
			return x.GetLanes()[1]
		}
		before := look()
		time.Sleep(10 * time.Second)
		after := look()
		got := after.GetSlotTime().AsDuration() - before.GetSlotTime().AsDuration()
		if got != 40*time.Second || after.GetSlotsHeld() != 4 {
			t.Errorf("4 slots were held for %v in 10 s", got)
		}
	})
}

// TestExitedWorker is not counted as one that runs jobs, and is named as the last that did.
func TestExitedWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		ctx, end := context.WithCancel(w.worker)
		poll := inBackground(func() error {
			_, err := w.Workers().Lease(ctx, &fairleadv1.LeaseRequest{
				Session: "s", Worker: "box-1", Operations: []string{"op"}, Slots: 4,
			})
			return err
		})
		time.Sleep(3 * time.Second)
		if st := w.status(); len(st.GetWorkers()) != 1 || st.GetWorkers()[0].GetGone() {
			t.Errorf("while it waits for jobs: %v", st.GetWorkers())
		}
		end()
		if err := <-poll; err == nil || errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		synctest.Wait()
		id := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		if st := w.status(); len(st.GetWorkers()) != 1 || !st.GetWorkers()[0].GetGone() {
			t.Errorf("after its end: %v", st.GetWorkers())
		}
		x, err := w.Jobs().ExplainJob(w.acme, &fairleadv1.ExplainJobRequest{JobId: id})
		if err != nil || x.GetReason() != fairleadv1.WaitReason_WAIT_REASON_NO_WORKER ||
			x.GetWorkers() != 0 ||
			!strings.Contains(x.GetMessage(), `worker "box-1" did, and was last seen`) {
			t.Errorf("wrong explanation: %v, %v", x, err)
		}
	})
}

// A caller that stops waiting at its own deadline was not rejected. "fairlead job wait" does that
// for every slow job, in order to explain the delay.
func TestAbandonedWaitIsNoRejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		_, err := w.Batches().CreateBatch(w.acme, &fairleadv1.CreateBatchRequest{BatchId: "b"})
		if err != nil {
			t.Fatal(err)
		}
		soon := func() context.Context {
			ctx, cancel := context.WithTimeout(w.acme, time.Second)
			t.Cleanup(cancel)
			return ctx
		}

		_, errJob := w.Jobs().WaitJob(soon(), &fairleadv1.WaitJobRequest{JobId: id})
		_, errJobs := w.Jobs().WaitJobs(soon(), &fairleadv1.WaitJobsRequest{JobIds: []string{id}})
		_, errBatch := w.Batches().WaitBatch(soon(), &fairleadv1.WaitBatchRequest{BatchId: "b"})

		for i, err := range []error{errJob, errJobs, errBatch} {
			if connect.CodeOf(err) != connect.CodeDeadlineExceeded {
				t.Errorf("wait %d ended with %v, want its deadline", i, err)
			}
		}
		if got := w.status().GetRefusals(); len(got) > 0 {
			t.Errorf("the status lists rejections: %v", got)
		}
	})
}
