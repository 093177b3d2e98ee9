package cellserver_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// paused returns the policy of acme with pauses.
func paused(t *testing.T, pauses ...tenancy.Pause) tenancy.TenantPolicy {
	t.Helper()
	ps, err := tenancy.NewPauses("pauses", pauses)
	if err != nil {
		t.Fatal(err)
	}
	return tenancy.TenantPolicy{Tenant: "acme", Pauses: ps}
}

// Once a pause is confirmed, no paused job is granted, even after a failover, and its explanation
// names the pause. Running jobs finish normally.
func TestPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		running := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "export"})
		l := w.leaseOne(w.worker, "s", "export", "op")
		waiting := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "export"})
		other := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		since := cell.InstantOf(time.Now())
		w.storePolicy(paused(t, tenancy.Pause{Operation: "export", Since: since}))
		time.Sleep(3 * time.Second)
		w.Follow()
		if err := w.Lead(w.log); err != nil {
			t.Fatal(err)
		}
		st, err := w.Status().GetStatus(t.Context(), &fairleadv1.GetStatusRequest{})
		if err != nil || len(st.GetLanes()) != 1 || len(st.GetLanes()[0].GetPauses()) != 1 ||
			st.GetLanes()[0].GetPauses()[0].GetOperation() != "export" {
			t.Errorf("the status lists %v, %v", st.GetLanes(), err)
		}
		x := w.explain(waiting)
		if x.GetReason() != fairleadv1.WaitReason_WAIT_REASON_PAUSED || x.GetPosition() != 0 ||
			!strings.Contains(x.GetMessage(), "3s ago") ||
			!strings.Contains(x.GetMessage(), "fairlead tenant resume acme --operation export") {
			t.Errorf("explained as %v", x)
		}
		got := w.lease(w.worker, &fairleadv1.LeaseRequest{
			Session: "t", Operations: []string{"export", "op"}, Slots: 5,
		})
		if len(got) != 1 || got[0].GetJobId() != other {
			t.Errorf("granted %v, want %s alone", got, other)
		}
		r := w.report(w.worker, &fairleadv1.ReportRequest{
			Session: "s", Outcomes: []*fairleadv1.Outcome{succeeded(l, "1")},
		}).GetResults()[0]
		if r.GetRejection() != nil {
			t.Errorf("the outcome of %s, which ran: %v", running, r)
		}
		w.storePolicy(tenancy.TenantPolicy{Tenant: "acme"})
		if got := w.leaseOne(w.worker, "u", "export"); got.GetJobId() != waiting {
			t.Errorf("granted %v", got)
		}
	})
}

// New jobs get an error that clients do not retry. A duplicate of an existing job still succeeds.
func TestPausedRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		spec := func(op, key string) *fairleadv1.JobSpec {
			return &fairleadv1.JobSpec{
				Operation: op, IdempotencyKey: key, Class: fairleadv1.Class_CLASS_BATCH,
			}
		}
		id := w.submit(w.acme, spec("export", "k"))
		w.storePolicy(paused(t, tenancy.Pause{
			Class: cell.ClassBatch, Operation: "export", Refuse: true,
			Since: cell.InstantOf(time.Now()),
		}, tenancy.Pause{Class: cell.ClassInteractive}))
		_, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{Job: spec("export", "other")})
		r := wantRejection(t, "a new job", err, connect.CodeFailedPrecondition, "PAUSED", "")
		if r.GetScope() != "tenant" || r.GetRetryAfter().AsDuration() != time.Minute ||
			!strings.Contains(r.GetMessage(), "an operator paused export in batch of tenant acme") {
			t.Errorf("refused with %v", r)
		}
		again, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{Job: spec("export", "k")})
		if err != nil || again.GetJobId() != id || !again.GetDuplicate() {
			t.Errorf("repeated: %v, %v", again, err)
		}
		w.submit(w.acme, spec("op", "")) // neither is paused
		w.submit(w.acme, &fairleadv1.JobSpec{Operation: "export"})
		w.submit(w.globex, spec("export", ""))
	})
}

// A worker learns which of its jobs are paused, and releases the unstarted ones. That costs no
// attempt.
func TestPausedJobsAreRecalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		for _, op := range []string{"export", "export", "op"} {
			w.submit(w.acme, &fairleadv1.JobSpec{Operation: op})
		}
		leases := w.lease(w.worker, &fairleadv1.LeaseRequest{
			Session: "s", Operations: []string{"export", "op"}, Slots: 1, Prefetch: 2,
		})
		extend := &fairleadv1.ReportRequest{Session: "s"}
		for _, l := range leases {
			extend.Extensions = append(extend.Extensions, &fairleadv1.Extension{
				JobId: l.GetJobId(), Token: l.GetToken(),
			})
		}
		if r := w.report(w.worker, extend); len(leases) != 3 || len(r.GetRecalls()) != 0 {
			t.Fatalf("%d leases, and %v", len(leases), r)
		}
		w.storePolicy(paused(t, tenancy.Pause{Operation: "export"}))
		r := w.report(w.worker, extend)
		if len(r.GetRecalls()) != 2 || len(r.GetCancels()) != 0 ||
			r.GetRecalls()[1].GetToken() != leases[1].GetToken() {
			t.Fatalf("answered %v", r)
		}
		back := &fairleadv1.ReportRequest{
			Session:  "s",
			Outcomes: []*fairleadv1.Outcome{released(leases[1], &fairleadv1.Release{})}, MaxJobs: 3,
		}
		if r := w.report(w.worker, back); len(r.GetLeases()) != 0 {
			t.Errorf("granted %v", r.GetLeases())
		}
		j := w.wantState(w.acme, leases[1].GetJobId(), engine.Ready)
		if j.GetFailedAttempts()+j.GetLostAttempts() != 0 {
			t.Errorf("the job used up an attempt: %v", j)
		}
	})
}
