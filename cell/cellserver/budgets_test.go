package cellserver_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// shareReserved gives the cell two budgets, of which globex has reserved 3 of the 10 units of db.
func (w *testCell) shareReserved() *pb.BudgetUse {
	w.t.Helper()
	resp, err := w.Tenancy().ShareBudgets(w.t.Context(), &pb.ShareBudgetsRequest{
		Version: 1, Shares: []*pb.BudgetShare{
			{Id: "db", Limit: "10", Share: 10, Reservations: map[string]int32{"globex": 3}},
			{Id: "sms", Limit: "10/s", Share: 10},
		},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetUses()[0]
}

func naming(budget string, units int32) *pb.JobSpec {
	return &pb.JobSpec{Operation: "op", Budgets: map[string]int32{budget: units}}
}

func TestJobsNameOnlyTheirTenantsBudgets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.shareReserved()
		policy := tenancy.TenantPolicy{
			Tenant: "acme", Weight: cell.WeightDefault, Epoch: 2, Budgets: "db",
		}
		if err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{policy}); err != nil {
			t.Fatal(err)
		}
		w = w.restored(bytes.NewReader(w.saved()))
		w.submit(w.acme, naming("db", 7))
		w.submit(w.globex, naming("db", 10))
		w.submit(w.globex, naming("sms", 1))
		for what, spec := range map[string]*pb.JobSpec{
			"an unlisted budget":              naming("sms", 1),
			"another tenant's reserved units": naming("db", 8),
		} {
			_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{Job: spec})
			wantRejection(t, what, err, connect.CodeInvalidArgument,
				rejection.ReasonBadField, "budgets")
			err = w.trySchedule(w.acme, "nightly", &pb.ScheduleSpec{Cron: "0 0 * * *", Job: spec})
			wantRejection(t, what, err, connect.CodeInvalidArgument, rejection.ReasonBadField,
				"spec.job.budgets")
		}
	})
}

func TestBudgetHoldersAreNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.shareReserved()
		hog := w.submit(w.acme, naming("db", 7))
		w.pollOnce(platformWorker(), "s", "op")
		waiting := w.submit(w.globex, naming("db", 4))
		w.pollOnce(platformWorker(), "t", "op")
		text := func(holders []*pb.BudgetHolder) string {
			var parts []string
			for _, h := range holders {
				parts = append(parts, fmt.Sprintf("%q %d %d %d %v",
					h.GetTenant(), h.GetUnits(), h.GetJobs(), h.GetUnitsKept(),
					h.GetOldestJobId() == hog))
			}
			return strings.Join(parts, ", ")
		}
		const all = `"acme" 7 1 0 true, "globex" 0 0 3 false`
		use := w.shareReserved()
		if text(use.GetHolders()) != all || use.GetUsed() != 10 || use.GetKept() != 3 {
			t.Errorf("the cell reports %v", use)
		}
		operator := application("globex")
		operator.Named, operator.Permissions = true,
			append(operator.Permissions, cell.PermissionOperate)
		for want, caller := range map[string]cell.Caller{
			all: operator, `"globex" 0 0 3 false, "" 7 1 0 false`: application("globex"),
		} {
			x, err := w.Jobs().ExplainJob(as(t.Context(), caller),
				&pb.ExplainJobRequest{JobId: waiting})
			if got := text(x.GetBudgetHolders()); got != want {
				t.Errorf("holders are %s (%v), want %s", got, err, want)
			}
		}
	})
}
