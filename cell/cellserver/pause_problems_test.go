package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/health"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// lastingProblems returns ways to give acme's operation op a problem that does not end by itself.
func lastingProblems() map[pb.ProblemKind]func(*testCell) {
	failAll := func(w *testCell, spec *pb.JobSpec, failure *pb.Failure) {
		for range 12 {
			w.submit(w.acme, spec)
		}
		poll := &pb.LeaseRequest{Session: "s", Operations: []string{"op"}, Slots: 32}
		for _, l := range w.lease(w.worker, poll) {
			w.finish("s", failed(l, failure))
		}
	}

	return map[pb.ProblemKind]func(*testCell){
		problem.FailingJobs: func(w *testCell) {
			failAll(w, &pb.JobSpec{Operation: "op"}, &pb.Failure{Error: "wrong password"})
		},
		problem.Throttled: func(w *testCell) {
			rejection := &pb.Failure{Error: "429", RetryAfter: durationpb.New(time.Hour)}
			failAll(w, &pb.JobSpec{Operation: "op"}, rejection)
		},
		problem.StalledSequences: func(w *testCell) {
			failAll(w, &pb.JobSpec{Operation: "op", Sequence: "a"}, &pb.Failure{Error: "bad row"})
			<-time.After(time.Hour)
		},
		problem.NoWorker: func(w *testCell) { w.submit(w.acme, &pb.JobSpec{Operation: "op"}) },
	}
}

func TestPausedJobsKeepNoProblemAlive(t *testing.T) {
	for kind, begin := range lastingProblems() {
		for name, c := range map[string]struct {
			pause tenancy.Pause
			ends  bool
		}{
			"the tenant":        {tenancy.Pause{}, true},
			"the operation":     {tenancy.Pause{Operation: "op"}, true},
			"the class":         {tenancy.Pause{Class: cell.ClassInteractive}, true},
			"another operation": {tenancy.Pause{Operation: "other"}, false},
			"the other class":   {tenancy.Pause{Class: cell.ClassBatch}, false},
		} {
			t.Run(problem.Label(kind)+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := startCell(t, nil)
					begin(w)
					c.pause.Since = w.Now()
					w.storePolicy(paused(t, c.pause))
					<-time.After(health.Window + time.Minute)

					left := w.StatusService.Report(t.Context()).Health.GetProblems()
					if !c.ends {
						w.wantProblem(kind, "acme")
					} else if len(left) > 0 {
						t.Errorf("these problems remain: %v", left)
					}
				})
			})
		}
	}
}

// A problem remembers only its latest job, which is the paused one here.
func TestAPauseHidesNoOtherJobsProblem(t *testing.T) {
	t.Run("another class", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			lastingProblems()[problem.FailingJobs](w)
			id := w.submit(w.acme, &pb.JobSpec{Operation: "op", Class: batch})
			w.finish("s", failed(w.leaseNow(id), &pb.Failure{Error: "wrong password"}))

			w.storePolicy(paused(t, tenancy.Pause{Class: cell.ClassBatch, Since: w.Now()}))
			<-time.After(health.Window + time.Minute)
			w.wantProblem(problem.FailingJobs, "acme")
		})
	})

	t.Run("another operation of a budget", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			_, err := w.Tenancy().ShareBudgets(t.Context(), &pb.ShareBudgetsRequest{
				Version: 1, Shares: []*pb.BudgetShare{{
					Id: "llm", Limit: dailyTokens, Share: 4000,
					Operations: map[string]int32{"op": 1, "other": 1},
				}},
			})
			if err != nil {
				t.Fatal(err)
			}
			lastingProblems()[problem.Throttled](w)
			w.storePolicy(paused(t, tenancy.Pause{Operation: "op", Since: w.Now()}))
			w.wantProblem(problem.Throttled, "")

			w.submit(w.acme, &pb.JobSpec{Operation: "other"})
			w.wantProblem(problem.Throttled, "Budget llm")
		})
	})
}

func TestAnUnrelatedPauseHidesNoDebt(t *testing.T) {
	for name, waiting := range map[string][]string{
		"no job":                         nil,
		"the operation that overspent":   {"op"},
		"another operation":              {"translate"},
		"another one beside paused jobs": {"translate", "unrelated"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				_, err := w.Tenancy().ShareBudgets(t.Context(), &pb.ShareBudgetsRequest{
					Version: 1, Shares: []*pb.BudgetShare{{Id: "llm", Limit: dailyTokens, Share: 4000}},
				})
				if err != nil {
					t.Fatal(err)
				}

				// The budget lists no operation, so each job names it.
				tokens := map[string]int32{"llm": 1000}
				id := w.submit(w.acme, &pb.JobSpec{Operation: "op", Budgets: tokens})
				overspent := success(w.leaseNow(id))
				overspent.Resources = map[string]float64{"tokens": 20_000}
				w.finish("s", overspent)
				for _, op := range waiting {
					w.submit(w.acme, &pb.JobSpec{Operation: op, Budgets: tokens})
				}
				w.wantProblem(problem.Throttled, "Budget llm has stopped jobs")

				w.storePolicy(paused(t, tenancy.Pause{Operation: "unrelated", Since: w.Now()}))
				<-time.After(time.Minute)
				w.wantProblem(problem.Throttled, "Budget llm has stopped jobs")
			})
		})
	}
}
