package cellserver_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// smallTenants creates tenants and returns their applications.
func (w *testCell) smallTenants(n int) (callers []context.Context) {
	for i := range n {
		id := cell.TenantID(fmt.Sprint("small-", i))
		w.storePolicy(tenancy.TenantPolicy{Tenant: id})
		callers = append(callers, as(w.t.Context(), application(id)))
	}
	return callers
}

func TestAnOperationIsJudgedOverTheCell(t *testing.T) {
	for _, pause := range []time.Duration{0, 15 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			for _, tenant := range w.smallTenants(20) {
				w.finishJobs(tenant, 1, "no")
				w.finishJobs(tenant, 1, "")
				<-time.After(pause)
			}
			<-time.After(time.Minute)
			w.wantProblem(problem.FailingJobs, "and 19 other tenants: 20 of 40 attempts failed")
			w.finishJobs(w.acme, 20, "")
			w.wantProblem(problem.FailingJobs, "")
		})
	}
}

func TestAProblemNamesTheTenantsWhoseFailuresItCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		for i, tenant := range w.smallTenants(16) {
			w.finishJobs(tenant, 2, "no")
			if i < 10 {
				w.finishJobs(tenant, 2, "")
			}
		}
		<-time.After(time.Minute)
		w.wantProblem(problem.FailingJobs, "and 15 other tenants: 32 of 52 attempts failed")
	})
}

func TestOtherTenantsSuccessesDoNotDiluteATenantsFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.finishJobs(w.smallTenants(1)[0], 12, "")
		w.finishJobs(w.acme, 6, "no")
		<-time.After(time.Minute)
		w.wantProblem(problem.FailingJobs, "for acme: 6 of 6 attempts failed")
	})
}

func TestSlowlyAlternatingFailuresAreReportedToTheirTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		for range 10 {
			w.finishJobs(w.acme, 1, "no")
			w.finishJobs(w.acme, 1, "")
			<-time.After(30 * time.Second)
		}
		if p := w.ownHealth(w.acme).GetProblems(); len(p) != 1 || p[0].Count != 10 {
			t.Error(p)
		}
	})
}

func TestStatusAndFailureGroupsAgree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const trace = "exit status 1: Traceback (most recent call last):\n" +
			"  File \"a.py\", line %d\n%s"
		w := startCell(t, nil)
		for i := range 5 {
			w.finishJobs(w.acme, 2, fmt.Sprintf(trace, i, "KeyError: 'email'"))
			w.finishJobs(w.acme, 1, fmt.Sprintf("order %d not found", i))
		}
		found, err := w.Bulks().GroupFailures(w.acme, &pb.GroupFailuresRequest{})
		groups, rows := found.GetGroups(), w.status().GetFailures()
		if err != nil || len(groups) != 2 || len(rows) != 2 {
			t.Fatalf("%d groups, %d rows in the status, error %v", len(groups), len(rows), err)
		}
		for i, g := range groups {
			if g.Pattern != rows[i].Pattern || g.Jobs != rows[i].Count {
				t.Errorf("the group is %v, and the row %v", g, rows[i])
			}
		}
		if want := "KeyError: 'email'"; groups[0].ExampleError != want || rows[0].Error != want {
			t.Errorf("the examples are %q and %q", groups[0].ExampleError, rows[0].Error)
		}
	})
}
