package fairness

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// TestSpreadingGainsNothing has A use as many concurrency keys, operations, priorities and offer
// sets as possible, while B uses one of each. Both get half.
func TestSpreadingGainsNothing(t *testing.T) {
	for _, c := range []struct{ keys, operations, sets int }{
		{1, 1, 1},
		{20, 1, 1},
		{1000, 1, 1},
		{1, 20, 1},
		{1, 1000, 1},
		{1, 1, 2},
		{1, 1, 20},
		{1, 1, 60},
		{1000, 1000, 20},
		{20, 20, 60},
	} {
		t.Run(fmt.Sprintf("keys=%d/operations=%d/sets=%d", c.keys, c.operations, c.sets),
			func(t *testing.T) {
				if c.sets > 2 || c.keys+c.operations > 1000 {
					testenv.NeedFull(t, "the scenario is large")
				}
				cases(t, 1, func(t *rapid.T) { spread(t, c.keys, c.operations, c.sets) })
			})
	}
}

func spread(t *rapid.T, keys, operations, sets int) {
	w := newSimulation(t, quickConfig(), rapid.Uint64().Draw(t, "seed"))
	a := &tenantLoad{policy: tenancy.TenantPolicy{Tenant: "a", Weight: 1000}, declares: honest}
	b := &tenantLoad{policy: tenancy.TenantPolicy{Tenant: "b", Weight: 1000}, declares: honest}
	for _, c := range []*tenantLoad{a, b} {
		c.least = time.Duration(rapid.Int64Range(500, 3000).Draw(t, "least")) * time.Microsecond
		c.most = 2 * c.least
		w.tenant(c.policy)
	}
	// A has its own operation in each set, and more. B's operation is offered by all workers.
	var names []cell.Operation
	for n := range operations {
		names = append(names, cell.Operation(fmt.Sprintf("a-%04d", n)))
	}
	slots := max(4, sets)
	for s := range sets {
		ops := []cell.Operation{"op", cell.Operation(fmt.Sprintf("of-set-%02d", s))}
		for i := s; i < operations && len(ops) < 60; i += max(1, sets) {
			ops = append(ops, names[i])
		}
		w.pool(slots/sets, ops...)
	}
	var more func(n int)
	more = func(n int) { // replaces finished jobs, so that no queue empties
		j := a.job(w, cell.ClassBatch)
		j.Priority = int32(n % 5)
		if keys > 1 {
			j.Keys = []cell.ConcurrencyKey{{Key: fmt.Sprint("key-", n%keys), Max: int64(slots)}}
		}
		switch {
		case sets > 1 && n%2 == 0:
			j.Operation = cell.Operation(fmt.Sprintf("of-set-%02d", n/2%sets))
		case operations > 1:
			j.Operation = names[n%min(operations, 58)]
		}
		j.done = func(*run) { more(n) }
		w.add(j)
	}
	for n := range 8*slots + 2*operations {
		more(n)
	}
	// The number of jobs is about the same for any number of slots.
	period := 10_000 / time.Duration(slots) * (a.least + b.least)
	w.runFor(period / 10)
	first := w.now
	for range 3 * slots {
		b.replace(w, cell.ClassBatch)
	}
	from := first.Add(period / 10)
	w.runFor(period)
	got := w.served(from, w.now, of("b"))
	share := 100 * float64(got) / float64(w.served(from, w.now, of("a", "b")))
	if share < 49 || share > 51 {
		t.Fatalf("b got %.2f %% against a tenant that spreads its work, want 50", share)
	}
	for _, r := range w.past {
		if r.job.Lane.Tenant == "b" {
			if wait := r.at.Sub(first); wait > 4*a.most {
				t.Fatalf("b waited %v for its first start", wait)
			}
			break
		}
	}
}
