package users

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/e2e/ledger"
)

// SteadyDay returns the plan of a day without a flood or a fault. Its tenants keep most slots busy,
// and the first of them has over half of the work.
func SteadyDay(seed uint64) *Plan {
	g := &generator{dice: newDice(seed, 0), plan: &Plan{Seed: seed}}
	g.plan.Site = Site{Cells: map[string]int{CellA: 3}}
	g.slots = rotate(seed, 16, 8, 4)
	g.plan.workers = []int{g.slots / 2, g.slots / 2}

	load := float64(g.slots*g.count(75, 88)) / 100
	dominant := load * float64(g.count(55, 80)) / 100
	g.addSteadyTenant(1, "dominant", dominant)

	others := g.count(4, 10)
	for range others {
		g.addSteadyTenant(2, "small", (load-dominant)/float64(others))
	}
	return g.plan
}

// addSteadyTenant adds a tenant whose jobs arrive at random, and keep some slots busy on average.
func (g *generator) addSteadyTenant(cohort int, size string, slots float64) {
	const run = 0.4 // seconds, on average

	t := &tenant{cohort: cohort}
	t.Name = fmt.Sprintf("tenant-%02d", len(g.plan.tenants)+1)
	t.Cell = CellA
	t.Weight = 1
	t.Traits = []string{"steady day", size}

	for at := g.seconds(0, 2); at < Length; {
		g.jobs++
		o := &order{work: work{steps: 1, stepTime: g.seconds(run/2, 3*run/2)}}
		o.Request = ledger.Request{
			Name: fmt.Sprintf("job-%04d", g.jobs), Tenant: t.Name, Operation: ordinaryOperations()[0],
			Attempts: 3, BackoffMax: time.Second,
		}
		t.waves = append(t.waves, wave{at: at, orders: []*order{o}})
		at += time.Duration(g.ExpFloat64() * run / slots * float64(time.Second))
	}
	g.plan.tenants = append(g.plan.tenants, t)
}
