package users

import (
	"fmt"
	"time"
)

// A day is a plan in which tenants compete for one resource: slots, a provider or a disk. No machine
// fails, so two runs of a day differ little, and a comparison of releases sees a small change.

// newDay returns the generator of a day on one replica.
func newDay(seed uint64, slots int) *generator {
	plan := &Plan{
		Seed: seed, Site: Site{Cells: map[string]int{CellA: 1}},
		workers: []int{slots / 2, slots / 2},
	}
	return &generator{dice: newDice(seed, 0), plan: plan, slots: slots}
}

// addDayTenant adds a tenant that has no jobs yet.
func (g *generator) addDayTenant(cohort int, cell string, traits ...string) *tenant {
	t := &tenant{cohort: cohort}
	t.Name = fmt.Sprintf("tenant-%02d", len(g.plan.tenants)+1)
	t.Cell = cell
	t.Weight = 1
	t.Traits = traits

	g.plan.tenants = append(g.plan.tenants, t)
	return t
}

// dayOrder returns the model of a job that succeeds after the given time.
func dayOrder(runTime time.Duration) order {
	return order{
		Operation: ordinaryOperations()[0], Attempts: 3, BackoffMax: time.Second,
		steps: 1, stepTime: runTime,
	}
}

// addDayWave lets the tenant submit copies of the model in one call.
func (g *generator) addDayWave(t *tenant, at time.Duration, copies int, model order) {
	t.waves = append(t.waves, wave{at: at, orders: g.dayOrders(t, copies, model)})
}

// dayOrders returns copies of the model, each with its own name.
func (g *generator) dayOrders(t *tenant, copies int, model order) []*order {
	var orders []*order
	for range copies {
		g.jobs++
		o := model
		o.Name = fmt.Sprintf("job-%04d", g.jobs)
		o.Tenant = t.Name
		orders = append(orders, &o)
	}
	return orders
}
