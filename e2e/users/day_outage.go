package users

import (
	"time"

	"github.com/fairlead/fairlead/e2e/ledger"
)

// OutageDay returns the plan of a day on which providers reject every call for 20 seconds. Each
// tenant has too few jobs to show that by itself. The tenants of each provider have a different
// history with it, which the cell may take into account.
func OutageDay(seed uint64) *Plan {
	g := newDay(seed, 16)
	outage := ledger.Span{Begin: 18 * time.Second, End: 38 * time.Second}

	for i, history := range []struct {
		trait string
		jobs  []mishap // what happened to the first attempt of each earlier job
	}{
		{"new", nil},
		{"accepted before", []mishap{unharmed}},
		{"rejected and then accepted", []mishap{rejected, unharmed}},
		{"accepted and then rejected", []mishap{unharmed, rejected}},
	} {
		job := dayOrder(20 * time.Millisecond)
		job.Operation = ordinaryOperations()[i]
		g.plan.troubles = append(g.plan.troubles,
			trouble{Span: outage, operation: job.Operation, mishap: rejected})

		for range g.count(8, 10) {
			t := g.addDayTenant(i+1, CellA, "outage day", history.trait)
			for n, m := range history.jobs {
				earlier := job
				earlier.mishap = m
				earlier.mishaps = 1
				earlier.pause = providerPause
				g.addDayWave(t, time.Duration(n)*7*time.Second+g.seconds(2, 6), 1, earlier)
			}
			g.addDayWave(t, outage.Begin+g.seconds(1, 1.5), g.count(2, 4), job)
		}
	}
	return g.plan
}
