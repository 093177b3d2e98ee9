package sim

import (
	"testing"

	"github.com/fairlead/fairlead/cell/sched"
)

// The largest tenant needs more slots than the floor leaves, although all of the work fits.
func TestSteadyTenantKeepsUpOnFewSlots(t *testing.T) {
	for _, c := range []struct {
		slots, tenants           int
		largest, others, waitMax float64 // jobs of a second per second, and the p95
	}{
		{slots: 4, tenants: 5, largest: 2.2, others: 0.8, waitMax: 5},
		{slots: 8, tenants: 10, largest: 4.08, others: 2.72, waitMax: 3},
	} {
		s := newScene(1)
		s.shape = shape{Name: "steady", Slots: c.slots, Run: 1, To: 1800}
		s.poisson(1/c.largest, func(at float64) { s.add(cohortLargest, "acme", "work", at, 1) })
		s.poisson(1/c.others, func(at float64) {
			s.add(cohortSmall, everyday(s.random.IntN(c.tenants), "work").Tenant, "work", at, 1)
		})
		s.addOthers()

		if x := s.result(t, sched.IsolationBalanced); x.Largest.P95 > c.waitMax || x.Small.P95 > 1 {
			t.Errorf("on %d slots, the largest waits %.1f s and the others %.1f s, want %.0f s and 1 s",
				c.slots, x.Largest.P95, x.Small.P95, c.waitMax)
		}
	}
}
