package cellserver_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// budgetScene is a cell with ample slots whose jobs all need its budgets.
type budgetScene struct {
	*testCell

	runTime time.Duration
	used    map[string]float64 // what each attempt reports
	running []sceneAttempt
}

type sceneAttempt struct {
	lease *pb.JobLease
	end   time.Time
}

func startBudgetScene(t *testing.T, shares ...*pb.BudgetShare) *budgetScene {
	t.Helper()
	w := startCell(t, nil)

	var policies []tenancy.TenantPolicy
	for _, id := range []cell.TenantID{"hooli", "initech", "umbrella"} {
		policies = append(policies,
			tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault, Epoch: 1})
	}
	if err := w.Configure(t.Context(), nil, policies); err != nil {
		t.Fatal(err)
	}

	for _, share := range shares {
		share.Operations = map[string]int32{"op": 1}
	}
	req := &pb.ShareBudgetsRequest{Version: 1, Shares: shares}
	if _, err := w.Tenancy().ShareBudgets(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	return &budgetScene{testCell: w}
}

func (w *budgetScene) submitJobs(tenant cell.TenantID, jobs int) (last string) {
	w.t.Helper()
	for range jobs {
		last = w.submit(as(w.t.Context(), application(tenant)), &pb.JobSpec{Operation: "op"})
	}
	return last
}

// work runs a worker for a time.
func (w *budgetScene) work(d time.Duration) {
	w.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); {
		poll := &pb.LeaseRequest{
			Session: "w", Operations: []string{"op"}, Slots: 200, MaxJobs: 50,
			Wait: durationpb.New(250 * time.Millisecond), LeaseDuration: durationpb.New(time.Minute),
		}
		for _, l := range w.lease(w.worker, poll) {
			w.running = append(w.running, sceneAttempt{l, time.Now().Add(w.runTime)})
		}

		for len(w.running) > 0 && !time.Now().Before(w.running[0].end) {
			outcomes := []*pb.Outcome{succeeded(w.running[0].lease, "1")}
			outcomes[0].Resources = w.used
			w.report(w.worker, &pb.ReportRequest{Session: "w", Outcomes: outcomes})
			w.running = w.running[1:]
		}
	}
}

func (w *budgetScene) operatorFor(tenant cell.TenantID) context.Context {
	return as(w.t.Context(), cell.Caller{
		Tenant: tenant, Named: true, Permissions: []cell.Permission{cell.PermissionOperate},
	})
}

// wantCause checks a tenant's cause, now and for its SLO report.
func (w *budgetScene) wantCause(tenant cell.TenantID, cause, neighbour string) {
	w.t.Helper()
	slo := w.tenantMeasures(w.operatorFor(tenant)).GetLanes()[0].GetObjective()
	for when, got := range map[string]*pb.Attainment{"now": slo.GetNow(), "period": slo.GetPeriod()} {
		if got.GetCause() != cause {
			w.t.Errorf("%s, %s: cause = %q, want %q", tenant, when, got.GetCause(), cause)
		}
		if got.GetNeighbour() != neighbour {
			w.t.Errorf("%s, %s: neighbour = %q, want %q", tenant, when, got.GetNeighbour(), neighbour)
		}
	}
}

func (w *budgetScene) situation() *pb.GetSituationResponse {
	w.t.Helper()
	resp, err := w.StatusService.Situation().GetSituation(w.t.Context(), &pb.GetSituationRequest{})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp
}

func (w *budgetScene) wantAffected(want ...string) {
	w.t.Helper()
	var got []string
	for _, x := range w.situation().GetIncidents() {
		for _, p := range x.GetParties() {
			if p.GetRole() == pb.PartyRole_PARTY_ROLE_HARMED {
				got = append(got, p.GetTenant())
			}
		}
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("affected tenants = %v, want %v", got, want)
	}
}

func TestADrainedBudgetIsNotTheQuietTenantsFault(t *testing.T) {
	one := []cell.TenantID{"acme"}
	four := []cell.TenantID{"acme", "hooli", "initech", "umbrella"}
	for name, c := range map[string]struct {
		limit   string
		share   int64
		runTime time.Duration
		floods  []cell.TenantID
		named   string
	}{
		"unpaced":                  {"20/30s unpaced", 20, 0, one, "acme"},
		"unpaced, four floods":     {"20/30s unpaced", 20, 0, four, ""},
		"paced":                    {"40/10m", 40, 0, one, "acme"},
		"paced, four floods":       {"40/10m", 40, 0, four, ""},
		"concurrency":              {"4", 4, 30 * time.Second, one, "acme"},
		"concurrency, four floods": {"4", 4, 30 * time.Second, four, ""},
		"another cell has most":    {"20/30s unpaced", 1, 0, nil, ""},
		"another cell has all":     {"4", 0, 0, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startBudgetScene(t, &pb.BudgetShare{Id: "llm", Limit: c.limit, Share: c.share})
				w.runTime = c.runTime
				for _, tenant := range c.floods {
					w.submitJobs(tenant, 150)
				}
				w.work(2 * time.Second)
				w.submitJobs("globex", 2)

				w.work(10 * time.Second)
				w.wantCause("globex", "budget_drained", c.named)
				w.wantAffected("globex")
				w.wantProblem(problem.ExhaustedBudget, "waiting for the budget llm")

				w.work(time.Minute)
				w.wantCause("globex", "budget_drained", c.named)
				for _, tenant := range c.floods {
					w.wantCause(tenant, "budget", "")
				}
			})
		})
	}
}

func TestABudgetsLargestSteadyUserIsNotBlamedForAFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startBudgetScene(t, &pb.BudgetShare{Id: "sms", Limit: "3/s", Share: 3})
		steady := func(seconds int) {
			for range seconds {
				w.submitJobs("globex", 2)
				w.work(time.Second)
			}
		}
		steady(40)

		w.submitJobs("hooli", 150)
		steady(45)
		w.wantCause("globex", "budget_drained", "")
		w.wantCause("hooli", "budget", "")
		w.wantAffected("globex")
	})
}

func TestReportedTokensDrainABudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startBudgetScene(t, &pb.BudgetShare{Id: "llm", Limit: "60000 tokens/1m", Share: 60000})
		w.runTime = time.Second
		w.used = map[string]float64{"tokens": 2000}
		w.submitJobs("acme", 400)
		w.work(5 * time.Second)

		for range 5 {
			w.submitJobs("globex", 1)
			w.work(15 * time.Second)
		}
		w.wantCause("globex", "budget_drained", "acme")
		w.wantCause("acme", "budget", "")
	})
}

func TestABudgetsOnlyUserDelaysItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startBudgetScene(t, &pb.BudgetShare{Id: "llm", Limit: "20/1h unpaced", Share: 19})
		w.submitJobs("acme", 19)
		w.work(time.Minute)

		w.submitJobs("acme", 1)
		w.work(10 * time.Second)
		w.wantCause("acme", "budget", "")
		w.wantAffected()
	})
}

func TestAWaitForATenantsOwnBudgetBlamesNobodyElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startBudgetScene(t,
			&pb.BudgetShare{Id: "llm", Limit: "1000/1m unpaced", Share: 100},
			&pb.BudgetShare{Id: "plan", Limit: "2/30s per tenant unpaced"})
		w.submitJobs("globex", 3)

		w.work(40 * time.Second)
		w.wantCause("globex", "budget", "")
		w.wantAffected()
	})
}

// drainedByAcme returns a scene in which a job of globex has begun to wait.
func drainedByAcme(t *testing.T) (w *budgetScene, waiting string) {
	t.Helper()
	w = startBudgetScene(t, &pb.BudgetShare{Id: "llm", Limit: "20/1h unpaced", Share: 20})
	w.submitJobs("acme", 20)
	w.work(time.Second)
	waiting = w.submitJobs("globex", 1)
	w.work(3 * time.Second)
	return w, waiting
}

func TestOnlyOperatorsLearnWhoDrainedABudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, waiting := drainedByAcme(t)
		w.work(10 * time.Second)

		for want, caller := range map[string]context.Context{
			"; other tenants have used most of the budget": w.globex,
			"; acme has used most of the budget":           w.operatorFor("globex"),
		} {
			x, err := w.Jobs().ExplainJob(caller, &pb.ExplainJobRequest{JobId: waiting})
			if !strings.HasSuffix(x.GetMessage(), want) {
				t.Errorf("explanation = %q (%v), want the suffix %q", x.GetMessage(), err, want)
			}
		}
		if got := w.tenantMeasures(w.globex).String(); strings.Contains(got, "acme") {
			t.Errorf("globex sees %s, want no other tenant's name", got)
		}
	})
}

func TestADrainedBudgetOutlastsWhatIsKnownOfItsUser(t *testing.T) {
	for name, event := range map[string]func(*budgetScene){
		"deletion": func(w *budgetScene) { w.erase() },
		"failover": func(w *budgetScene) { w.failover() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, _ := drainedByAcme(t)
				w.work(10 * time.Second)

				event(w)
				w.work(30 * time.Second)
				w.wantCause("globex", "budget_drained", "")
			})
		})
	}
}
