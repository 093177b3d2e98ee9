package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Six jobs of 2 s arrive in each second, on workers that a flood shares. They wait for slots, but
// further slots would start no more of them than their budget allows.
func TestABacklogWantsNoMoreSlotsThanItsBudgetCanFill(t *testing.T) {
	for name, c := range map[string]struct {
		limit       string
		slots       int
		least, most int64
		imported    int // by the flood's tenant, under the same budget
	}{
		"a low rate":         {"1/s", 3, 2, 6, 0},
		"a rate by the hour": {"7200/h", 3, 4, 10, 0},
		"an ample rate":      {"10/s", 4, 20, 30, 0},
		"a very high rate":   {"1000/s", 4, 100, 1000, 0},
		"beside an import":   {"10/s", 4, 15, 30, 3000},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSimulation(t, DefaultConfig(), engine.DefaultLimits(), 1)
			w.unchecked = true
			x := &incident{manualMigration: &manualMigration{simulation: w, t: t}}
			k := w.worker("w", c.slots, 0)
			k.offer, k.every = []cell.Operation{"op", "export"}, 3*time.Second
			k.start()

			tenant := func(n int) cell.TenantID { return cell.TenantID(fmt.Sprint("t", n)) }
			for n := range 7 {
				w.tenant(tenancy.TenantPolicy{Tenant: tenant(n), Weight: cell.WeightDefault})
			}
			w.share(1, c.limit)
			for range 60 {
				w.submit(job{
					tenant: tenant(6), class: cell.ClassBatch, run: 20 * time.Second,
					spec: engine.Spec{Operation: "export"},
				})
			}
			for range c.imported / 100 {
				w.backlog(100, tenant(6), 2*time.Second)
			}

			var wanted int64
			var byOperation float64
			for range 90 {
				for n := range 6 {
					w.submit(job{
						tenant: tenant(n), class: cell.ClassInteractive, run: 2 * time.Second,
					})
				}
				x.pass(time.Second)

				sum := w.lead.Query().Measures(w.now).Summary()
				wanted = max(wanted, sum.Classes[cell.ClassInteractive.Index()].SlotsWanted)
				for _, l := range sum.Loads {
					if l.Operation == "op" {
						byOperation = max(byOperation, l.Wanted)
					}
				}
			}

			if wanted < c.least || wanted > c.most || byOperation > float64(c.most) {
				t.Errorf("the class wants %d slots and the operation %.1f, want %d to %d",
					wanted, byOperation, c.least, c.most)
			}
		})
	}
}
