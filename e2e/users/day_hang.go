package users

import (
	"time"
)

// HangDay returns the plan of a day on which one provider stops responding for 25 seconds. Its
// operation is a small part of the work, but its jobs would soon hold every slot.
func HangDay(seed uint64) *Plan {
	const run = 400 * time.Millisecond

	g := newDay(seed, 16)
	invoice, message := dayOrder(run), dayOrder(run)
	message.Operation = ordinaryOperations()[1]
	g.plan.troubles = append(g.plan.troubles, trouble{
		Begin: 15 * time.Second, End: 40 * time.Second,
		operation: message.Operation, mishap: hangs,
	})

	// The tenants of each kind have one operation, so that the comparison shows who pays.
	for i, kind := range []struct {
		trait string
		job   order
		gap   float64 // the mean time between a tenant's jobs, in seconds
	}{
		{"needs no provider", invoice, 1},
		{"calls the provider", message, 4},
	} {
		for range g.count(8, 10) {
			t := g.addDayTenant(i+1, CellA, "hang day", kind.trait)
			for at := g.seconds(0, 2); at < Length; at += g.seconds(kind.gap/2, 3*kind.gap/2) {
				g.addDayWave(t, at, 1, kind.job)
			}
		}
	}
	return g.plan
}
