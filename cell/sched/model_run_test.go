package sched

import (
	"math"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// modelRun is a scheduler and its model, which receive the same commands.
type modelRun struct {
	*model

	s   *Scheduler
	seq uint64
	// The value pools are small, so that jobs collide.
	names        []cell.TenantID
	operations   []cell.Operation
	kinds        []cell.Class
	maxima       []int64
	keys         []int // concurrency keys per job
	without      []string
	workerGroups []cell.WorkerGroup // the workers' groups, or nil
	shards       []uint64           // the tenants' shuffle shards, or nil
	moves        int                // key groups moved per call; 0 means the default
}

// settle calls the scheduler until it has no deferred work.
func (p *modelRun) settle() {
	for !p.s.queues.pending.empty() {
		p.s.Advance(p.now)
	}
}

func tenantNames() []cell.TenantID { return []cell.TenantID{"a", "b", "c"} }

func (p *modelRun) anyTenant(t *rapid.T) cell.TenantID {
	return rapid.SampledFrom(p.names).Draw(t, "tenant")
}

// TestModel runs random commands against the model.
func TestModel(t *testing.T) {
	all := modelRun{
		names: tenantNames(), operations: []cell.Operation{"x", "y", "z", "unoffered"},
		kinds: []cell.Class{cell.ClassInteractive, cell.ClassBatch}, maxima: []int64{1, 1, 2, 3},
		keys: []int{0, 1, 1, 2, 3, 4},
	}
	t.Run("fairlead", func(t *testing.T) {
		rapid.Check(t, func(t *rapid.T) { runModel(t, PolicyFairlead, all) })
	})
	t.Run("fifo", func(t *testing.T) {
		rapid.Check(t, func(t *rapid.T) { runModel(t, PolicyFIFO, all) })
	})
	// Tenants with shuffle shards, and workers in groups.
	t.Run("shuffle shards", func(t *testing.T) {
		sharded := all
		sharded.workerGroups = []cell.WorkerGroup{0, 1, 2, 3, 64}
		sharded.shards = []uint64{0, 1, 2, 3, 5, 1 << 63, 1<<63 | 2, math.MaxUint64}
		rapid.Check(t, func(t *rapid.T) { runModel(t, PolicyFairlead, sharded) })
		rapid.Check(t, func(t *rapid.T) { runModel(t, PolicyFIFO, sharded) })
		sharded.operations, sharded.keys = []cell.Operation{"x"}, []int{0}
		rapid.Check(t, func(t *rapid.T) { runModel(t, PolicyFairlead, sharded) })
	})
	// One tenant's jobs of one operation, which share concurrency keys with limits above 1.
	t.Run("keys", func(t *testing.T) {
		one := modelRun{
			names: []cell.TenantID{"a"}, operations: []cell.Operation{"x"},
			kinds: []cell.Class{cell.ClassBatch}, maxima: []int64{2, 2, 3}, keys: []int{1, 2, 3},
			without: []string{
				"private", "open", "leave", "resize", "settle", "stop", "overruns", "preempt",
				"policy", "restart",
			},
		}
		rapid.Check(t, func(t *rapid.T) { runModel(t, PolicyFairlead, one) })
		one.moves = 1
		rapid.Check(t, func(t *rapid.T) { runModel(t, PolicyFairlead, one) })
	})
	// Jobs without keys, that take slots of each other's class.
	t.Run("bulkheads", func(t *testing.T) {
		two := modelRun{
			names: []cell.TenantID{"a", "b"}, operations: []cell.Operation{"x", "x", "x", "y"},
			kinds: all.kinds, maxima: []int64{1}, keys: []int{0, 0, 0, 1},
			without: []string{"private", "leave", "settle", "restart", "remove", "again"},
		}
		rapid.Check(t, func(t *rapid.T) { runModel(t, PolicyFairlead, two) })
	})
}

func runModel(t *rapid.T, policy Policy, draws modelRun) {
	cfg := DefaultConfig()
	cfg.Policy = policy
	for i := range cfg.Bulkheads {
		after := func(name string) time.Duration {
			return rapid.SampledFrom([]time.Duration{
				0, 0, 200 * time.Millisecond, 1500 * time.Millisecond,
			}).Draw(t, name)
		}
		cfg.Bulkheads[i] = Bulkhead{
			NominalParts:     int64(rapid.IntRange(1, 5).Draw(t, "parts")),
			LendablePercent:  int64(50 * rapid.IntRange(0, 2).Draw(t, "lend")),
			BorrowMaxPercent: rapid.SampledFrom([]int64{100, 100, 50, 0}).Draw(t, "borrow"),
			LendAfter:        after("lend after"), PreemptAfter: after("preempt"),
		}
	}
	p := &draws
	p.model = &model{
		cfg: cfg, offers: map[OfferID][]cell.Operation{}, groups: map[OfferID]cell.WorkerGroup{},
		workers: map[OfferID]int{}, starts: map[cell.TenantID][]cell.Instant{},
		keyLimits: map[string]keyLimit{}, tenants: map[cell.TenantID]tenancy.TenantPolicy{},
		ready: map[readiness]cell.Instant{}, stopped: map[cell.JobID]bool{},
		suspended: map[cell.Lane]bool{}, now: 1000 * second, began: 1000 * second,
	}
	s, err := New(cfg, p.now)
	if err != nil {
		t.Fatal(err)
	}
	p.s = s
	if p.moves > 0 {
		s.queues.pending.most = p.moves
	}
	s.store.slabIndex.heapJobs = 1 // so that these short queues have slabs
	for _, tenant := range tenantNames() {
		p.set(t, tenancy.TenantPolicy{
			Tenant: tenant, Weight: cell.WeightDefault, Groups: p.anyShard(t),
		})
	}
	p.commands(t)
}

func (p *modelRun) commands(t *rapid.T) {
	commands := map[string]func(*rapid.T){
		"add":  p.add,
		"add2": p.add,
		"next": func(t *rapid.T) {
			if offer, ok := p.anyOffer(t); ok && p.workers[offer] > 0 {
				p.next(t, offer, [2]bool{
					rapid.IntRange(0, 3).Draw(t, "i") > 0, rapid.IntRange(0, 3).Draw(t, "b") > 0,
				})
			}
		},
		"all": func(t *rapid.T) {
			if offer, ok := p.anyOffer(t); ok && p.workers[offer] > 0 {
				for range 5 {
					p.next(t, offer, [2]bool{true, true})
				}
			}
		},
		"private": p.private,
		"drop":    p.drop,
		"drop2":   p.drop,
		"again": func(t *rapid.T) {
			if h := p.anyHeld(t); h != nil {
				p.requeue(t, *h)
			}
		},
		"remove": p.remove,
		"open":   p.open,
		"leave": func(t *rapid.T) {
			if offer, ok := p.anyOffer(t); ok && p.workers[offer] > 0 {
				p.recordReadiness()
				p.s.Leave(offer)
				p.workers[offer]--
			}
		},
		"resize": func(t *rapid.T) {
			p.slots = int64(rapid.IntRange(0, 12).Draw(t, "slots"))
			p.capacity = p.slots + p.slots*int64(rapid.IntRange(0, 2).Draw(t, "prefetch"))
			p.s.Resize(p.slots, p.capacity)
		},
		"settle":   p.settleOne,
		"stop":     p.stop,
		"overruns": p.overruns,
		"preempt":  p.preempt,
		"suspend":  p.suspend,
		"rebound":  p.setKeyLimit,
		"policy":   p.policy,
		"time":     p.time,
		"restart":  p.restart,
		"":         p.check,
	}
	for _, name := range p.without {
		delete(commands, name)
	}
	if len(p.without) > 0 {
		offer, err := p.s.Open([]cell.Operation{"x"}, 0)
		if err != nil {
			t.Fatal(err)
		}
		p.offers[offer], p.workers[offer], p.slots, p.capacity = []cell.Operation{"x"}, 1, 6, 6
		p.s.Resize(p.slots, p.capacity)
	}
	t.Repeat(commands)
}
