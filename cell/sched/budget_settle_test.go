package sched

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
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
	p, random := newPlant(t, nil), rand.New(rand.NewPCG(seed, 1))
	p.hire(64, "agent")
	p.fund("llm", fmt.Sprint(c.limit, " tokens/m"), ops("agent=20000"))
	sizes := map[cell.TenantID]func() float64{
		"small": func() float64 { return 1000 },
		"large": func() float64 { return 50_000 },
		"mixed": func() float64 { return 1000 * math.Pow(50, random.Float64()) },
	}
	uses := map[cell.JobID]float64{}
	for _, id := range []cell.TenantID{"large", "mixed", "small"} {
		for left := float64(c.limit * periods / 2); left > 0; {
			n := sizes[id]()
			uses[p.submit(1, work(id, "agent", c.declared), time.Duration(n)*c.perToken)] = n
			left -= n
		}
	}
	p.ended = func(r run) bool {
		p.Spend(r.ID, tokens(uses[r.ID]), StageFinished)
		return false
	}
	began, seen, shares := p.now, make([]float64, 6*periods), map[cell.TenantID]float64{}
	for range 20 * periods { // as lease extensions do
		p.pass(3 * time.Second)
		for _, r := range p.running {
			p.Spend(r.ID,
				tokens(uses[r.ID]*float64(p.now-r.at)/float64(r.until-r.at)), StageRunning)
		}
	}
	for _, r := range p.started { // the provider sees a run's tokens evenly over its time
		shares[r.Lane.Tenant] += uses[r.ID]
		for i := range 10 {
			step := int((r.at.Sub(began) + r.until.Sub(r.at)*time.Duration(i)/10) / (10 * time.Second))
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
	p.check()
	all := []float64{shares["small"], shares["large"], shares["mixed"]}
	return least, most, slices.Max(all) / slices.Min(all)
}

func TestTokenBudgetFollowsUse(t *testing.T) {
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
	p := newPlant(t, nil)
	w := p.hire(1, "agent")
	p.fund("llm", "1000 tokens/s", ops("agent=40"))
	for _, c := range []struct {
		item Item
		used float64
		want cell.Units
	}{
		{work("a", "agent"), 100, "llm=40"},
		{work("a", "agent", "llm=1"), 100, "llm=100"},
		{work("a", "agent", "llm=7"), 100, "llm=7"},
		{Item{Lane: laneOf("a"), Operation: "agent", Resources: tokens(9)}, 100, "llm=9"},
		{work("b", "agent"), 5000, "llm=40"},
		{work("b", "agent"), 1, "llm=1000"}, // the mean is capped at the share
	} {
		p.submit(1, c.item, 0)
		p.Advance(p.now.Add(time.Minute))
		g, ok := p.Next(Ask{Now: p.now, Offer: w.offer, Classes: w.classes})
		if !ok || g.Units != c.want {
			t.Fatalf("%+v took %q, want %q", c.item, g.Units, c.want)
		}
		p.Spend(g.Item.ID, tokens(c.used), StageFinished)
		p.Drop(g.Item.ID)
	}
}

func TestDebtSurvivesNewShares(t *testing.T) {
	p := newPlant(t, nil)
	p.hire(1, "agent")
	p.fund("llm", "1000 tokens/s", ops("agent=10"))
	p.submit(9, work("a", "agent", "llm=10"), 10*ms)
	p.ended = func(r run) bool { p.Spend(r.ID, tokens(5000), StageFinished); return false }
	for range 48 {
		p.pass(100 * ms)
		p.SetBudgets(p.shares)
	}
	p.expect(map[string]int{"a": 1})
	p.pass(time.Second)
	p.expect(map[string]int{"a": 2})
}

func TestBudgetPerTenantAndKey(t *testing.T) {
	p := newPlant(t, nil)
	p.checks = true
	p.hire(8, "sync", "mail", "report")
	p.fund("shops", "2/s per key", ops("sync"))
	p.fund("daily", "30/day per tenant unpaced", ops("mail"))
	var last cell.JobID
	for _, id := range []cell.TenantID{"a", "b"} {
		last = p.submit(50, work(id, "sync", "shops/one=1"), 10*ms)
		p.submit(50, urgent(work(id, "report", "shops/one=1")), 10*ms)
		p.submit(50, work(id, "sync", "shops/two=1"), 10*ms)
		p.submit(50, work(id, "sync"), 10*ms)
		p.submit(50, work(id, "mail"), 10*ms)
	}
	p.pass(10*time.Second - ms)
	byKey := map[string][]cell.Instant{}
	for _, r := range p.started {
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
	p.expect(map[string]int{"a/mail": 30, "b/mail": 30})
	if w, _ := p.Explain(p.now, last); w.Reason != ReasonBudget || w.Key != "one" {
		t.Errorf("%+v", w)
	}
	p.shares = nil
	p.SetBudgets(nil)
	p.pass(time.Second)
	if p.Len() != 0 {
		t.Errorf("%d jobs wait for budgets that were deleted", p.Len())
	}
}

// With cost in tokens, a tenant whose long jobs use almost none must not keep every slot.
func TestSlotTimeCountsWhenCostIsTokens(t *testing.T) {
	p := newPlant(t, func(c *Config) { c.CostByUnit, c.OverrunMin = true, 0 })
	p.hire(8, "agent")
	p.submit(1000, work("idle", "agent"), 2*time.Second)
	p.submit(1000, work("busy", "agent"), time.Second)
	p.ended = func(r run) bool {
		cost := map[cell.TenantID]cell.Cost{
			"idle": cell.Unit, "busy": 50_000 * cell.Unit,
		}[r.Lane.Tenant]
		p.Settle(r.ID, cost)
		p.Observe(r.Lane.Tenant, r.Operation, cost)
		return false
	}
	p.pass(100 * time.Second)
	if share := float64(p.count("busy")) / 800; share < 0.3 || share > 0.5 {
		t.Errorf("the tenant that uses tokens got %.2f of the slot time", share)
	}
	p.check()
}
