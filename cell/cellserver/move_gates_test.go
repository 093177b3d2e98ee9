package cellserver_test

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/crypt"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// pollOnce returns the leases that a new worker gets within a second.
func (w *testCell) pollOnce(who cell.Caller, session string, ops ...string) []*pb.JobLease {
	w.t.Helper()
	return w.lease(as(w.t.Context(), who), &pb.LeaseRequest{
		Session: session, Worker: session, Operations: ops, Slots: 8, MaxJobs: 8,
		Wait: durationpb.New(time.Second),
	})
}

func TestNeededOperationsAreThoseOfPlatformWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.submit(w.acme, &pb.JobSpec{Operation: "private"})
		w.submit(w.acme, &pb.JobSpec{Operation: "export"})
		typo := w.submit(w.acme, &pb.JobSpec{Operation: "exprot"})
		if _, err := w.Jobs().CancelJob(w.acme, &pb.CancelJobRequest{JobId: typo}); err != nil {
			t.Fatal(err)
		}
		w.newSchedule(w.acme, "yearly", &pb.ScheduleSpec{
			Cron: "0 0 1 6 *", Job: &pb.JobSpec{Operation: "report"},
		})
		w.pollOnce(tenantWorker("acme"), "own", "private")
		w.pollOnce(platformWorker(), "platform", "export", "report", "unused")

		resp, err := w.Lanes().GetLanes(t.Context(), &pb.GetLanesRequest{Tenant: "acme"})
		if got := resp.GetOperationsNeeded(); !slices.Equal(got, []string{"export", "report"}) {
			t.Errorf("needed operations are %v, %v", got, err)
		}
	})
}

func TestLaneCountsJobsThatNoSlotWouldStart(t *testing.T) {
	limited := &pb.ShareBudgetsRequest{
		Version: 1,
		Shares: []*pb.BudgetShare{{
			Id: "db", Limit: "1", Share: 1, Operations: map[string]int32{"op": 1},
		}},
	}
	paused, _ := tenancy.NewPauses("", []tenancy.Pause{{Since: 1}})
	for name, c := range map[string]struct {
		policy            tenancy.TenantPolicy
		job               *pb.JobSpec
		budgets           *pb.ShareBudgetsRequest
		blocked, unserved int64
	}{
		"no free slot": {},
		"a pause":      {policy: tenancy.TenantPolicy{Pauses: paused}, blocked: 20},
		"a cap":        {policy: tenancy.TenantPolicy{RunningMax: 1}, blocked: 19},
		"a budget":     {budgets: limited, blocked: 19},
		"no worker":    {job: &pb.JobSpec{Operation: "other"}, unserved: 20},
		"a key": {
			job: &pb.JobSpec{
				Operation: "op", ConcurrencyKeys: []*pb.ConcurrencyKey{{Key: "k", Max: 1}},
			},
			blocked: 19,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := openPair(t, nil)
			w := p.cells[0]
			c.policy.Tenant, c.policy.Weight, c.policy.Epoch = "acme", cell.WeightDefault, 2
			if err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{c.policy}); err != nil {
				t.Fatal(err)
			}
			_, err := w.Tenancy().ShareBudgets(t.Context(),
				cmp.Or(c.budgets, &pb.ShareBudgetsRequest{}))
			if err != nil {
				t.Fatal(err)
			}
			spec := cmp.Or(c.job, &pb.JobSpec{Operation: "op"})
			spec.Class = batch
			for range 20 {
				w.submit(w.acme, spec)
			}
			w.pollOnce(platformWorker(), "s", "op")
			p.track(batch)
			var v *pb.LaneView
			for range 7 {
				time.Sleep(time.Second)
				v = w.laneView(batch)
			}
			if v.GetJobsBlocked() != c.blocked || v.GetJobsUnserved() != c.unserved {
				t.Errorf("%s: %d blocked and %d unserved",
					name, v.GetJobsBlocked(), v.GetJobsUnserved())
			}
			least := v.GetHealth().GetWindows()[0].GetReadyLeast()
			if least != v.GetJobsReady()-c.blocked-c.unserved {
				t.Errorf("%s: the health gates see %d of %d ready jobs",
					name, least, v.GetJobsReady())
			}
		})
	}
}

// Each job that finishes at the source evicts an older one, and the copy carries the new job first.
func TestTenantAtEndedBytesLimitMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, func(c *cellserver.Config) {
			c.Leader.Limits.FinishedCellBytesMax = 32 << 10
		})
		n := 0
		work := func(jobs int) {
			w := p.owner(batch)
			for range jobs {
				n++
				w.submit(w.acme, job(batch, fmt.Sprint("k", n)))
				result := `"` + strings.Repeat("x", 2000) + `"`
				w.report(w.worker, &pb.ReportRequest{
					Session:  "s",
					Outcomes: []*pb.Outcome{succeeded(w.leaseOne(w.worker, "s", "op"), result)},
				})
			}
		}
		work(40)
		p.stage(batch)
		p.copy(batch, 4096)
		work(40)
		p.copy(batch, 4096)
		p.switchOver(batch)
		work(40)
		p.copy(batch, 4096) // the source follows
		p.wantEqual(batch)
	})
}

func TestUnreadableKeyStopsOnlyItsTenant(t *testing.T) {
	for name, ring := range map[string]*crypt.Ring{
		"another master key": ringOf(t, 2), "none": nil,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, func(c *cellserver.Config) { c.MasterKeys = ringOf(t, 1) })
				key := w.mustGiveKey(ringOf(t, 1), "")
				secret := &pb.JobSpec{Operation: "op", Payload: jsonPayload(`"` + secretText + `"`)}
				stuck := w.submit(w.acme, secret)

				w.Config().MasterKeys = ring
				w = w.restored(bytes.NewReader(w.saved()))
				other := w.submit(w.globex, &pb.JobSpec{Operation: "op"})
				got := w.pollOnce(platformWorker(), "s", "op")
				if len(got) != 1 || got[0].GetJobId() != other {
					t.Errorf("leases are %v, want only the other tenant's job", got)
				}
				if got := w.laneView(interactive).GetJobsLeased() +
					w.laneView(batch).GetJobsLeased(); got != 0 {
					t.Errorf("%d unreadable jobs were leased", got)
				}
				_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{Job: secret})
				wantRejection(t, "submit", err, connect.CodeFailedPrecondition, "DATA_KEY", "")
				_, err = w.Jobs().ExplainJob(w.acme, &pb.ExplainJobRequest{JobId: stuck})
				wantRejection(t, "explain", err, connect.CodeFailedPrecondition, "DATA_KEY", "")
				w.wantNoSecret()
				if _, err := w.giveKey(ringOf(t, 1), key); err != nil {
					t.Errorf("the unchanged policy is rejected: %v", err)
				}
				if ring == nil {
					return
				}

				// The control plane still has the old master key.
				w.mustGiveKey(ringOf(t, 2, 1), key)
				l := w.leaseOne(w.worker, "t", "op")
				if !strings.Contains(l.GetPayload().GetJson(), secretText) {
					t.Errorf("after the key was rewrapped: %v", l)
				}
			})
		})
	}
}
