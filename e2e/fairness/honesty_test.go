package fairness

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// TestUnderstatedCostGainsNothing has backlogged tenant A declare far too little or too much, while
// B is honest. Both get half, whether costs are learned or each job has a new operation.
func TestUnderstatedCostGainsNothing(t *testing.T) {
	cases(t, 6, func(t *rapid.T) {
		w := newSimulation(t, quickConfig(), rapid.Uint64().Draw(t, "seed"))
		w.learnCosts = rapid.Bool().Draw(t, "learns")
		slots := rapid.IntRange(1, 6).Draw(t, "slots")
		ops := []cell.Operation{"op"}
		for n := range 50 {
			ops = append(ops, cell.Operation(fmt.Sprintf("new-%02d", n)))
		}
		w.pool(slots, ops...)
		percent := rapid.SampledFrom([]int64{1, 10, 50, 300, 1000}).Draw(t, "percent")
		a := &tenantLoad{
			policy: tenancy.TenantPolicy{Tenant: "a", Weight: 1000},
			declares: func(run time.Duration) cell.Cost {
				return max(1, honest(run)*cell.Cost(percent)/100)
			},
		}
		b := &tenantLoad{policy: tenancy.TenantPolicy{Tenant: "b", Weight: 1000}, declares: honest}
		for _, c := range []*tenantLoad{a, b} {
			c.least = time.Duration(rapid.Int64Range(500, 8000).Draw(t, "least")) * time.Microsecond
			c.most = c.least * time.Duration(rapid.Int64Range(1, 3).Draw(t, "spread"))
			w.tenant(c.policy)
			for range 2 * slots {
				c.replace(w, cell.ClassBatch)
			}
		}
		w.runFor(time.Second)
		from := w.now
		w.runFor(4 * time.Second)
		got, all := w.served(from, w.now, of("a")), w.served(from, w.now, of("a", "b"))
		// Allow for one job per slot at each end of the interval.
		slack := time.Duration(2*slots) * max(a.most, b.most)
		if off := (got - all/2).Abs(); off > max(all/200, slack) {
			t.Fatalf("a has %v of %v, which is %v beyond half; slack %v", got, all, off, slack)
		}
	})
}

// TestUnderstatedBurstsGainLittle covers a rival whose queue is briefly empty. A sends bursts and
// declares a tenth of its cost. B has four jobs on four slots, and pauses for 20 microseconds
// between them. A's share stays within the stated bound, with and without learned costs.
func TestUnderstatedBurstsGainLittle(t *testing.T) {
	for name, c := range map[string]struct {
		learnCosts bool
		most       float64 // slots of four
	}{"learned": {true, 2.1}, "not learned": {false, 2.2}} {
		t.Run(name, func(t *testing.T) {
			w := newSimulation(t, quickConfig(), 5)
			w.learnCosts = c.learnCosts
			w.pool(4, "op")
			a := &tenantLoad{
				policy: tenancy.TenantPolicy{Tenant: "a", Weight: 1000},
				least:  4 * time.Millisecond, most: 4 * time.Millisecond,
				declares: func(run time.Duration) cell.Cost { return honest(run) / 10 },
			}
			b := &tenantLoad{
				policy: tenancy.TenantPolicy{Tenant: "b", Weight: 1000},
				least:  4 * time.Millisecond, most: 4 * time.Millisecond, declares: honest,
			}
			w.tenant(a.policy)
			w.tenant(b.policy)
			for range 8 {
				a.replace(w, cell.ClassBatch)
			}
			var think func()
			think = func() {
				j := b.job(w, cell.ClassBatch)
				j.done = func(*run) { w.at(w.now.Add(20*time.Microsecond), rankArrive, think) }
				w.add(j)
			}
			for range 4 {
				think()
			}
			w.runFor(time.Second)
			from := w.now
			w.runFor(10 * time.Second)
			got := float64(w.served(from, w.now, of("a"))) / float64(w.now.Sub(from))
			if got > c.most {
				t.Fatalf("a has %.2f slots", got)
			}
		})
	}
}

// TestNewcomerStarvesNoTenant has two tenants that declare a tenth of their cost and are sometimes
// alone, so they build up debt. A backlogged third tenant must not starve them. A lone flow keeps a
// debt of eight of its largest jobs, and while it repays that, each other tenant may get as much
// plus one turn: thirty jobs in all.
func TestNewcomerStarvesNoTenant(t *testing.T) {
	cases(t, 20, func(t *rapid.T) {
		w := newSimulation(t, quickConfig(), rapid.Uint64().Draw(t, "seed"))
		slots := rapid.IntRange(1, 4).Draw(t, "slots")
		w.pool(slots, "op")
		length := time.Duration(rapid.IntRange(1, 8).Draw(t, "length")) * time.Millisecond
		tenth := func(d time.Duration) cell.Cost { return max(1, honest(d)/10) }
		for _, id := range []cell.TenantID{"a", "b"} {
			c := &tenantLoad{
				policy: tenancy.TenantPolicy{Tenant: id, Weight: 1000}, least: length, most: length,
				declares: tenth,
			}
			w.tenant(c.policy)
			think := time.Duration(rapid.Int64Range(1, 100).Draw(t, "think")) * time.Microsecond
			var again func()
			again = func() {
				j := c.job(w, cell.ClassBatch)
				j.done = func(*run) { w.at(w.now.Add(think), rankArrive, again) }
				w.add(j)
			}
			for range rapid.IntRange(1, slots).Draw(t, "jobs at once") {
				again()
			}
		}
		w.runFor(time.Second)
		newcomer := &tenantLoad{
			policy: tenancy.TenantPolicy{Tenant: "c", Weight: 1000}, least: length, most: length,
			declares: honest,
		}
		w.tenant(newcomer.policy)
		for range 2 * slots {
			newcomer.replace(w, cell.ClassBatch)
		}
		bound := 30 * length
		w.granted = func(r *run) {
			if wait := w.now.Sub(r.ready); r.job.Lane.Tenant != "c" && wait > bound {
				t.Fatalf("%s waited %v after a new tenant arrived, want at most %v",
					r.job.Lane.Tenant, wait, bound)
			}
		}
		w.runFor(time.Second)
		for id := range w.books { // order-free: each for itself
			if w.served(w.now.Add(-time.Second), w.now, of(id)) == 0 {
				t.Fatalf("%s was not served for a second", id)
			}
		}
	})
}
