package fairness

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// reservationCheck checks that a backlogged tenant is charged at its reserved rate over every
// interval. Its tag is at most X behind (see waits_test.go) and one job ahead, so over a time t it
// is charged at least r (t - X) - M. Other tenants' overruns are charged only when known, so one
// job per slot may be that late. If its organization has a limit, each of the organization's jobs
// blocks it for its cost at that rate, which adds one job and one overrun per slot.
type reservationCheck struct {
	rate    float64 // in slots
	late    float64 // X, in microseconds
	most    float64 // M
	charged float64
	ahead   float64 // the most that it was ahead of r t
	begun   cell.Instant
}

func (p *reservationCheck) check(now cell.Instant) (short float64, ok bool) {
	gone := float64(now.Sub(p.begun).Microseconds()) * p.rate
	p.ahead = max(p.ahead, p.charged-gone)
	short = p.ahead - (p.charged - gone)
	return short, short <= p.rate*p.late+p.most
}

// TestReservationsAreDelivered checks reservations over every interval, against floods, credit,
// understated costs and borrowing by the other class.
func TestReservationsAreDelivered(t *testing.T) {
	cases(t, 20, func(t *rapid.T) {
		load := drawWorkload(t)
		cfg := quickConfig()
		borrowed := time.Duration(0)
		if rapid.Bool().Draw(t, "another class") {
			// The batch class gets nine tenths of the slots, which exceeds all reservations.
			cfg.Bulkheads[load.class.Index()].NominalParts = 9
			borrowed = time.Duration(rapid.IntRange(1, 20).Draw(t, "borrowed")) * time.Millisecond
		}
		w := newSimulation(t, cfg, rapid.Uint64().Draw(t, "seed"))
		watched := map[cell.TenantID]*reservationCheck{}
		for _, c := range load.tenants {
			c.demand = 0
			switch r := c.policy.Reservation[load.class.Index()]; {
			case r > 0:
				watched[c.policy.Tenant] = &reservationCheck{
					rate: float64(r) / float64(slot), most: float64(c.most.Microseconds()),
				}
			case rapid.Bool().Draw(t, "credit"):
				c.policy.Credit = tenancy.Credit{
					Max: 5_000_000, Refill: slot / 10, Extra: cell.Rate(load.slots) * slot,
				}
			default:
				c.declares = func(run time.Duration) cell.Cost { return honest(run) / 10 }
			}
		}
		w.pool(load.slots, "op")
		load.start(w)
		if borrowed > 0 {
			load.borrow(w, borrowed)
		}
		for _, c := range load.tenants {
			if p := watched[c.policy.Tenant]; p != nil {
				p.begun, p.late = w.now, load.lateness(w, borrowed)+load.blocked(c)
			}
		}
		w.granted = func(r *run) {
			if p := watched[r.job.Lane.Tenant]; p != nil && r.job.Lane.Class == load.class {
				p.charged += float64(r.charged)
			}
		}
		w.check = func() {
			for id, p := range watched { // order-free: each for itself
				if short, ok := p.check(w.now); !ok {
					t.Fatalf("at %v: %s is %.0f us short of its reservation, "+
						"more than %.0f late and a job",
						w.now.Sub(epoch), id, short, p.late)
				}
			}
		}
		w.runFor(3 * time.Second)
	})
}

// lateness returns X, the maximum lag of a tag.
func (l *workload) lateness(w *simulation, borrowed time.Duration) float64 {
	i := l.class.Index()
	m, jobs, reserved := float64(max(l.longest(), borrowed).Microseconds()), 0.0, 0.0
	for _, c := range l.tenants {
		if r := c.policy.Reservation[i]; r > 0 {
			jobs++
			reserved += float64(r) / float64(slot)
		}
	}
	for _, o := range l.orgs {
		if r := o.Reservation[i]; r > 0 {
			jobs++
			reserved += float64(r) / float64(slot)
		}
	}
	slots := float64(l.slots)
	return m + (2*float64(w.cfg.Bulkheads[i].Burst.Microseconds())*reserved+jobs*m)/slots + m
}

// blocked is the longest time that an organization's limit may block a tenant, in microseconds.
func (l *workload) blocked(c *tenantLoad) float64 {
	for _, o := range l.orgs {
		if o.Organization == c.policy.Organization && o.Limit > 0 {
			return float64(l.slots+1) * float64(l.longest().Microseconds()) * float64(slot) /
				float64(o.Limit)
		}
	}
	return 0
}

// borrow floods the other class, which then borrows all that it can.
func (l *workload) borrow(w *simulation, run time.Duration) {
	b := &tenantLoad{
		policy: tenancy.TenantPolicy{Tenant: "borrower", Weight: 1000}, least: run, most: run,
		declares: honest,
	}
	w.tenant(b.policy)
	for range 2 * l.slots {
		b.replace(w, cell.ClassInteractive)
	}
}
