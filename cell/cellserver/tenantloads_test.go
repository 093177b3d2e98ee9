package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestTenantsAreListedWithTheirLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		last := w.smallTenants(150)[149] // beyond the first step of a scan
		w.storePolicy(tenancy.TenantPolicy{
			Tenant: "acme", Plan: "free", Quotas: "jobs=10,per=month",
		})
		w.finishJobs(w.acme, 3, "")
		w.finishJobs(w.acme, 1, "no")
		w.finishJobs(last, 2, "no")
		for range 40 {
			w.submit(w.globex, &pb.JobSpec{Operation: "op", Class: batch})
		}
		<-time.After(time.Second)
		w.leaseOne(w.worker, "w", "op")
		<-time.After(3 * time.Second)
		list := func(q *pb.TenantQuery) *pb.TenantPage {
			resp, err := w.Situation().GetSituation(t.Context(),
				&pb.GetSituationRequest{Tenants: q})
			if err != nil {
				t.Fatal(err)
			}
			return resp.GetTenants()
		}
		for order, want := range map[string]string{
			"": "globex", "backlog": "globex", "running": "globex", "wait": "globex",
			"throughput": "acme", "quota": "acme", "failures": "small-149",
		} {
			page := list(&pb.TenantQuery{Order: order, PageSize: 1})
			if page.TotalSize != 152 || len(page.Rows) != 2 || page.Rows[0].Tenant != want {
				t.Errorf("by %q: %v", order, page)
			}
		}
		rows := list(&pb.TenantQuery{Plan: "free"}).Rows
		if len(rows) != 1 || rows[0].GetQuotaUsed() != 0.4 || rows[0].Failures != 1 {
			t.Errorf("the plan has %v", rows)
		}
		rows = list(&pb.TenantQuery{Ids: []string{"globex", "nobody"}}).Rows
		if len(rows) != 1 || rows[0].Backlog != 39 || rows[0].Running != 1 ||
			rows[0].Status != pb.TenantStatus_TENANT_STATUS_FLOODING {
			t.Errorf("globex is %v", rows)
		}
	})
}
