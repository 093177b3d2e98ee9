package leader

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// budgetSimulation has two tenants, and all of a budget on the operation that workers offer.
func budgetSimulation(t *testing.T, limit string, seed uint64) *simulation {
	cfg := testConfig()
	w := newSimulation(t, cfg, engine.DefaultLimits(), seed)
	w.unchecked = true // the simulation's idle checks ignore budgets
	for _, id := range []cell.TenantID{"a", "b"} {
		w.tenant(tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault})
	}
	w.share(1, limit)
	return w
}

func (w *simulation) share(version uint64, limit string) *Budgets {
	b, err := cell.NewBudget("sms", limit, map[string]int32{"op": 1}, nil)
	if err != nil {
		w.tb.Fatal(err)
	}
	x := &Budgets{}
	x.Version.Changes, x.Shares = version, []budget.Share{{Budget: b, Units: b.Limit.Units}}
	w.call(&Call{Budgets: x}, func() {})
	w.runFor(time.Millisecond)
	return x
}

func (w *simulation) backlog(n int, tenant cell.TenantID, run time.Duration) []*plan {
	one := job{tenant: tenant, class: cell.ClassBatch, run: run}
	return w.submit(slices.Repeat([]job{one}, n)...)
}

// Entries are lost and leaders begin from snapshots, several times a second. The log never has more
// than the budget, and workers that prefetch still get its jobs.
func TestBudgetHoldsThroughLeaders(t *testing.T) {
	for seed := range uint64(4) {
		w := budgetSimulation(t, []string{"100/s", "5"}[seed%2], seed)
		var grants []cell.Instant
		w.watch = func(e *engine.Entry) {
			for _, f := range e.Facts {
				if _, ok := f.(*engine.GrantFact); ok {
					grants = append(grants, e.Time)
				}
			}
			n := len(grants)
			if seed%2 == 0 && n > 100 && grants[n-1].Sub(grants[n-101]) < time.Second ||
				seed%2 == 1 && w.state.Count(engine.Leased) > 5 {
				t.Fatalf("seed %d: the budget is exceeded at %v", seed, w.since(w.now))
			}
		}
		w.commit = func() time.Duration {
			return time.Duration(w.rng.Int64N(int64(3 * time.Millisecond)))
		}
		w.loseEntry = 0.005
		w.worker("one", 8, 2).start()
		w.worker("two", 8, 2).start()
		w.backlog(250, "a", 20*time.Millisecond)
		w.backlog(250, "b", 20*time.Millisecond)
		for range 20 {
			w.runFor(time.Duration(w.rng.Int64N(int64(500 * time.Millisecond))))
			hash := w.state.Hash()
			w.restart()
			if w.state.Hash() != hash {
				t.Fatalf("seed %d: the restored state differs", seed)
			}
		}
		w.runFor(2 * time.Minute)
		if w.state.Count(engine.Succeeded) != 500 {
			t.Errorf("seed %d: %d of 500 jobs have run", seed, w.state.Count(engine.Succeeded))
		}
	}
}

func TestLateSharesAreIgnored(t *testing.T) {
	w := budgetSimulation(t, "1", 1)
	w.worker("one", 8, 0).start()
	plans := w.backlog(9, "a", time.Hour)
	w.share(3, "2")
	w.restart()
	late := w.share(2, "9")
	w.runFor(time.Second)
	if late.Version.Changes != 3 || late.Uses[0].Used != 2 || len(w.starts) != 2 {
		t.Errorf("%+v, and %d jobs run", late, len(w.starts))
	}
	x, _ := w.lead.Query().Explain(w.now, "a", plans[8].id)
	if x.Reason != cause.Budget || x.Bound.Budget != "sms" || len(x.Holders) != 2 ||
		!strings.Contains(x.Message, "running jobs hold 2; it is behind 6 jobs") {
		t.Errorf("%+v", x)
	}
}

func TestAdmissionRejectsJobsBeyondABudget(t *testing.T) {
	w := budgetSimulation(t, "5/s", 1)
	for named, refused := range map[cell.Units]bool{"sms=5": false, "sms=6": true, "mms=1": true} {
		j := job{tenant: "a", class: cell.ClassBatch}
		j.spec.Budgets = named
		p := w.submit(j)[0]
		w.runFor(time.Millisecond)
		if errors.As(p.result.Err, new(*cell.FieldError)) != refused {
			t.Errorf("%v: %v", named, p.result.Err)
		}
	}
}
