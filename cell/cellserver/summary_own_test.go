package cellserver_test

import (
	"testing"
	"testing/synctest"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// To an operator, one small tenant's failures are a note. To that tenant, they are all of its jobs.
func TestOthersSuccessesNeverTurnATenantsOwnSummaryGreen(t *testing.T) {
	for jobs, want := range map[int]pb.Severity{6: problem.Warning, 12: problem.Critical} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			w.finishJobs(w.acme, jobs, "wrong password")
			w.finishJobs(w.globex, 60, "")
			if p := w.wantProblem(problem.FailingJobs, "for acme"); !p.GetIsolated() {
				t.Fatalf("the operator sees %v, want an isolated problem", p)
			}

			own := w.ownHealth(w.acme).GetProblems()
			if len(own) != 1 || own[0].GetIsolated() || own[0].GetSeverity() != want {
				t.Errorf("after %d failures acme sees %v, want one problem of %v", jobs, own, want)
			}
			if others := w.ownHealth(w.globex).GetProblems(); len(others) != 0 {
				t.Errorf("globex sees %v", others)
			}
		})
	}
}
