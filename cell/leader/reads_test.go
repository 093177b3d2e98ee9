package leader

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// checkReads calls every read path of the leader on every job, lane and tenant. The server calls
// them at any moment, so an entry may be in flight.
func (w *simulation) checkReads() {
	w.tb.Helper()
	l := w.lead
	for _, t := range w.state.Tenants() {
		id, listed := t.Policy.Tenant, int64(0)
		w.state.List(id, 0, func(j *engine.Job) bool {
			listed++
			w.readJob(j)
			return true
		})
		x, _ := l.Query().ExplainTenant(w.now, id)
		l.Query().Credit(w.now, id)
		for i, c := range cell.Classes() {
			lane := t.Lane(c)
			next := x.Next[i]
			if next.Position > 1 && !next.Estimated && next.Reason == cause.OwnQueue {
				w.tb.Fatalf("at %v: the next job of %v is at position %d",
					w.since(w.now), lane.ID, next.Position)
			}
			live, _ := lane.Live()
			finished, _ := lane.Finished()
			listed -= live + finished
			l.Query().Oldest(lane.ID)
			l.Query().Predict(lane.ID)
			l.Query().Shadow(lane.ID, 5)
			l.Query().frontWait(lane.ID)
		}
		if listed != 0 {
			w.tb.Fatalf("at %v: the list of %s is off by %d jobs", w.since(w.now), id, listed)
		}
	}
	l.Query().Sessions()
	l.Query().Overload()
	l.Query().Measures(w.now)
	for r := l.Query().ReadScene(w.now); r.Step(); {
	}
}

func (w *simulation) readJob(j *engine.Job) {
	w.tb.Helper()
	x, ok := w.lead.Query().Explain(w.now, j.Lane.ID.Tenant, j.ID)
	if !ok || x.Message == "" || (x.Reason == cause.Ended) != j.State.Ended() ||
		(x.Reason == cause.Running) != (j.State == engine.Leased) {
		w.tb.Fatalf("at %v: %v is %v because of %v: %s",
			w.since(w.now), j.ID, j.State, x.Reason, x.Message)
	}
	w.lead.Query().Waited(j)
	w.lead.Query().Progress(j.ID)
}

// shareNamed gives the cell a budget that only the jobs which name it use.
func (w *simulation) shareNamed(limit string) {
	b, err := cell.NewBudget("sms", limit, nil, nil)
	if err != nil {
		w.tb.Fatal(err)
	}
	x := &Budgets{}
	x.Version.Changes, x.Shares = 1, []budget.Share{{Budget: b, Units: b.Limit.Units}}
	w.call(&Call{Budgets: x}, nil)
	w.runFor(time.Second)
}

// Jobs that wait for a budget are passed by the lane's other jobs. Counting them made the lane's
// first job wait for the lane's first job, and explaining that overflowed the stack.
func TestExplainBehindJobsThatWaitForABudget(t *testing.T) {
	cfg := testConfig()
	w := newSimulation(t, cfg, engine.DefaultLimits(), 1)
	w.unchecked = true
	w.tenant(tenancy.TenantPolicy{Tenant: "a", Weight: cell.WeightDefault})
	w.shareNamed("1")
	w.worker("one", 2, 0).start()
	plain := job{tenant: "a", class: cell.ClassBatch, run: time.Hour}
	budgeted := plain
	budgeted.spec.Budgets = "sms=1"
	plans := w.submit(budgeted, budgeted, budgeted, plain, plain, plain)
	w.runFor(time.Second)
	for i, want := range map[int]struct {
		reason   cause.Reason
		position int64
	}{2: {cause.Budget, 2}, 4: {cause.ClassSlots, 1}, 5: {cause.OwnQueue, 2}} {
		x, _ := w.lead.Query().Explain(w.now, "a", plans[i].id)
		if x.Reason != want.reason || x.Position != want.position {
			t.Errorf("job %d waits at position %d because of %v: %s",
				i, x.Position, x.Reason, x.Message)
		}
	}
}

// TestReadsWithAllFeatures mixes budgets, dependencies and retries with overrides into the random
// simulations, whose own checks of work conservation do not know those features.
func TestReadsWithAllFeatures(t *testing.T) {
	for seed := range (*simulations + 1) / 2 {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			cfg, limits := testConfig(), engine.DefaultLimits()
			limits.FinishedJobsMax = 2 + 10*int64(seed%2)
			w := newSimulation(t, cfg, limits, seed)
			w.idleAllowed = true
			c := &chaosRun{
				simulation: w, rng: rand.New(rand.NewPCG(seed, 4)),
				ops: []cell.Operation{"op", "op", "pdf"},
			}
			w.organization(tenancy.OrganizationPolicy{Organization: "holding", Weight: 1000})
			for _, name := range pairTenants() {
				w.tenant(c.policy(name))
			}
			w.shareNamed([]string{"1", "2", "1/s"}[seed%3])
			c.join()
			w.worker("all", 2, 0).start().offer = sched.SortOperations(c.ops)
			for range 100 {
				c.step()
				c.submitWithFeatures()
				w.runFor(time.Duration(c.rng.IntN(1000)) * time.Millisecond)
			}
			c.settle()
		})
	}
}

func (c *chaosRun) submitWithFeatures() {
	j, earlier := c.job(), c.order[c.rng.IntN(len(c.order))]
	j.tenant, j.class = earlier.tenant, earlier.class
	switch c.rng.IntN(4) {
	case 0:
		j.spec.Links = &engine.Links{
			After: []engine.Dependency{{Job: earlier.id}}, When: engine.When(c.rng.IntN(2)),
		}
	case 1:
		c.call(&Call{Cancel: &Cancel{Tenant: earlier.tenant, JobID: earlier.id}}, func() {
			c.retry(earlier)
		})
	default:
		j.spec.Budgets = "sms=1"
	}
	c.submit(j)
}
