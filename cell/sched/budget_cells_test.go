package sched

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/e2e/testenv"
)

var (
	budgetSeed   = flag.Uint64("budgets.seed", 1, "the first generated scene of budgets")
	budgetScenes = flag.Uint64("budgets.scenes", 0, "the number of those scenes")
)

// Units are idle while they change cells, and a few are kept for quiet cells. That costs over a
// tenth in some scenes, mostly those with fewer units than cells.
func TestCellsShareGeneratedBudgets(t *testing.T) {
	const target, least, missesMax = 0.9, 0.6, 0.1

	scenes := cmp.Or(*budgetScenes, testenv.Seeds[uint64](7, 30, 200))
	runs, misses := 0.0, 0.0
	for seed := *budgetSeed; seed < *budgetSeed+scenes; seed++ {
		s := generateBudgetScene(seed)
		one := s.play(t, 1)
		for _, cells := range []int{2, 4, 8} {
			f := s.play(t, cells)
			ratio := float64(f.total()) / float64(one.total())
			result := fmt.Sprintf("seed %d: %d cells start %.3f times the jobs of one; "+
				"steady tenants wait %v instead of %v",
				seed, cells, ratio, f.steadyWait, one.steadyWait)

			t.Log(result)
			runs++
			if ratio < target {
				misses++
			}
			if ratio < least {
				t.Errorf("%s: %+v", result, s)
			}
		}
	}

	if misses > missesMax*runs {
		t.Errorf("%v of %v runs start under %v times the jobs of one cell", misses, runs, target)
	}
}

func backlogsOf(job int, weights ...cell.Weight) (tenants []sceneTenant) {
	for _, weight := range weights {
		tenants = append(tenants, sceneTenant{Job: job, Weight: weight})
	}
	return tenants
}

// Each tenant, and not only their total, starts about as many jobs as it would in one cell.
func TestCellsShareSeveralBudgets(t *testing.T) {
	both := sceneJob{[]int32{1, 1}, 500 * ms}
	firstOnly := sceneJob{[]int32{1, 0}, 500 * ms}
	eight := backlogsOf(0, slices.Repeat([]cell.Weight{1000}, 8)...)

	for name, s := range map[string]budgetScene{
		"a rate and connections": {
			Limits: []string{"10/s", "8"}, Jobs: []sceneJob{both},
			Tenants: backlogsOf(0, 1000, 2000, 3000, 1000),
		},
		"fewer units than cells": {Limits: []string{"3/s", "2"}, Jobs: []sceneJob{both}, Tenants: eight},
		"one unit of each":       {Limits: []string{"1/s", "1"}, Jobs: []sceneJob{both}, Tenants: eight},
		"weights on one unit": {
			Limits: []string{"20/s", "1"}, Jobs: []sceneJob{{both.Units, 100 * ms}},
			Tenants: backlogsOf(0, 1000, 2000),
		},
		"other jobs need only one budget": {
			Limits: []string{"20/s", "2"}, Jobs: []sceneJob{both, firstOnly},
			Tenants: slices.Concat(backlogsOf(0, 1000), backlogsOf(1, 1000), backlogsOf(0, 1000)),
		},
		"long jobs do not hoard a rate": {
			Limits: []string{"4/s", "1"}, Jobs: []sceneJob{{both.Units, 15 * time.Second}, firstOnly},
			Tenants: slices.Concat(backlogsOf(0, 1000), backlogsOf(1, 1000)),
		},
	} {
		t.Run(name, func(t *testing.T) {
			one := s.play(t, 1)
			for _, cells := range testenv.Size([]int{8}, []int{2, 4, 8}) {
				f := s.play(t, cells)
				fair := f.total() >= one.total()*85/100
				for i, started := range f.started {
					fair = fair && started >= one.started[i]*2/3
				}
				if !fair {
					t.Errorf("%d cells start %v jobs, and one starts %v", cells, f.started, one.started)
				}
			}
		})
	}
}

// A cell may lose its share of one budget while a job gathers the units of two.
func TestAJobWithoutAShareKeepsNoOtherUnits(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(20, "both", "sms", "db")
	sim.setBudget("db", "2", parseUnits("both=2", "db"))
	sim.setBudget("sms", "2", parseUnits("both=2", "sms"))
	sim.submit(500, batchJob("a", "sms"), 330*ms)
	sim.submit(500, batchJob("b", "db"), 470*ms)
	sim.submit(50, batchJob("c", "both"), 100*ms)
	for range 1000 {
		if sim.budgets.find("db").gatherer == nil {
			sim.runFor(10 * ms)
		}
	}

	sim.shares = []budget.Share{{Budget: sim.shares[0].Budget}, sim.shares[1]}
	sim.Budgets().Set(sim.shares)
	sim.started = nil
	sim.runFor(10 * time.Second)
	sim.wantStarts(map[string]int{"a": 60, "c": 0})
}

func generateBudgetScene(seed uint64) budgetScene {
	random := rand.New(rand.NewPCG(seed, 3))
	between := func(low, high float64) float64 { return low * math.Pow(high/low, random.Float64()) }
	s := budgetScene{seed: seed}

	for range 1 + random.IntN(3) {
		n := int(between(1, 40))
		s.Limits = append(s.Limits, []string{
			fmt.Sprint(n), fmt.Sprint(n), fmt.Sprint(n), fmt.Sprint(n, "/s"), fmt.Sprint(n, "/s"),
			fmt.Sprint(5*n, "/10s"), fmt.Sprint(30*n, "/m"), fmt.Sprint(5*n, "/10s unpaced"),
			fmt.Sprint(1000*n, " tokens/10s"), fmt.Sprint(n, "/s per tenant"), fmt.Sprint(n, "/s per key"),
		}[random.IntN(11)])
	}

	// The first operation needs every budget, and the others need some.
	for i := range 1 + random.IntN(3) {
		j := sceneJob{Run: time.Duration(between(0.1, 5) * float64(time.Second))}
		needed := 1 + random.IntN(1<<len(s.Limits)-1)
		for b, limit := range s.Limits {
			units := min(s.limit(b).Units, []int64{1, 1, 1, 1, 2}[random.IntN(5)])
			if strings.Contains(limit, "tokens") {
				units = 200
			}
			if i > 0 && needed>>b&1 == 0 {
				units = 0
			}
			j.Units = append(j.Units, int32(units))
		}
		s.Jobs = append(s.Jobs, j)
	}

	for i := range int(between(1, 10)) {
		weight := []cell.Weight{1000, 1000, 2000, 5000}[random.IntN(4)]
		s.Tenants = append(s.Tenants, sceneTenant{Job: i % len(s.Jobs), Weight: weight})
	}
	steady, load := random.IntN(2)*int(between(2, 13)), between(0.05, 0.3)
	for range steady {
		job := random.IntN(len(s.Jobs))
		s.Tenants = append(s.Tenants, sceneTenant{job, 1000, load * s.capacity(job) / float64(steady)})
	}
	return s
}

func (s budgetScene) limit(b int) cell.BudgetLimit {
	limit, err := cell.ParseBudgetLimit("limit", s.Limits[b])
	must(err)
	return limit
}

// capacity returns how many jobs of an operation the budgets allow in a second.
func (s budgetScene) capacity(job int) float64 {
	most := math.Inf(1)
	for b, units := range s.Jobs[job].Units {
		held := s.limit(b).Per
		if held == 0 {
			held = s.Jobs[job].Run
		}
		most = min(most, float64(s.limit(b).Units)/float64(units)/held.Seconds())
	}
	return most
}
