package cellserver_test

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const floods, floodJobs = 64, 3

// floodWith submits jobs of cost 1 and of 10 bytes from many callers at once, each with a key, and
// returns how many were accepted. The clock of a synctest bubble stands still meanwhile.
func (w *testCell) floodWith(name string, class pb.Class) int64 {
	var accepted atomic.Int64
	var callers sync.WaitGroup
	for caller := range floods {
		callers.Go(func() {
			for i := range floodJobs {
				_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{Job: &pb.JobSpec{
					Operation: "op", Class: class, Cost: cell.Unit,
					Payload:        jsonPayload(`"12345678"`),
					IdempotencyKey: fmt.Sprintf("%s-%02d-%d", name, caller, i),
				}})
				switch code := connect.CodeOf(err); {
				case err == nil:
					accepted.Add(1)
				case code != connect.CodeResourceExhausted && code != connect.CodeInvalidArgument:
					w.t.Error(err)
				}
			}
		})
	}
	callers.Wait()
	return accepted.Load()
}

func (w *testCell) wantFlood(name string, class pb.Class, want int64) {
	w.t.Helper()
	if got := w.floodWith(name, class); got != want {
		w.t.Errorf("flood %s: %d jobs were accepted, want %d", name, got, want)
	}
}

func (w *testCell) usageOfAcme() *pb.GetUsageResponse {
	w.t.Helper()
	u, err := w.Usage().GetUsage(w.acme, &pb.GetUsageRequest{})
	if err != nil {
		w.t.Fatal(err)
	}
	return u
}

func (w *testCell) wantHits(limit, action string, count int64) {
	w.t.Helper()
	h := w.usageOfAcme().GetHits()
	if len(h) != 1 || h[0].GetLimit() != limit || h[0].GetAction() != action ||
		h[0].GetCount() != count {
		w.t.Errorf("the hits are %v, want %d of %s, %s", h, count, limit, action)
	}
}

func TestHeadersLeaveOutOtherOperations(t *testing.T) {
	exports := admit.Standing{Quota: &tenancy.Quota{Operation: "export"}}
	jobs := []*pb.JobSpec{{Operation: "mail"}, {Operation: "export"}}
	if cellserver.Concerns(exports, jobs[:1]) || !cellserver.Concerns(exports, jobs) ||
		!cellserver.Concerns(admit.Standing{}, jobs) {
		t.Error("want every rate, and a quota only with a job that it counts")
	}
}

func TestFloodsGetExactlyTheLimit(t *testing.T) {
	term := func(term tenancy.Term, n int64) (p tenancy.TenantPolicy) {
		p.Terms.Set(term, n)
		return p
	}
	const all, jobBytes = floods * floodJobs, 512 + 10 + int64(len("op"+"a-00-0"))
	for _, c := range []struct {
		limit  tenancy.Limit
		policy tenancy.TenantPolicy
		bound  int64
	}{
		{tenancy.LimitSubmitRate, term(tenancy.TermSubmitRate, 10), 20},
		{tenancy.LimitSubmitCostRate, term(tenancy.TermSubmitCostRate, 7*cell.Unit), 14},
		{tenancy.LimitQuota, tenancy.TenantPolicy{Quotas: "jobs=100,per=day,operation=op"}, 100},
		{tenancy.LimitQuota, tenancy.TenantPolicy{Quotas: "cost=41.5,per=month"}, 41},
		{tenancy.LimitQuota, tenancy.TenantPolicy{Quotas: "bytes=770,per=hour"}, 77},
		{tenancy.LimitBacklogJobs, tenancy.TenantPolicy{BacklogJobsMax: 33}, 33},
		{tenancy.LimitBacklogBytes, tenancy.TenantPolicy{BacklogBytesMax: 9 * jobBytes}, 9},
		{tenancy.LimitKeys, term(tenancy.TermKeysMax, 65), 65},
		{tenancy.LimitPayloadBytes, term(tenancy.TermPayloadBytesMax, 9), 0},
	} {
		c.policy.Tenant = "acme"
		t.Run(c.limit.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				w.storePolicy(c.policy)
				w.wantFlood("a", batch, c.bound)
				w.wantHits(c.limit.String(), "refuse", all-c.bound)
				before := w.hash()
				w.wantFlood("a", batch, c.bound) // repeated keys get their jobs
				if w.hash() != before {
					t.Error("refusals or repeated keys were logged")
				}
				w.submit(w.globex, &pb.JobSpec{Operation: "op"})
			})
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				c.policy.Terms.Set(tenancy.TermObserve, 1<<c.limit)
				w.storePolicy(c.policy)
				w.wantFlood("a", batch, all)
				w.wantHits(c.limit.String(), "observe", all-c.bound)
				o := w.status().GetObserved()
				if len(o) != 1 || o[0].GetTenant() != "acme" || o[0].GetCount() != all-c.bound ||
					!strings.EqualFold(o[0].GetReason(), c.limit.String()) {
					t.Errorf("unexpected status: %v", o)
				}
			})
		})
	}
}

func TestUsageCountsOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		p := tenancy.TenantPolicy{Tenant: "acme"}
		p.Terms.Set(tenancy.TermOperationsMax, 1)
		w.storePolicy(p)
		w.submit(w.acme, &pb.JobSpec{Operation: "op", Class: batch})
		for op, limit := range map[cell.Operation]string{
			"": "", "op": "", "other": "operations_max",
		} {
			u, err := w.Usage().GetUsage(w.acme, &pb.GetUsageRequest{Operation: string(op)})
			if err != nil || u.GetLimitedBy() != limit || len(u.GetLimits()) != 2 ||
				u.GetLimits()[0].GetLeft() != 1 || u.GetLimits()[1].GetUsed() != 1 {
				t.Errorf("for the operation %q: %v, %v", op, u, err)
			}
		}
	})
}

func TestRejectedJobsSpendNoQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		p := tenancy.TenantPolicy{Tenant: "acme", Quotas: "jobs=25,per=hour,zone=Asia/Kolkata"}
		p.Terms.Set(tenancy.TermSubmitRate, 10)
		w.storePolicy(p)
		w.wantFlood("burst", batch, 20)
		<-time.After(time.Minute)
		w.wantFlood("rest", interactive, 5)
		wait := time.Until(w.usageOfAcme().GetNextAcceptTime().AsTime())
		if wait != 29*time.Minute { // a bubble begins at midnight UTC
			t.Fatalf("the next job is accepted in %v", wait)
		}
		<-time.After(wait - 1)
		w.wantFlood("early", batch, 0)
		<-time.After(1)
		w.wantFlood("anew", batch, 20)
	})
}

func TestQuotaCountsRealCost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.storePolicy(tenancy.TenantPolicy{Tenant: "acme", Quotas: "cost=10,per=day"})
		w.submit(w.acme, &pb.JobSpec{Operation: "op", Cost: 1})
		lease := w.leaseOne(w.worker, "s", "op")
		<-time.After(3 * time.Second)
		done := []*pb.Outcome{succeeded(lease, "1")}
		w.report(w.worker, &pb.ReportRequest{Session: "s", Outcomes: done})
		w.wantFlood("declares 1 and costs 3", batch, 2)
	})
}

func TestQuotaSidelines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.storePolicy(tenancy.TenantPolicy{
			Tenant: "acme", Quotas: "jobs=50,per=day,overflow=sideline",
		})
		w.wantFlood("a", batch, floods*floodJobs)
		w.wantHits("quota", "sideline", floods*floodJobs-50)
		job := w.job(w.acme, w.submit(w.acme, &pb.JobSpec{Operation: "op"}))
		if !job.GetSidelined() {
			t.Errorf("beyond the quota: %v", job)
		}
	})
}

// restarted returns a new cell that is restored from a snapshot of this one.
func (w *testCell) restarted() *testCell {
	w.t.Helper()
	snapshot, err := w.Snapshot()
	if err != nil {
		w.t.Fatal(err)
	}
	defer snapshot.Release()
	var saved bytes.Buffer
	if _, err := snapshot.WriteTo(&saved); err != nil {
		w.t.Fatal(err)
	}
	return w.restored(bytes.NewReader(saved.Bytes()))
}

func TestUsageSurvivesSnapshotsAndMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		policy := tenancy.TenantPolicy{Tenant: "acme", Quotas: "jobs=292,per=month"}
		p.cells[0].storePolicy(policy)
		p.cells[0].wantFlood("before", batch, 192)
		p.cells[0] = p.cells[0].restarted()
		p.stage(batch)
		p.stage(interactive)
		p.cells[1].storePolicy(policy)
		p.fence(batch)
		p.copy(batch, 0)
		p.cells[1] = p.cells[1].restarted() // its imported usage is not yet in effect
		p.commit(batch)
		source, target := p.cells[0], p.cells[1]
		target.wantFlood("half", batch, 50)
		source.submit(source.acme, job(interactive, "at the source"))
		p.switchOver(interactive)
		target.wantFlood("rest", batch, 49)
		p.check()
	})
}
