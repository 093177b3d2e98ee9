package sched

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/e2e/testenv"
)

func tokens(n float64) *cell.Resources {
	return &cell.Resources{cell.ResourceTokens: int64(n * cell.Unit)}
}

// tokenLoad is three backlogged tenants whose runs use 1,000 to 50,000 tokens.
type tokenLoad struct {
	limit    int64
	perToken time.Duration
	declared cell.Units
}

// run returns the least and the most that the provider saw in ten periods, as parts of the limit,
// and the ratio of the largest tenant's tokens to the smallest's.
func (c tokenLoad) run(t *testing.T, seed uint64) (least, most, ratio float64) {
	const periods = 60
	sim, random := newSimulation(t, nil), rand.New(rand.NewPCG(seed, 1))
	sim.addWorker(64, "agent")
	sim.setBudget("llm", fmt.Sprint(c.limit, " tokens/m"), parseUnits("agent=20000"))
	sizes := map[cell.TenantID]func() float64{
		"small": func() float64 { return 1000 },
		"large": func() float64 { return 50_000 },
		"mixed": func() float64 { return 1000 * math.Pow(50, random.Float64()) },
	}
	uses := map[cell.JobID]float64{}
	for _, id := range []cell.TenantID{"large", "mixed", "small"} {
		for left := float64(c.limit * periods / 2); left > 0; {
			n := sizes[id]()
			uses[sim.submit(1, batchJob(id, "agent", c.declared), time.Duration(n)*c.perToken)] = n
			left -= n
		}
	}
	sim.onFinish = func(r attempt) bool {
		sim.Budgets().Spend(r.ID, tokens(uses[r.ID]), StageFinished)
		return false
	}
	began, seen, shares := sim.now, make([]float64, 6*periods), map[cell.TenantID]float64{}
	for range 20 * periods { // as lease extensions do
		sim.runFor(3 * time.Second)
		for _, r := range sim.running {
			sim.Budgets().Spend(r.ID,
				tokens(uses[r.ID]*float64(sim.now-r.at)/float64(r.until-r.at)), StageRunning)
		}
	}
	for _, r := range sim.started { // the provider sees a run's tokens evenly over its time
		shares[r.Lane.Tenant] += uses[r.ID]
		for i := range 10 {
			elapsed := r.at.Sub(began) + r.until.Sub(r.at)*time.Duration(i)/10
			step := int(elapsed / (10 * time.Second))
			if step < len(seen) {
				seen[step] += uses[r.ID] / 10
			}
		}
	}
	least = math.Inf(1)
	for from := range len(seen) - 60 {
		sum := 0.0
		for _, n := range seen[from : from+60] {
			sum += n / float64(10*c.limit)
		}
		least, most = min(least, sum), max(most, sum)
	}
	sim.check()
	all := []float64{shares["small"], shares["large"], shares["mixed"]}
	return least, most, slices.Max(all) / slices.Min(all)
}

func TestTokenBudgetFollowsUse(t *testing.T) {
	testenv.NeedFull(t, "it simulates four hours of load")
	for name, c := range map[string]tokenLoad{
		"short runs":       {100_000, 100 * time.Microsecond, ""},
		"runs of a period": {100_000, ms, ""},
		"long runs":        {100_000, 3 * ms, ""},
		"declared maximum": {100_000, 100 * time.Microsecond, "llm=50000"},
	} {
		least, most, ratio := c.run(t, 1)
		t.Logf("%s: %.0f%% to %.0f%% of the limit, shares within %.1f%%",
			name, 100*least, 100*most, 100*(ratio-1))
		if least < 0.85 || most > 1.1 || ratio > 1.1 {
			t.Errorf("%s misses the target", name)
		}
	}
}

func TestGrantTakesDeclaredThenMeanThenDefault(t *testing.T) {
	sim := newSimulation(t, nil)
	w := sim.addWorker(1, "agent")
	sim.setBudget("llm", "1000 tokens/s", parseUnits("agent=40"))
	for _, c := range []struct {
		item Item
		used float64
		want cell.Units
	}{
		{batchJob("a", "agent"), 100, "llm=40"},
		{batchJob("a", "agent", "llm=1"), 100, "llm=100"},
		{batchJob("a", "agent", "llm=7"), 100, "llm=7"},
		{Item{Lane: laneOf("a"), Operation: "agent", Resources: tokens(9)}, 100, "llm=9"},
		{batchJob("b", "agent"), 5000, "llm=40"},
		{batchJob("b", "agent"), 1, "llm=1000"}, // the mean is capped at the share
	} {
		sim.submit(1, c.item, 0)
		sim.Advance(sim.now.Add(time.Minute))
		g, ok := sim.Next(Ask{Now: sim.now, Offer: w.offer, Classes: w.classes})
		if !ok || g.Units != c.want {
			t.Fatalf("%+v took %q, want %q", c.item, g.Units, c.want)
		}
		sim.Budgets().Spend(g.Item.ID, tokens(c.used), StageFinished)
		sim.Drop(g.Item.ID)
	}
}

func TestDebtSurvivesNewShares(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(1, "agent")
	sim.setBudget("llm", "1000 tokens/s", parseUnits("agent=10"))
	sim.submit(9, batchJob("a", "agent", "llm=10"), 10*ms)
	sim.onFinish = func(r attempt) bool {
		sim.Budgets().Spend(r.ID, tokens(5000), StageFinished)
		return false
	}
	for range 48 {
		sim.runFor(100 * ms)
		sim.Budgets().Set(sim.shares)
	}
	sim.wantStarts(map[string]int{"a": 1})
	sim.runFor(time.Second)
	sim.wantStarts(map[string]int{"a": 2})
}

func TestBudgetPerTenantAndKey(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.checkEachStep = true
	sim.addWorker(8, "sync", "mail", "report")
	sim.setBudget("shops", "2/s per key", parseUnits("sync"))
	sim.setBudget("daily", "30/day per tenant unpaced", parseUnits("mail"))
	var last cell.JobID
	for _, id := range []cell.TenantID{"a", "b"} {
		last = sim.submit(50, batchJob(id, "sync", "shops/one=1"), 10*ms)
		sim.submit(50, asInteractive(batchJob(id, "report", "shops/one=1")), 10*ms)
		sim.submit(50, batchJob(id, "sync", "shops/two=1"), 10*ms)
		sim.submit(50, batchJob(id, "sync"), 10*ms)
		sim.submit(50, batchJob(id, "mail"), 10*ms)
	}
	sim.runFor(10*time.Second - ms)
	byKey := map[string][]cell.Instant{}
	for _, r := range sim.started {
		if name := string(r.Lane.Tenant) + " " + string(r.Budgets); r.Operation != "mail" {
			byKey[name] = append(byKey[name], r.at)
		}
	}
	for name, at := range byKey {
		for i := 2; i < len(at); i++ {
			if at[i].Sub(at[i-2]) < time.Second {
				t.Fatalf("%s started three jobs within a second", name)
			}
		}
		if len(at) < 19 || len(byKey) != 6 {
			t.Errorf("%s, one of %d keys, started %d jobs", name, len(byKey), len(at))
		}
	}
	sim.wantStarts(map[string]int{"a/mail": 30, "b/mail": 30})
	if w, _ := sim.Query().Explain(sim.now, last); w.Reason != cause.Budget || w.Key != "one" {
		t.Errorf("unexpected explanation: %+v", w)
	}
	sim.shares = nil
	sim.Budgets().Set(nil)
	sim.runFor(time.Second)
	if sim.Len() != 0 {
		t.Errorf("%d jobs wait for budgets that were deleted", sim.Len())
	}
}

// With cost in tokens, a tenant whose long jobs use almost none must not keep every slot.
func TestSlotTimeCountsWhenCostIsTokens(t *testing.T) {
	sim := newSimulation(t, func(c *Config) { c.CostByUnit, c.OverrunMin = true, 0 })
	sim.addWorker(8, "agent")
	sim.submit(1000, batchJob("idle", "agent"), 2*time.Second)
	sim.submit(1000, batchJob("busy", "agent"), time.Second)
	sim.onFinish = func(r attempt) bool {
		cost := map[cell.TenantID]cell.Cost{
			"idle": cell.Unit, "busy": 50_000 * cell.Unit,
		}[r.Lane.Tenant]
		sim.Settle(r.ID, cost)
		sim.Observe(r.Lane.Tenant, r.Operation, cost)
		return false
	}
	sim.runFor(100 * time.Second) // in seven slots, because the last is held
	if share := float64(sim.startCount("busy")) / 700; share < 0.3 || share > 0.5 {
		t.Errorf("the tenant that uses tokens got %.2f of the slot time", share)
	}
	sim.check()
}
