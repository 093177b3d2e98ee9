package cellserver_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// overflowing is the policy of a tenant whose jobs beyond one a second are sidelined.
func overflowing(tenant cell.TenantID) tenancy.TenantPolicy {
	return policyWith(tenant, map[tenancy.Term]int64{
		tenancy.TermSubmitRate: 1, tenancy.TermSubmitBurst: 1,
		tenancy.TermOverflow: tenancy.OverflowSideline,
	})
}

func TestSidelinedJobRunsLastAndIsNeverLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.storePolicy(overflowing("acme"))
		w.fillBacklog(w.acme, 1)
		excess := &pb.JobSpec{Operation: "op", IdempotencyKey: "k", Priority: 1000}
		id := w.submit(w.acme, excess)
		w.runJobs(1)
		w.Follow()
		if err := w.Lead(w.log); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		summary, _ := w.Summary()
		if c := summary.Classes[0]; c.Overdue != 0 || c.Ready != 0 || c.Sidelined != 1 {
			t.Errorf("%d overdue, %d ready, %d sidelined", c.Overdue, c.Ready, c.Sidelined)
		}
		if r, err := w.offer(w.acme, excess); r.GetJobId() != id || !r.GetSidelined() {
			t.Errorf("repeated within the rate: %v, %v", r, err)
		}
		w.fillBacklog(w.acme, 1)
		w.fillBacklog(w.globex, 2)
		order := w.runJobs(2)
		if x := w.explain(id); x.GetReason() != pb.WaitReason_WAIT_REASON_SIDELINED {
			t.Errorf("explained as %v", x)
		}
		if !w.job(w.acme, id).GetSidelined() || w.status().GetJobs().GetSidelined() != 1 {
			t.Error("the job or the status does not show the overflow queue")
		}
		w.checkInvariants()
		order = append(order, w.runJobs(2)...)
		if slices.Index(order, id) != 3 {
			t.Errorf("%s ran in %v", id, order)
		}
		summary, _ = w.Summary()
		if slices.Max(summary.Classes[0].Late[:]) != 0 {
			t.Errorf("late: %v", summary.Classes[0].Late)
		}
	})
}

func TestOverflowQueueIsLimited(t *testing.T) {
	for name, bound := range map[string]func(*tenancy.TenantPolicy){
		"own bound": func(p *tenancy.TenantPolicy) {
			p.Terms.Set(tenancy.TermSidelineJobsMax, 9)
		},
		"half of backlog": func(p *tenancy.TenantPolicy) { p.BacklogJobsMax = 20 },
	} {
		synctest.Test(t, func(t *testing.T) {
			w, p := startCell(t, nil), overflowing("acme")
			bound(&p)
			w.storePolicy(p)
			jobs := slices.Repeat([]*pb.JobSpec{{Operation: "op"}}, 30)
			_, err := w.Jobs().SubmitBatch(w.acme, &pb.SubmitBatchRequest{Jobs: jobs})
			if got := w.status().GetJobs().GetSidelined(); got != 9 {
				t.Errorf("%s: %d are sidelined, %v", name, got, err)
			}
			_, err = w.offer(w.acme, jobs[0])
			wantRejection(t, name, err, connect.CodeResourceExhausted, "SIDELINE_JOBS_MAX", "")
			time.Sleep(time.Second)
			w.fillBacklog(w.acme, 1)
		})
	}
}

func TestOverflowLeavesHalfOfTheCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { c.Leader.Limits.LiveJobsMax = 1000 })
		flood := &pb.SubmitBatchRequest{Jobs: slices.Repeat([]*pb.JobSpec{{Operation: "op"}}, 500)}
		w.storePolicy(overflowing("acme"))
		w.storePolicy(overflowing("globex"))
		_, first := w.Jobs().SubmitBatch(w.acme, flood)
		_, second := w.Jobs().SubmitBatch(w.globex, flood)
		if got := w.status().GetJobs().GetReady(); got != 500 {
			t.Errorf("%d jobs wait: %v, %v", got, first, second)
		}
	})
}

func TestUsageReportsAFullBacklogShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { c.Leader.Limits.LiveJobsMax = 500 })
		jobs := slices.Repeat([]*pb.JobSpec{{Operation: "op"}}, 500)
		_, err := w.Jobs().SubmitBatch(w.acme, &pb.SubmitBatchRequest{Jobs: jobs})
		u := w.usageOfAcme()
		if u.GetLimitedBy() != "backlog_jobs_max" || u.GetNextAcceptTime() != nil {
			t.Errorf("usage is %v after %v", u, err)
		}
	})
}
