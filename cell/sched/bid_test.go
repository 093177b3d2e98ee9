package sched

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sharing"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// newSharedSimulation returns a simulation with one shared worker for each list of operations.
func newSharedSimulation(
	tb testing.TB, change func(*Config), slots int, offers ...[]cell.Operation,
) *simulation {
	tb.Helper()
	sim := newSimulation(tb, change)
	for i, operations := range offers {
		w := &simWorker{classes: [2]bool{true, true}}
		pool := sharing.PoolID(i + 1)
		var err error
		w.offer, err = sim.Sharing().Open(pool, SortOperations(operations), w.classes, 0)
		if err != nil {
			tb.Fatal(err)
		}

		sim.workers = append(sim.workers, w)
		sim.setSlots(w, slots)
	}
	return sim
}

// checkAndSummarize calls Check, and then summarizes the lanes as a status would. The next check
// then finds a change that has bypassed forgetSummaries, even in a test without shared workers.
func (s *Scheduler) checkAndSummarize() error {
	err := s.Check()
	for _, l := range slices.Concat(s.runnable.lanes[:]...) {
		for sets := l.active; sets != 0; sets &= sets - 1 {
			s.bidding.summaryOf(l, first(sets))
		}
	}
	return err
}

// A status must be the same whether the lanes' summaries were kept or not.
func TestKeptSummariesOnGeneratedScenes(t *testing.T) {
	for seed := range testenv.Seeds[uint64](5, 50, 200) {
		random := rand.New(rand.NewPCG(seed, 0))
		change := func(cfg *Config) {
			if seed%5 == 4 {
				cfg.Bulkheads[0].StartWithin = 0
			}
		}
		sim := newSharedSimulation(t, change, 2+random.IntN(12),
			[]cell.Operation{"a", "b", "c", "d"}, []cell.Operation{"c", "d", "e"})
		sim.setBudget("api", "2", map[string]int32{"d": 1})

		for step := range 300 {
			disturbSharing(sim, random)
			sim.check()

			got := sim.Sharing().Status()
			for _, l := range slices.Concat(sim.runnable.lanes[:]...) {
				l.forgetSummaries()
			}
			want := sim.Sharing().Status()
			if t.Failed() || !reflect.DeepEqual(got.Bids, want.Bids) {
				t.Fatalf("seed %d, step %d: got %+v, want %+v", seed, step, got.Bids, want.Bids)
			}
		}
	}
}

// disturbSharing makes one random change to a scene.
func disturbSharing(sim *simulation, random *rand.Rand) {
	tenant := cell.TenantID(fmt.Sprint("tenant", random.IntN(5)))
	operation := cell.Operation(rune('a' + random.IntN(6)))
	lane := cell.Lane{Tenant: tenant, Class: cell.Classes()[random.IntN(2)]}
	run := []time.Duration{
		time.Millisecond, 40 * time.Millisecond, 60 * time.Millisecond, time.Second, 5 * time.Second,
	}[random.IntN(5)]

	switch random.IntN(12) {
	case 0:
		policy := tenancy.TenantPolicy{
			Tenant: tenant, Weight: cell.WeightDefault * cell.Weight(random.IntN(3)),
			RunningMax: int64(random.IntN(2) * random.IntN(8)),
		}
		policy.Reservation[1] = cell.Rate(random.IntN(2)) * slotRate
		sim.policy(policy)
	case 1:
		if random.IntN(3) == 0 {
			sim.Suspend(lane)
		} else {
			sim.Resume(lane)
		}
	case 2:
		keyed := cell.Scheduling{Keys: []cell.ConcurrencyKey{{Key: "k", Max: 1}}}
		sim.submit(2, Item{Lane: lane, Operation: operation, Scheduling: keyed}, run)
	case 3, 4, 5:
		sim.submit(1+random.IntN(2)*random.IntN(30), Item{Lane: lane, Operation: operation}, run)
	default:
		sim.runFor(run / 4)
	}
}

// BenchmarkSharingStatus computes a status after each job, while every tenant has a backlog of 50
// operations.
func BenchmarkSharingStatus(b *testing.B) {
	var operations []cell.Operation
	for n := range 50 {
		operations = append(operations, cell.Operation(fmt.Sprint("operation", n)))
	}

	for _, tenants := range []int{60, 600, 6000} {
		b.Run(fmt.Sprint("tenants=", tenants), func(b *testing.B) {
			sim := newSharedSimulation(b, nil, 64, operations)
			for n := range tenants {
				for _, op := range operations {
					sim.submit(2, batchJob(cell.TenantID(fmt.Sprint("tenant", n)), op), 0)
				}
			}

			m := &benchScheduler{
				Scheduler: sim.Scheduler, t: b, ask: sim.ask(sim.workers[0].offer), seq: sim.seq,
			}
			for range tenants * len(operations) {
				m.turn()
			}

			b.ReportAllocs()
			for b.Loop() {
				m.turn()
				m.Sharing().Status()
			}
		})
	}
}
