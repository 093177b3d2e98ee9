package fairness

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
)

// bounds checks the concurrency limits against the jobs' records. Lowering a limit blocks new jobs
// but stops no running one.
type bounds struct {
	tenants map[cell.TenantID]int64
	keys    map[heldKey]int64
	held    map[heldKey]int64 // when last counted
}

// heldKey is a tenant's concurrency key; the empty key is all of its jobs.
type heldKey struct {
	tenant cell.TenantID
	key    string
}

func newBounds() bounds {
	return bounds{
		tenants: map[cell.TenantID]int64{}, keys: map[heldKey]int64{}, held: map[heldKey]int64{},
	}
}

// submitted records the limits of a job's concurrency keys. The latest limit applies to all jobs.
func (b *bounds) submitted(p *plan) {
	for _, k := range p.spec.Keys {
		b.keys[heldKey{p.tenant, k.Key}] = k.Max
	}
}

func (b *bounds) max(h heldKey) int64 {
	if h.key == "" {
		return b.tenants[h.tenant]
	}
	return b.keys[h]
}

func (b *bounds) check(r *rig) error {
	if r.cfg.Sched.Policy == sched.PolicyFIFO {
		return nil // the baseline policy enforces no caps
	}
	held := map[heldKey]int64{}
	r.state.Jobs(func(j *engine.Job) bool {
		if j.State == engine.Leased {
			held[heldKey{j.Lane.ID.Tenant, ""}]++
			for _, k := range j.Spec.Keys {
				held[heldKey{j.Lane.ID.Tenant, k.Key}]++
			}
		}
		return true
	})
	before := b.held
	b.held = held
	for h, n := range held {
		if most := b.max(h); most > 0 && n > most && n > before[h] {
			return fmt.Errorf("%s holds %d with the key %q, of at most %d",
				h.tenant, n, h.key, most)
		}
	}
	return nil
}
