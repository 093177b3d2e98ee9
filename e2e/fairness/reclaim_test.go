package fairness

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/tree"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// TestClassReclaimsItsSlots has one class borrow while the other's jobs arrive at random. A class
// with jobs gets its nominal slots within the longest borrowing job or, for preemptible jobs,
// within PreemptAfter plus the time to stop. Preemption takes no more than is due and nothing from
// a class at its nominal share, and preempted jobs keep their position.
func TestClassReclaimsItsSlots(t *testing.T) {
	cases(t, 20, func(t *rapid.T) {
		cfg := quickConfig()
		preempts := rapid.Bool().Draw(t, "preempts")
		stop := time.Duration(rapid.IntRange(0, 10).Draw(t, "stop")) * time.Millisecond
		for i := range cfg.Bulkheads {
			b := &cfg.Bulkheads[i]
			b.NominalParts = rapid.Int64Range(1, 5).Draw(t, "parts")
			b.LendAfter = time.Duration(rapid.IntRange(0, 1).Draw(t, "lend after")*rapid.IntRange(1,
				50).Draw(t, "ms")) * time.Millisecond
			if preempts {
				b.PreemptAfter = time.Duration(rapid.IntRange(1, 20).Draw(t,
					"preempt after")) * time.Millisecond
			}
		}
		w := newSimulation(t, cfg, rapid.Uint64().Draw(t, "seed"))
		w.stop = stop
		slots := rapid.IntRange(2, 10).Draw(t, "slots")
		w.pool(slots, "op")
		longest := time.Duration(rapid.IntRange(5, 200).Draw(t, "longest")) * time.Millisecond
		b := &alternatingLoad{w: w, t: t, longest: longest, stop: stop}
		for _, class := range cell.Classes() {
			id := cell.TenantID("of-" + class.String())
			w.tenant(tenancy.TenantPolicy{Tenant: id, Weight: 1000})
			b.submitBursts(cell.Lane{Tenant: id, Class: class}, preempts)
		}
		w.check = b.checkInvariants
		w.revoking = b.revoking
		w.runFor(2 * time.Second)
	})
}

// alternatingLoad simulates two classes that alternate between busy and idle.
type alternatingLoad struct {
	w             *simulation
	t             *rapid.T
	longest, stop time.Duration
	// when the busy class fell below its share, or 0
	below [2]cell.Instant
}

func (b *alternatingLoad) submitBursts(lane cell.Lane, preemptible bool) {
	w := b.w
	for range 1 + w.rng.IntN(30) {
		j := &job{run: time.Duration(1+w.rng.Int64N(int64(b.longest)/1e6)) * time.Millisecond}
		j.Lane, j.Cost, j.Preemptible = lane, honest(j.run), preemptible
		w.add(j)
	}
	w.at(w.now.Add(time.Duration(w.rng.Int64N(3*int64(b.longest)))), rankArrive, func() {
		b.submitBursts(lane, preemptible)
	})
}

func (b *alternatingLoad) waiting(i int) int64 {
	n := int64(0)
	for _, j := range b.w.waits { // order-free: a count
		if j.Lane.Class.Index() == i {
			n++
		}
	}
	return n
}

// bound is how long a class with waiting jobs may have less than its nominal share.
func (b *alternatingLoad) bound(i int) time.Duration {
	if p := b.w.cfg.Bulkheads[i].PreemptAfter; p > 0 {
		return min(b.longest, p+b.stop)
	}
	return b.longest
}

func (b *alternatingLoad) checkInvariants() {
	w := b.w
	if err := w.held(); err != nil {
		b.t.Fatalf("at %v: %v", w.now.Sub(epoch), err)
	}
	for i, c := range cell.Classes() {
		u := w.s.Query().Use(c)
		if b.waiting(i) == 0 || u.Used >= u.Nominal {
			b.below[i] = 0
			continue
		}
		if b.below[i] == 0 {
			b.below[i] = w.now
		}
		if late := w.now.Sub(b.below[i]); late > b.bound(i) {
			b.t.Fatalf("at %v: %v has had %d of its %d slots for %v with %d jobs waiting, limit %v",
				w.now.Sub(epoch), c, u.Used, u.Nominal, late,
				b.waiting(i), b.bound(i))
		}
	}
}

// revoking checks the jobs that the scheduler preempts, given those that are already stopping.
func (b *alternatingLoad) revoking(named []*run, stopping int64) {
	w := b.w
	if len(named) == 0 {
		return
	}
	i := named[0].job.Lane.Class.Index()
	victim, owner := w.s.Query().Use(cell.Classes()[i]), w.s.Query().Use(cell.Classes()[1-i])
	n := int64(len(named)) + stopping
	for _, r := range named {
		if r.job.Lane.Class.Index() != i {
			b.t.Fatalf("both classes must return slots at the same time")
		}
	}
	switch {
	case victim.Used-n < victim.Nominal:
		b.t.Fatalf("%d of %d slots were preempted, although the class owns %d",
			n, victim.Used, victim.Nominal)
	case n > owner.Nominal-owner.Used:
		b.t.Fatalf("%d slots were preempted for a class that uses %d of its %d",
			n, owner.Used, owner.Nominal)
	case n > b.waiting(1-i):
		b.t.Fatalf("%d slots were preempted for %d waiting jobs", n, b.waiting(1-i))
	}
}

// TestVictimsKeepTheirReservation has a class return borrowed slots. Other tenants' jobs are
// preempted first, so a tenant keeps its reserved slots.
func TestVictimsKeepTheirReservation(t *testing.T) {
	cases(t, 20, func(t *rapid.T) {
		cfg := quickConfig()
		cfg.Bulkheads[0].NominalParts, cfg.Bulkheads[1].NominalParts = 1, 1
		cfg.Bulkheads[0].PreemptAfter = 5 * time.Millisecond
		w := newSimulation(t, cfg, rapid.Uint64().Draw(t, "seed"))
		half := rapid.IntRange(2, 5).Draw(t, "half")
		w.pool(2*half, "op")
		own := rapid.IntRange(1, half).Draw(t, "reserved slots")
		w.tenant(tenancy.TenantPolicy{Tenant: "owner", Weight: 1000})
		w.tenant(tenancy.TenantPolicy{
			Tenant: "victim", Weight: 1000, Reservation: [2]cell.Rate{0, cell.Rate(own) * slot},
		})
		w.tenant(tenancy.TenantPolicy{
			Tenant: "other",
			Weight: rapid.SampledFrom([]cell.Weight{100, 1000, 5000}).Draw(t, "weight"),
		})
		length := 30 * time.Millisecond
		for _, id := range []cell.TenantID{"victim", "other"} {
			c := &tenantLoad{
				policy: tenancy.TenantPolicy{Tenant: id}, least: length, most: length,
				declares: honest,
			}
			for range 4 * half {
				j := c.job(w, cell.ClassBatch)
				j.Preemptible = true
				c.follow(w, j)
				w.add(j)
			}
		}
		w.runFor(time.Duration(rapid.IntRange(100, 300).Draw(t, "before")) * time.Millisecond)
		w.revoking = func(named []*run, _ int64) {
			gone := map[*run]bool{}
			for _, r := range named {
				gone[r] = true
			}
			for _, r := range named {
				if r.tier != tree.TierReserved {
					continue
				}
				for _, o := range w.runs { // order-free: any will do
					if o.job.Lane.Class == cell.ClassBatch && o.tier != tree.TierReserved &&
						o.job.Preemptible && !gone[o] && !o.stopping {
						t.Fatalf("%s lost a reserved slot while %s kept a borrowed one",
							r.job.Lane.Tenant, o.job.Lane.Tenant)
					}
				}
			}
		}
		for range half {
			j := &job{run: time.Second}
			j.Lane, j.Cost = cell.Lane{Tenant: "owner", Class: cell.ClassInteractive}, honest(j.run)
			w.add(j)
		}
		from := w.now.Add(100 * time.Millisecond)
		w.runFor(900 * time.Millisecond)
		got, want := w.served(from, w.now, of("victim")), due(cell.Rate(own)*slot, w.now.Sub(from))
		if got < want-3*length {
			t.Fatalf("after the owner reclaimed its slots, the tenant got %v of its reserved %v",
				got, want)
		}
	})
}

// follow submits an identical job whenever a job finishes.
func (c *tenantLoad) follow(w *simulation, j *job) {
	j.done = func(*run) {
		next := c.job(w, j.Lane.Class)
		next.Preemptible = j.Preemptible
		c.follow(w, next)
		w.add(next)
	}
}
