package users

import "time"

// SteadyDay returns the plan of a day without a flood or a fault. Its tenants keep most slots busy,
// and the first of them has over half of the work.
func SteadyDay(seed uint64) *Plan {
	g := newDay(seed, rotate(seed, 16, 8, 4))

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

	t := g.addDayTenant(cohort, CellA, "steady day", size)
	for at := g.seconds(0, 2); at < Length; {
		g.addDayWave(t, at, 1, dayOrder(g.seconds(run/2, 3*run/2)))
		at += time.Duration(g.ExpFloat64() * run / slots * float64(time.Second))
	}
}
