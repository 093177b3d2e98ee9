package leader

import (
	"errors"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// meteredSimulation is like budgetSimulation, but forgives rejections for an hour. Without a limit
// it has no budget.
func meteredSimulation(t *testing.T, limit string) *simulation {
	cfg := testConfig()
	cfg.ThrottleMax = time.Hour
	w := newSimulation(t, cfg, engine.DefaultLimits(), 1)
	w.unchecked = true
	for _, id := range []cell.TenantID{"a", "b"} {
		w.tenant(tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault})
	}
	if limit != "" {
		w.share(1, limit)
	}
	return w
}

// failOver replaces the leader with one that starts from a snapshot.
func (w *simulation) failOver() {
	w.tb.Helper()
	hash := w.state.Hash()
	w.restart()
	if w.state.Hash() != hash {
		w.tb.Fatal("the restored state differs")
	}
}

func usedTokens(n int64) *cell.Resources {
	return &cell.Resources{cell.ResourceTokens: n * cell.Unit}
}

func TestUsageSettlesThroughLeaders(t *testing.T) {
	const limit = "10000 tokens/h"
	w := meteredSimulation(t, limit)
	k := w.worker("one", 1, 0).start()
	p := w.submit(job{
		tenant: "a", class: cell.ClassBatch, run: 20 * time.Second, uses: usedTokens(250),
	})[0]
	w.runFor(time.Second)
	expect := func(want int64) {
		t.Helper()
		if got := w.share(1, limit).Uses[0].Used; got != want {
			t.Fatalf("%d tokens are counted, want %d", got, want)
		}
	}
	report := func(total int64) {
		x := LeaseRef{JobID: p.id, Token: w.state.Job(p.id).Lease.Token}
		w.call(&Call{Report: &Report{
			Session: k.id, Extensions: []LeaseRef{x},
			Used: map[LeaseRef]*cell.Resources{x: usedTokens(total)},
		}}, func() {})
		w.runFor(time.Millisecond)
		expect(total)
	}
	report(200)
	report(300) // less than double, so it is not logged
	w.failOver()
	expect(200)
	report(300)
	w.runFor(30 * time.Second)
	w.failOver()
	expect(250)
	w.backlog(1, "a", time.Minute)
	w.runFor(time.Second)
	w.failOver()
	expect(500) // the second job took the learned mean
}

func TestDebtOutlastsALeader(t *testing.T) {
	w := meteredSimulation(t, "1000 tokens/10s")
	w.worker("one", 1, 0).start()
	overspent := providerCalls(1, "a", nil)[0]
	overspent.uses = usedTokens(6500)
	w.submit(overspent)
	w.runFor(20 * time.Second)
	w.backlog(1, "b", time.Millisecond)
	w.runFor(time.Second)
	w.failOver()
	w.runFor(35 * time.Second)
	if len(w.starts) != 1 {
		t.Errorf("%d starts", len(w.starts))
	}
	w.wantSucceeded(2, time.Minute)
}

func TestAllowancePerTenantOutlastsALeader(t *testing.T) {
	w := meteredSimulation(t, "10/day per tenant unpaced")
	w.worker("one", 4, 0).start()
	plans := w.backlog(15, "a", time.Millisecond)
	w.runFor(time.Second)
	w.failOver()
	w.backlog(15, "b", time.Millisecond)
	w.runFor(time.Minute)
	if len(w.starts) != 20 {
		t.Errorf("%d starts, want 10 of each tenant", len(w.starts))
	}
	if x, _ := w.lead.Query().Explain(w.now, "a", plans[14].id); x.Reason != cause.Budget {
		t.Errorf("%+v", x)
	}
}

func TestRetryNeedsItsBudgets(t *testing.T) {
	w := meteredSimulation(t, "5/s")
	j := job{tenant: "a", class: cell.ClassBatch}
	j.spec.Budgets = "sms=1"
	p := w.submit(j)[0]
	w.runFor(time.Millisecond)
	w.call(&Call{Cancel: &Cancel{Tenant: "a", JobID: p.id}}, func() {})
	w.tenant(tenancy.TenantPolicy{
		Tenant: "a", Weight: cell.WeightDefault, Budgets: tenancy.None, Epoch: 9,
	})
	w.runFor(time.Millisecond)
	x := &Retry{Tenant: "a", JobID: p.id}
	w.call(&Call{Retry: x}, func() {})
	w.runFor(time.Millisecond)
	if !errors.As(x.Result.Err, new(*ConditionError)) {
		t.Errorf("the retry returned %v", x.Result.Err)
	}
}
