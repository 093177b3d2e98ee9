package sched

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// TestBudgetShares has backlogs share a budget for ten seconds.
func TestBudgetShares(t *testing.T) {
	testenv.NeedFull(t, "it simulates several large backlogs")
	for name, c := range map[string]struct {
		setUp func(sim *simulation)
		want  map[string]int
	}{
		"by weight": {func(sim *simulation) {
			sim.weight("b", 3000)
			sim.submit(1000, batchJob("a", "sms"), 20*ms)
			sim.submit(1000, batchJob("b", "sms"), 20*ms)
		}, map[string]int{"a": 250, "b": 750}},
		"by units, not by jobs": {func(sim *simulation) {
			sim.submit(1000, batchJob("a", "sms"), 20*ms)
			sim.submit(1000, batchJob("b", "sms", "sms=25"), 20*ms)
		}, map[string]int{"a": 500, "b": 20}},
		"an organization has one share": {func(sim *simulation) {
			_ = sim.SetOrganization(tenancy.OrganizationPolicy{Organization: "o", Weight: 1000})
			for _, id := range []cell.TenantID{"a", "b"} {
				sim.policy(tenancy.TenantPolicy{Tenant: id, Organization: "o", Weight: 1000})
				sim.submit(1000, batchJob(id, "sms"), 20*ms)
			}
			sim.submit(1000, batchJob("c", "sms"), 20*ms)
		}, map[string]int{"a": 250, "b": 250, "c": 500}},
		"a reservation and a share of the rest": {func(sim *simulation) {
			sim.setBudget("sms", "100/s", parseUnits("sms"), parseUnits("a=60"))
			sim.submit(1000, batchJob("a", "sms"), 20*ms)
			sim.submit(1000, batchJob("b", "sms"), 20*ms)
		}, map[string]int{"a": 800, "b": 200}},
		"two classes gain nothing, and take turns": {func(sim *simulation) {
			sim.submit(1000, asInteractive(batchJob("a", "x", "sms=1")), 20*ms)
			sim.submit(1000, batchJob("a", "sms"), 20*ms)
			sim.submit(1000, batchJob("b", "sms"), 20*ms)
		}, map[string]int{"a/x": 250, "a/sms": 250, "b": 500}},
		"more operations gain nothing": {func(sim *simulation) {
			for _, op := range []cell.Operation{"sms", "x", "y"} {
				sim.submit(1000, batchJob("a", op, "sms=1"), 20*ms)
			}
			sim.submit(1000, batchJob("b", "sms"), 20*ms)
		}, map[string]int{"a": 500, "b": 500}},
		"a concurrency budget is shared by time": {func(sim *simulation) {
			sim.setBudget("db", "10", parseUnits("x"))
			sim.submit(2000, batchJob("a", "x"), 500*ms)
			sim.submit(2000, batchJob("b", "x"), 50*ms)
		}, map[string]int{"a": 95, "b": 890}}, // the last unit is held
		"a job of two busy budgets starts": {func(sim *simulation) {
			sim.setBudget("db", "10", parseUnits("x"))
			sim.submit(2000, batchJob("a", "sms"), 20*ms)
			sim.submit(3000, batchJob("b", "x"), 50*ms)
			sim.submit(20, batchJob("c", "y", "db=6\nsms=8"), 50*ms)
		}, map[string]int{"c": 20, "a": 840}},
		"other jobs of the operation pass": {func(sim *simulation) {
			sim.submit(2000, batchJob("a", "x", "sms=1"), 20*ms)
			sim.submit(500, batchJob("a", "x"), 20*ms)
		}, map[string]int{"a": 1500}},
		"a tenant at its running cap blocks no other": {func(sim *simulation) {
			sim.policy(tenancy.TenantPolicy{Tenant: "a", Weight: 1000, RunningMax: 1})
			sim.submit(100, batchJob("a", "sms"), time.Second)
			sim.submit(100, asInteractive(batchJob("a", "sms")), time.Second)
			sim.submit(2000, batchJob("b", "sms"), 20*ms)
		}, map[string]int{"a": 10, "b": 990}},
		"a tenant with busy workers is served and blocks no other": {func(sim *simulation) {
			sim.addWorker(1, "rare", "slow")
			sim.submit(100, batchJob("a", "rare", "sms=5"), 10*ms)
			sim.submit(100, batchJob("c", "slow"), 900*ms)
			sim.submit(2000, batchJob("b", "sms"), 20*ms)
		}, map[string]int{"c": 11}},
		"own workers have a share": {func(sim *simulation) {
			sim.addPrivateWorker("a", 50, "own")
			sim.submit(1000, batchJob("a", "own", "sms=1"), 20*ms)
			sim.submit(1000, batchJob("b", "sms"), 20*ms)
		}, map[string]int{"a": 500, "b": 500}},
		"sidelined jobs get the unused units": {func(sim *simulation) {
			it := batchJob("a", "sms")
			it.Sidelined = true
			sim.submit(1000, it, 20*ms)
			sim.submit(500, batchJob("b", "sms"), 20*ms)
		}, map[string]int{"a": 410, "b": 500}},
		"a large budget does not change slot shares": {func(sim *simulation) {
			sim.setBudget("sms", "5000/s", parseUnits("sms"))
			sim.submit(2000, batchJob("a", "sms"), 200*ms)
			sim.submit(6000, batchJob("b", "sms"), 20*ms)
		}, map[string]int{"a": 500, "b": 5000}},
		"a tight budget gives no more than a share of the slots": {func(sim *simulation) {
			sim.setBudget("sms", "40/s", parseUnits("sms"))
			for _, id := range []cell.TenantID{"b", "c", "d"} {
				sim.submit(1000, batchJob(id, "x"), 200*ms)
			}
			sim.submit(1000, batchJob("a", "sms"), 200*ms)
		}, map[string]int{"a": 250, "b": 250}},
	} {
		t.Run(name, func(t *testing.T) {
			sim := newSimulation(t, nil)
			sim.addWorker(20, "sms", "x", "y")
			sim.setBudget("sms", "100/s", parseUnits("sms"))
			c.setUp(sim)
			sim.runFor(10 * time.Second)
			sim.wantStarts(c.want)
			if sim.startCount("rare") > 0 != (sim.startCount("slow") > 0) ||
				sim.startCount("slow") > 0 && sim.startCount("b") < 300 {
				t.Errorf("%d rare jobs and %d others started",
					sim.startCount("rare"), sim.startCount("b"))
			}
		})
	}
}

// interactiveWaitsBehindBacklog returns the sorted waits of interactive jobs that share a budget of
// 100 per second with one tenant's backlog.
func interactiveWaitsBehindBacklog(
	tb testing.TB, backlog int, sender cell.TenantID,
) []time.Duration {
	sim := newSimulation(tb, nil)
	sim.addWorker(20, "sms")
	sim.setBudget("sms", "100/s", parseUnits("sms"))
	sim.submit(backlog, batchJob("flood", "sms"), 50*ms)
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		sim.runFor(time.Duration(random.Int64N(int64(200 * ms))))
		sim.submit(1, asInteractive(batchJob(sender, "sms")), 50*ms)
	}
	sim.runFor(time.Second)
	var waits []time.Duration
	for _, r := range sim.started {
		if r.Lane.Class == cell.ClassInteractive {
			waits = append(waits, r.at.Sub(r.Created))
		}
	}
	rate := float64(len(sim.started)) / sim.now.Sub(1000*second).Seconds()
	if len(waits) != 200 || rate < 98 {
		tb.Fatalf("%d of 200 interactive jobs started, at %.1f jobs/s in total", len(waits), rate)
	}
	slices.Sort(waits)
	return waits
}

func TestInteractiveJobsOvertakeABudgetBacklog(t *testing.T) {
	testenv.NeedFull(t, "it simulates several large backlogs")
	for _, sender := range []cell.TenantID{"other", "flood"} {
		if p95 := interactiveWaitsBehindBacklog(t, 5000, sender)[190]; p95 > 40*ms {
			t.Errorf("interactive jobs of %s wait %v at p95", sender, p95)
		}
	}
}

// TestBudgetWaitBlamesNoTenant has a backlog wait for a budget while a neighbour fills the slots.
func TestBudgetWaitBlamesNoTenant(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(20, "sms", "x")
	sim.setBudget("sms", "20/s", parseUnits("sms"))
	last := sim.submit(500, batchJob("a", "sms"), 20*ms)
	sim.submit(5000, batchJob("b", "x"), 100*ms)
	sim.runFor(10 * time.Second)
	w, _ := sim.Query().Waited(last)
	if w.Parts[cell.WaitBudget] < w.Parts.Total()*95/100 || w.Parts.Total() != 10*time.Second {
		t.Errorf("the wait is %v", w.Parts)
	}
	why, _ := sim.Query().Explain(sim.now, last)
	if why.Reason != cause.Budget || why.Budget.ID != "sms" || why.Bound != 20 {
		t.Errorf("unexpected explanation: %+v", why)
	}
	if use := sim.Budgets().Use(sim.now, "sms"); use.Jobs < 290 || use.Tenants != 1 ||
		use.Used < 19 {
		t.Errorf("unexpected budget usage: %+v", use)
	}
	sim.setBudget("sms", "5000/s", parseUnits("sms"))
	sim.submit(5000, batchJob("a", "sms"), 100*ms)
	sim.runFor(2 * time.Second)
	last = sim.submit(1, batchJob("a", "sms"), 20*ms)
	sim.runFor(2 * time.Second)
	if w, _ := sim.Query().Waited(last); w.Parts[cell.WaitBudget] > 0 {
		t.Errorf("the budget has capacity, but the wait is %v", w.Parts)
	}
}

func TestBudgetChangesLive(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.checkEachStep = true
	sim.addWorker(20, "x")
	sim.submit(12, batchJob("a", "x"), time.Second)
	sim.runFor(10 * ms)
	sim.setBudget("db", "10", parseUnits("x"))
	wide := sim.submit(1, batchJob("b", "x", "db=8"), time.Second)
	sim.runFor(500 * ms)
	sim.wantStarts(map[string]int{"b": 0}) // jobs that started before the budget existed count
	sim.setBudget("db", "4", parseUnits("x"))
	sim.submit(4, batchJob("c", "x"), time.Second)
	sim.runFor(time.Second)
	sim.wantStarts(map[string]int{"b": 0, "c": 4}) // a job that can never fit blocks no other
	if why, _ := sim.Query().Explain(sim.now, wide); why.Reason != cause.Budget ||
		why.Budget.Units != 8 {
		t.Errorf("unexpected explanation: %+v", why)
	}
	sim.removeBudget("db")
	sim.Budgets().Set(sim.shares)
	sim.runFor(ms)
	sim.wantStarts(map[string]int{"b": 1})
}

func TestAJobWiderThanTheShareBlocksNoOthers(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(20, "sms")
	sim.setBudget("sms", "100/s", parseUnits("sms"))
	sim.shares[0].Units = 50
	sim.Budgets().Set(sim.shares)
	sim.submit(1, batchJob("a", "sms", "sms=80"), ms)
	sim.submit(1000, batchJob("b", "sms"), ms)
	sim.runFor(5 * time.Second)
	sim.wantStarts(map[string]int{"a": 0, "b": 250})
	sim.Budgets().Use(sim.now, "sms")
	if use := sim.Budgets().Use(sim.now, "sms"); use.NextUnits != 80 {
		t.Errorf("the control plane receives %+v", use)
	}
	sim.shares[0].Units = 80
	sim.Budgets().Set(sim.shares)
	sim.runFor(1100 * ms)
	sim.wantStarts(map[string]int{"a": 1})
}

// Only a job that could start causes a preemption.
func TestNoPreemptionForAJobWithoutBudget(t *testing.T) {
	sim := newSimulation(t, func(c *Config) { c.Bulkheads[0].PreemptAfter = 100 * ms })
	sim.addWorker(3, "sms", "x")
	sim.setBudget("sms", "1/m", parseUnits("sms"))
	sim.submit(5, asInteractive(batchJob("a", "sms")), ms)
	it := batchJob("b", "x")
	it.Preemptible = true
	sim.submit(5, it, time.Hour)
	sim.runFor(59 * time.Second)
	if ids := sim.Preempt(sim.now, 9); len(ids) > 0 || len(sim.running) != 3 {
		t.Fatalf("%d of %d jobs were preempted, want 0 of 3", len(ids), len(sim.running))
	}
	sim.Advance(sim.now.Add(time.Second))
	if ids := sim.Preempt(sim.now.Add(time.Second), 9); len(ids) != 1 {
		t.Errorf("%d jobs were preempted for one that can start", len(ids))
	}
}

func TestJobsOfBudgetsAreNotPrefetched(t *testing.T) {
	sim := newSimulation(t, func(c *Config) {
		c.Bulkheads[0].StartWithin, c.Bulkheads[1].StartWithin = 0, 0
	})
	w := sim.addWorker(1, "sms", "x")
	sim.Resize(1, 9)
	sim.setBudget("sms", "1/s", parseUnits("sms"))
	beyond := func() cell.Operation {
		g, _ := sim.Next(Ask{Now: sim.now, Offer: w.offer, Classes: w.classes, Prefetch: true})
		return g.Item.Operation
	}
	sim.submit(2, batchJob("a", "sms"), time.Hour)
	if op := beyond(); op != "" {
		t.Fatalf("%s waits on a worker", op)
	}
	sim.runFor(10 * ms)
	sim.submit(2, batchJob("b", "x"), ms)
	if op := beyond(); op != "x" {
		t.Fatalf("%q is prefetched while the budget is exhausted", op)
	}
	sim.Advance(sim.now.Add(time.Second))
	if op := beyond(); op != "" {
		t.Errorf("%s is prefetched, so no slot comes free for the first in line", op)
	}
}

// In this test, 200 tenants wait for a budget when it becomes available again.
func TestOutageDoesNotTakeAllSlots(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(20, "sms", "x")
	sim.setBudget("sms", "1000/s", parseUnits("sms"))
	sim.shares[0].Units = 0
	sim.Budgets().Set(sim.shares)
	for i := range 200 {
		sim.submit(1, batchJob(cell.TenantID(fmt.Sprint("t", i)), "sms"), time.Second)
	}
	sim.runFor(time.Second)
	sim.shares[0].Units = 1000
	sim.Budgets().Set(sim.shares)
	sim.runFor(500 * ms)
	sim.submit(1, batchJob("other", "x"), ms)
	sim.runFor(time.Second)
	sim.wantStarts(map[string]int{"other": 1})
}

func TestOwnWorkersCannotPauseASharedBudget(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(1, "sms")
	sim.setBudget("sms", "100/s", parseUnits("sms", "own"))
	for i := range 10 {
		tenant := []cell.TenantID{"a", "b"}[i%2]
		id := sim.submit(1, batchJob(tenant, "own"), time.Hour)
		_, ok := sim.NextPrivate(sim.now, tenant, []cell.Operation{"own"}, [2]bool{true, true})
		if !ok {
			t.Fatal("the tenant's own worker gets nothing")
		}
		sim.Throttles().Rejected(id, 0, time.Minute)
		sim.runFor(10 * ms)
	}
	if stops := sim.Throttles().Stops(); len(stops) != 2 || stops[0].Tenant != "a" ||
		stops[1].Tenant != "b" {
		t.Errorf("the stops are %+v, want one for each tenant", stops)
	}
}

// TestBudgetsAtRandom applies random operations to a cell with budgets. No start may exceed a
// share, the invariants must hold, and every job must eventually run.
func TestBudgetsAtRandom(t *testing.T) {
	seeds := testenv.Size[uint64](1, 60)
	if n, err := strconv.ParseUint(os.Getenv("FAIRLEAD_BUDGET_SEEDS"), 10, 64); err == nil {
		seeds = n
	}
	all := []uint64{41, 299} // a job that circles between waitlists, and a missed wake-up
	for seed := range seeds {
		if !slices.Contains(all[:2], seed) {
			all = append(all, seed)
		}
	}
	for _, seed := range all {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 7))
			sim := newSimulation(t, func(c *Config) {
				if seed%10 == 9 {
					c.Policy = PolicyFIFO
				}
			})
			sim.addWorker(1+r.IntN(8), "x", "y", "z")
			sim.addWorker(1+r.IntN(3), "x")
			sim.addPrivateWorker("a", r.IntN(2), "z")
			sim.setBudget("db", "6", parseUnits("y=2"))
			sim.setBudget("sms", "30/s", parseUnits("x", "y=3"))
			for range 120 {
				sim.applyRandomChange(r)
				sim.runFor(time.Duration(r.ExpFloat64() * float64(40*ms)))
				if sim.Check() != nil {
					t.Fatal(sim.Check())
				}
			}
			sim.setBudget("db", "6", parseUnits("y=2"))
			sim.setBudget("sms", "30/s", parseUnits("x", "y=3"))
			for _, tenant := range []cell.TenantID{"a", "b", "c", "d"} {
				sim.weight(tenant, 1000)
				sim.Resume(laneOf(tenant))
			}
			sim.runFor(time.Hour)
			if sim.Len() > 0 {
				t.Errorf("%d jobs are stuck", sim.Len())
			}
			sim.check()
		})
	}
}

func (sim *simulation) applyRandomChange(r *rand.Rand) {
	tenant := []cell.TenantID{"a", "b", "c", "d"}[r.IntN(4)]
	switch r.IntN(16) {
	case 0:
		sim.Remove(id(1 + r.Uint64N(sim.seq+1)))
	case 1:
		sim.Suspend(laneOf(tenant))
	case 2, 3:
		sim.Resume(laneOf(tenant))
	case 4:
		sim.policy(tenancy.TenantPolicy{
			Tenant: tenant, Weight: cell.Weight(1000 * r.IntN(3)), RunningMax: r.Int64N(3),
			Limit:       cell.Rate(r.IntN(2) * 900_000),
			Reservation: [2]cell.Rate{0, cell.Rate(r.IntN(2) * 1e5)},
		})
	case 5:
		s := &sim.shares[r.IntN(len(sim.shares))]
		s.Units = r.Int64N(s.Limit.Units + 1)
		sim.Budgets().Set(sim.shares)
	case 6:
		sim.setBudget("db", fmt.Sprint(2+r.IntN(6)), parseUnits([]string{"y=2", "z"}[r.IntN(2)]),
			[]map[string]int32{nil, {"a": 2}, {"a": 1, "b": 1}}[r.IntN(3)])
	case 7:
		if last := sim.workers[len(sim.workers)-1]; len(sim.workers) > 3 && last.held == 0 {
			sim.setSlots(last, 0)
			sim.Leave(last.offer)
			sim.workers = sim.workers[:len(sim.workers)-1]
		} else {
			sim.addWorker(1, "y", cell.Operation(fmt.Sprint("other", r.IntN(99))))
		}
	default:
		named := []cell.Units{"", "", "sms=1", "sms=20", "db=1", "db=6\nsms=5"}[r.IntN(6)]
		it := batchJob(tenant, []cell.Operation{"x", "y", "z"}[r.IntN(3)], named)
		it.Lane.Class = cell.Classes()[r.IntN(2)]
		it.Priority = r.Int32N(3)
		it.Sidelined = r.IntN(12) == 0
		if r.IntN(4) == 0 {
			it.Keys = []cell.ConcurrencyKey{{Key: fmt.Sprint(r.IntN(2)), Max: 1}}
		}
		if r.IntN(8) == 0 {
			it.Deadline = sim.now.Add(200 * ms)
		}
		sim.submit(1+r.IntN(4), it,
			[]time.Duration{ms, 50 * ms, 400 * ms, 3 * time.Second}[r.IntN(4)])
	}
}

// BenchmarkInteractiveJobsBehindBacklog reports waits on the virtual clock. FAIRLEAD_BUDGET_JOBS
// sets the backlog's size.
func BenchmarkInteractiveJobsBehindBacklog(b *testing.B) {
	backlog, _ := strconv.Atoi(cmp.Or(os.Getenv("FAIRLEAD_BUDGET_JOBS"), "500000"))
	for b.Loop() {
		waits := interactiveWaitsBehindBacklog(b, backlog, "other")
		b.ReportMetric(waits[100].Seconds()*1e3, "p50-ms")
		b.ReportMetric(waits[190].Seconds()*1e3, "p95-ms")
	}
}

// BenchmarkBudgetGrant measures granting and finishing a job, with and without a budget.
func BenchmarkBudgetGrant(b *testing.B) {
	for _, tenants := range []int{1000, 100_000} {
		for _, limit := range []string{"none", "1"} {
			b.Run(fmt.Sprintf("tenants=%d/budget=%s", tenants, limit), func(b *testing.B) {
				sim := newSimulation(b, nil)
				w := sim.addWorker(20, "x")
				if limit != "none" {
					sim.setBudget("db", limit, parseUnits("x"))
				}
				for i := range tenants {
					sim.submit(2, batchJob(cell.TenantID(fmt.Sprint("t", i)), "x"), ms)
				}
				ask := Ask{Now: sim.now.Add(time.Second), Offer: w.offer, Classes: w.classes}
				step := func() {
					ask.Now += 1000
					if g, ok := sim.Next(ask); ok {
						if limit != "none" {
							sim.Next(ask) // a slot is free, but the budget is exhausted
						}
						sim.Drop(g.Item.ID)
						_, _ = sim.Add(g.Item)
					}
				}
				for range tenants / 16 {
					step()
				}
				for b.Loop() {
					step()
				}
			})
		}
	}
}
