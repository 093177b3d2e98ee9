package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Three tenants have 100 jobs of 10 s each, on two slots. The jobs wait for slots, but only so many
// further slots would start any.
func TestABacklogWantsTheSlotsThatItsLimitsCanFill(t *testing.T) {
	keyed := func(name string, keys int, most int64) func(int, *engine.Spec) {
		return func(n int, s *engine.Spec) {
			s.Keys = append(s.Keys, cell.ConcurrencyKey{Key: fmt.Sprint(name, n%keys), Max: most})
		}
	}

	for name, c := range map[string]struct {
		budget string
		edit   func(n int, s *engine.Spec)
		policy tenancy.TenantPolicy
		fills  float64
	}{
		"a rate":            {budget: "60/m", fills: 10},
		"connections":       {budget: "8", fills: 8},
		"a rate per tenant": {budget: "24/m per tenant", fills: 12},
		"a spent allowance": {budget: "2/day per tenant unpaced"},
		"a rate per key": {budget: "12/m per key", fills: 12, edit: func(n int, s *engine.Spec) {
			s.Budgets = s.Budgets.With(fmt.Sprint("sms/shop", n%2), 1)
		}},
		"several units": {budget: "24", fills: 8, edit: func(_ int, s *engine.Spec) {
			s.Budgets = s.Budgets.With("sms", 3)
		}},
		"keys":              {edit: keyed("account", 2, 2), fills: 12},
		"keys and a budget": {budget: "8", edit: keyed("account", 5, 1), fills: 8},
		"a key among many": {fills: 9, edit: func(n int, s *engine.Spec) {
			keyed("account", 1, 3)(n, s)
			keyed("item", 100, 1)(n, s)
		}},
		"a key of two operations": {fills: 9, edit: func(n int, s *engine.Spec) {
			keyed("account", 1, 3)(n, s)
			s.Operation = []cell.Operation{"op", "export"}[n%2]
		}},
		"a running cap": {policy: tenancy.TenantPolicy{RunningMax: 3}, fills: 9},
		"a start rate": {
			policy: tenancy.TenantPolicy{Starts: tenancy.StartRate{Jobs: 18, Per: time.Minute}}, fills: 9,
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSimulation(t, DefaultConfig(), engine.DefaultLimits(), 1)
			w.unchecked = true
			k := w.worker("w", 2, 0)
			k.offer, k.every = []cell.Operation{"export", "op"}, 3*time.Second
			k.start()
			if c.budget != "" {
				w.share(1, c.budget)
			}

			for _, id := range []cell.TenantID{"acme", "globex", "initech"} {
				c.policy.Tenant, c.policy.Weight = id, cell.WeightDefault
				w.tenant(c.policy)
				jobs := make([]job, 100)
				for n := range jobs {
					jobs[n] = job{tenant: id, class: cell.ClassInteractive, run: 10 * time.Second}
					if c.edit != nil {
						c.edit(n, &jobs[n].spec)
					}
				}
				w.submit(jobs...)
			}

			x := &incident{manualMigration: &manualMigration{simulation: w, t: t}}
			for range 150 {
				x.pass(time.Second)
			}

			sum, byOperation := w.lead.Query().Measures(w.now).Summary(), 0.0
			for _, l := range sum.Loads {
				byOperation += l.Wanted + l.Backlog
			}
			byClass := float64(sum.Classes[cell.ClassInteractive.Index()].SlotsWanted)
			if min(byOperation, byClass) < 0.75*c.fills || max(byOperation, byClass) > 1.5*c.fills+1 {
				t.Errorf("the operations want %.1f slots and the class %v, and the limits can fill %v",
					byOperation, byClass, c.fills)
			}
		})
	}
}

// Twenty jobs of a minute are far below each quota, so all of them could start at once.
func TestAnUnspentQuotaDoesNotLowerTheWantedSlots(t *testing.T) {
	for budget, starts := range map[string]tenancy.StartRate{
		"": {Jobs: 100, Per: time.Hour}, "1000/day": {}, "1000/day per tenant": {},
	} {
		w := newSimulation(t, DefaultConfig(), engine.DefaultLimits(), 1)
		w.unchecked = true
		k := w.worker("w", 2, 0)
		k.every = 3 * time.Second
		k.start()
		if budget != "" {
			w.share(1, budget)
		}
		w.tenant(tenancy.TenantPolicy{Tenant: "acme", Weight: cell.WeightDefault, Starts: starts})
		w.backlog(24, "acme", time.Minute)

		x := &incident{manualMigration: &manualMigration{simulation: w, t: t}}
		x.pass(170 * time.Second)

		var wanted float64
		for _, l := range w.lead.Query().Measures(w.now).Summary().Loads {
			wanted += l.Wanted
		}
		if wanted < 15 {
			t.Errorf("under %q and %v, the jobs want %.1f slots, want about 20", budget, starts, wanted)
		}
	}
}
