package cellserver_test

import (
	"context"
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
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func (w *testCell) offer(who context.Context, job *pb.JobSpec) (*pb.SubmitResponse, error) {
	return w.Jobs().Submit(who, &pb.SubmitRequest{Job: job})
}

func (w *testCell) fillBacklog(who context.Context, jobs int) {
	w.t.Helper()
	for range jobs {
		w.submit(who, &pb.JobSpec{Operation: "op"})
	}
}

// runJobs runs jobs in one slot, each for a second, and returns their ids.
func (w *testCell) runJobs(jobs int) (ids []string) {
	w.t.Helper()
	for range jobs {
		l := w.leaseOne(w.worker, "s", "op")
		time.Sleep(time.Second)
		w.report(w.worker, &pb.ReportRequest{
			Session: "s", Outcomes: []*pb.Outcome{succeeded(l, "1")},
		})
		ids = append(ids, l.GetJobId())
	}
	return ids
}

func policyWith(tenant cell.TenantID, terms map[tenancy.Term]int64) tenancy.TenantPolicy {
	p := tenancy.TenantPolicy{Tenant: tenant}
	for term, n := range terms {
		p.Terms.Set(term, n)
	}
	return p
}

func TestOverloadShedsTheFloodAlone(t *testing.T) {
	for _, signal := range []string{"memory", "disk"} {
		synctest.Test(t, func(t *testing.T) {
			var percent atomic.Int64
			w := startCell(t, func(c *cellserver.Config) {
				if signal == "memory" {
					c.Memory = func() replica.Memory {
						return replica.Memory{Live: percent.Load() << 30, Budget: 100 << 30}
					}
				} else {
					c.Disk = func() (replica.Disk, error) {
						return replica.Disk{Free: (102 - percent.Load()) * 100 << 20}, nil
					}
				}
			})
			keyed := &pb.JobSpec{Operation: "op", IdempotencyKey: "k"}
			w.submit(w.acme, keyed)
			percent.Store(100)
			time.Sleep(9 * time.Second)
			w.fillBacklog(w.acme, 200)
			time.Sleep(time.Minute)

			index := w.status().GetLog().GetIndex()
			_, err := w.offer(w.acme, &pb.JobSpec{Operation: "op"})
			r := wantRejection(t, signal, err, connect.CodeUnavailable, "CELL_OVERLOADED", "")
			if r.GetScope() != "cell" || r.GetRetryAfter() == nil ||
				!strings.Contains(r.GetLimit(), signal) {
				t.Errorf("shed with %v", r)
			}
			st := w.status()
			o := st.GetOverload()
			if o.GetCause() != signal || o.GetShedJobs()["interactive"] != 1 {
				t.Errorf("unexpected status: %v", o)
			}
			if st.GetLog().GetIndex() != index {
				t.Error("the refusal was logged")
			}
			w.submit(w.acme, keyed)
			w.submit(w.acme, &pb.JobSpec{Operation: "op", Rank: pb.Rank_RANK_CRITICAL})
			w.fillBacklog(w.globex, 50)

			percent.Store(0)
			time.Sleep(32 * time.Second)
			w.submit(w.acme, &pb.JobSpec{Operation: "op", Rank: pb.Rank_RANK_TEST})
		})
	}
}

func TestOnlySharedWaitsAreOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { c.Leader.Shed.QueueAge = 5 * time.Second })
		want := func(overloaded bool, when string) {
			t.Helper()
			if st, _ := w.Overload(); (st.Level > 0) != overloaded {
				t.Fatalf("%s: %+v", when, st)
			}
		}
		w.fillBacklog(w.acme, 200)
		w.runJobs(30)
		want(false, "one tenant's backlog")
		for range 15 {
			w.fillBacklog(w.globex, 1)
			w.runJobs(3)
			want(false, "a quiet tenant during the flood")
		}
		w.fillBacklog(w.globex, 100)
		time.Sleep(time.Minute)
		want(false, "without workers")
		w.runJobs(40)
		want(true, "both wait for each other")
	})
}

func TestLastCapacityIsForCriticalJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { c.Leader.Limits.LiveJobsMax = 100 })
		for i := range 9 {
			tenant := cell.TenantID(fmt.Sprint("t", i))
			w.storePolicy(tenancy.TenantPolicy{Tenant: tenant})
			w.fillBacklog(as(t.Context(), application(tenant)), 11)
		}
		_, err := w.offer(w.acme, &pb.JobSpec{Operation: "op"})
		wantRejection(t, "the last place", err, connect.CodeUnavailable, "CELL_OVERLOADED", "")
		w.submit(w.acme, &pb.JobSpec{Operation: "op", Rank: pb.Rank_RANK_CRITICAL})
		_, err = w.offer(w.acme, &pb.JobSpec{Operation: "op", Rank: 9})
		wantRejection(t, "no rank", err, connect.CodeInvalidArgument, "BAD_FIELD", "job.rank")
	})
}

func TestDeadlineAtAdmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		within := func(seconds int64) *pb.JobSpec {
			return &pb.JobSpec{
				Operation: "op", DeadlineAfter: &durationpb.Duration{Seconds: seconds},
			}
		}
		want := func(who context.Context, warned bool, what string, job *pb.JobSpec) {
			t.Helper()
			if r, err := w.offer(who, job); err != nil || (r.GetDeadlineWarning() != "") != warned {
				t.Errorf("%s: %v, %v", what, r, err)
			}
		}
		w.fillBacklog(w.acme, 110)
		want(w.acme, false, "before any job has started", within(1))
		w.runJobs(10)
		keyed := within(80)
		keyed.IdempotencyKey = "k"
		want(w.acme, true, "behind 100 s of work", keyed)

		terms := map[tenancy.Term]int64{tenancy.TermDeadlinePolicy: tenancy.DeadlineRefuse}
		w.storePolicy(policyWith("acme", terms))
		_, err := w.offer(w.acme, within(80))
		wantRejection(t, "by policy", err, connect.CodeFailedPrecondition,
			"DEADLINE_UNREACHABLE", "deadline")
		want(w.acme, false, "a repeated key", keyed)
		want(w.acme, false, "with time enough", within(130))
		want(w.globex, false, "another tenant", within(5))
		urgent := within(5)
		urgent.Priority = 60
		want(w.acme, false, "with a head start", urgent)

		terms[tenancy.TermObserve] = 1 << tenancy.LimitDeadline
		w.storePolicy(policyWith("acme", terms))
		want(w.acme, true, "observed", within(80))
		w.storePolicy(policyWith("acme", map[tenancy.Term]int64{
			tenancy.TermDeadlinePolicy: tenancy.DeadlineAccept,
		}))
		want(w.acme, false, "unchecked", within(80))
	})
}
