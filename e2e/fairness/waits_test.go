package fairness

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// The longest wait of a tenant with one job at a time, in a saturated cell of W slots. Let M be the
// longest run, b the burst, r the sum of the other tenants' reservations and x the sum of their
// credit spending rates, in slots. During a wait t, the others are charged at most
//
//   - r (t + 2b), plus M for each tenant with a reservation. A tag is at most 2b behind (rule 5),
//     and at most one job ahead of the clock.
//   - x (t + b), plus M for each tenant that spends credit. The tag K starts at most b behind.
//   - B from the shared slots. By the bound between two flows, B is the sum of w (2Q + M/wi) + M
//     over the other flows at each level.
//
// The slots run that work and the jobs that had already started, so W t <= W M + that sum, which
// gives the bound below. A tenant within its reservation waits only for reservations with earlier
// tags, at most 2b earlier: M + (2b r + M each) / W.

// quiet is a tenant with one job at a time.
type quiet struct {
	*tenantLoad
	waited time.Duration // the longest
	served int
}

// ask adds a job, and the next one between think and think + 20 ms after it finishes.
func (q *quiet) ask(x *simulation, class cell.Class, think time.Duration) {
	j := q.job(x, class)
	j.done = func(r *run) {
		q.served++
		q.waited = max(q.waited, r.at.Sub(r.ready))
		x.at(x.now.Add(think+time.Duration(x.rng.Int64N(20e6))), rankArrive, func() {
			q.ask(x, class, think)
		})
	}
	x.add(j)
}

// TestQuietTenantWaitIsBounded checks a quiet tenant's wait during floods, with and without a
// reservation.
func TestQuietTenantWaitIsBounded(t *testing.T) {
	cases(t, 15, func(t *rapid.T) {
		load := drawWorkload(t)
		for _, c := range load.tenants {
			c.demand = 0
			if rapid.IntRange(0, 4).Draw(t, "credit") == 0 {
				c.policy.Credit = tenancy.Credit{
					Max: 2_000_000, Refill: slot / 50, Extra: slot / 20,
				}
			}
		}
		q := &quiet{tenantLoad: load.tenants[0]}
		q.policy.Limit, q.policy.Credit = 0, tenancy.Credit{}
		w := newSimulation(t, quickConfig(), rapid.Uint64().Draw(t, "seed"))
		load.tenants = load.tenants[1:]
		for i := range load.orgs { // an organization's limit could block it
			if load.orgs[i].Organization == q.policy.Organization {
				load.orgs[i].Limit = 0
			}
		}
		w.pool(load.slots, "op")
		for _, o := range load.orgs {
			w.organization(o)
		}
		w.tenant(q.policy)
		load.start(w)
		w.runFor(200 * time.Millisecond)
		think := time.Duration(0)
		bound := load.waitBound(w, q)
		if r := q.policy.Reservation[load.class.Index()]; r > 0 {
			// The tenant's demand is below its reservation, so its tag never blocks it.
			think = time.Duration(float64(q.most) * float64(slot) / float64(r))
		}
		q.ask(w, load.class, think)
		w.runFor(4 * time.Second)
		if q.served == 0 || q.waited > bound {
			t.Fatalf("the longest wait is %v, want at most %v; %d jobs were served",
				q.waited, bound, q.served)
		}
	})
}

// waitBound is the bound above.
func (l *workload) waitBound(w *simulation, q *quiet) time.Duration {
	i := l.class.Index()
	longest := max(l.longest(), q.most)
	m := float64(longest.Microseconds())
	slots := float64(l.slots)
	b := float64(w.cfg.Bulkheads[i].Burst.Microseconds())
	quantum := float64(w.cfg.Quantum)
	reserved, spends, jobs := 0.0, 0.0, 0.0
	whole := map[cell.OrganizationID]bool{}
	for _, o := range l.orgs {
		if r := o.Reservation[i]; r > 0 {
			whole[o.Organization] = true
			reserved += float64(r) / float64(slot)
			jobs++
		}
	}
	for _, c := range l.tenants {
		if r := c.policy.Reservation[i]; r > 0 {
			jobs++
			if !whole[c.policy.Organization] {
				reserved += float64(r) / float64(slot)
			}
		}
		if c.policy.Credit.Extra > 0 {
			jobs++
			spends += float64(c.policy.Credit.Extra) / float64(slot)
		}
	}
	if r := q.policy.Reservation[i]; r > 0 {
		return micros(m + (2*b*reserved+jobs*m)/slots)
	}
	shared := l.sharedBound(q, quantum, m)
	return micros((slots*m + reserved*2*b + spends*b + jobs*m + shared) /
		(slots - reserved - spends))
}

func micros(f float64) time.Duration { return time.Duration(f) * time.Microsecond }

// sharedBound is B above: the most that other flows get from the shared tier while a job of cost m
// waits.
func (l *workload) sharedBound(q *quiet, quantum, m float64) float64 {
	weight := func(w cell.Weight) float64 { return float64(w) / 1000 }
	own, before := weight(q.policy.Weight), 0.0
	var org *tenancy.OrganizationPolicy
	for i := range l.orgs {
		if l.orgs[i].Organization == q.policy.Organization {
			org = &l.orgs[i]
		}
	}
	for _, c := range l.tenants {
		if c.policy.Organization == q.policy.Organization && org != nil {
			before += weight(c.policy.Weight)*(2*quantum+m/own) + m
		}
	}
	if org != nil { // its siblings' service counts for the organization
		own = weight(org.Weight)
	}
	all := before
	for _, c := range l.tenants {
		if c.policy.Organization == "" {
			all += weight(c.policy.Weight)*(2*quantum+(m+before)/own) + m
		}
	}
	for _, o := range l.orgs {
		if o.Organization != q.policy.Organization {
			all += weight(o.Weight)*(2*quantum+(m+before)/own) + m
		}
	}
	return all
}
