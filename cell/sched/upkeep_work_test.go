package sched

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// manyTenants is a rig at which thousands of tenants wait for the operation "many", a job each.
type manyTenants struct {
	*rig

	ids []cell.JobID
}

// tenantCount exceeds the number of tenants that the scheduler may update in one instant.
var tenantCount = testenv.Size(1500, 5000)

func newManyTenants(t *testing.T) *manyTenants {
	t.Helper()
	x := &manyTenants{rig: newRig(t, nil)}
	for n := range tenantCount {
		p := tenancy.TenantPolicy{
			Tenant: cell.TenantID(fmt.Sprint("t", n)), Weight: cell.WeightDefault,
		}
		if n == tenantCount-1 {
			p.Reservation[1] = 1e6
		}
		x.policy(p)
		x.ids = append(x.ids, x.add(Item{Lane: laneOf(p.Tenant), Operation: "many"}))
	}
	return x
}

// openAll opens an offer set and adds every lane to it.
func (x *manyTenants) openAll(operations ...cell.Operation) OfferID {
	offer := x.open(operations...)
	x.awaitOpening()
	return offer
}

// fillOfferSets opens offer sets up to the limit, so that another one needs an eviction.
func (x *manyTenants) fillOfferSets() {
	for n := range OffersMax - 2 {
		x.open(cell.Operation(fmt.Sprint("other", n)))
	}
}

// states returns all that is known of each tenant's queue, in the scheduler and in the tree.
func (x *manyTenants) states() []any {
	type state struct {
		sets, active uint64
		rank         headroom.Rank
		shared, own  *waitAccumulator
		booked       int
		claimed      bool
		short        [heldRanks]bool
	}
	all := make([]any, len(x.ids))
	for i, id := range x.ids {
		j := x.store.jobs.get(id)
		if j == nil || j.group == nil {
			continue
		}
		q := j.group.queue
		st := state{
			sets: q.sets, active: q.lane.active, rank: q.rank, shared: q.shared, own: q.own,
		}
		st.claimed = q.claim != nil
		if st.claimed {
			st.booked = int(q.claim.attributed)
		}
		for l := range headroom.Bulk {
			st.short[l] = q.lane.node().Active(rotation(1, l))
		}
		all[i] = st
	}
	return all
}

// TestWorkOfAnInstantIsBounded triggers each event that affects all tenants. However often the
// leader calls the scheduler, one instant may update only a limited number of tenants.
func TestWorkOfAnInstantIsBounded(t *testing.T) {
	const most = 1024
	for name, c := range map[string]struct{ prepare, cause func(*manyTenants) }{
		"the first worker": {cause: func(x *manyTenants) { x.open("many") }},
		"an offer set is evicted": {
			prepare: func(x *manyTenants) {
				old := x.openAll("many")
				x.fillOfferSets()
				x.Leave(old)
			},
			cause: func(x *manyTenants) { x.open("new") },
		},
		"headroom is enabled": {
			prepare: func(x *manyTenants) {
				x.openAll("many")
				for _, q := range x.operation("many").queues {
					x.setEstimate(q.lane.owner.node.ID(), "many", cell.Estimate{
						Mean: 1000, Samples: 20,
					})
				}
			},
			cause: func(x *manyTenants) { x.rotations.openRank(1, headroom.Short) },
		},
		"the first job of an operation ends": {
			prepare: func(x *manyTenants) {
				x.offer = x.openAll("many")
				x.operation("many").tried = true
				for _, q := range x.operation("many").queues {
					x.ranks.setRank(q, headroom.Quiet)
				}
			},
			cause: func(x *manyTenants) {
				g, _ := x.Next(x.ask(x.offer))
				x.succeed(g.Item.ID, time.Millisecond)
			},
		},
		"a budget is deleted": {
			prepare: func(x *manyTenants) {
				limit := cell.BudgetLimit{Units: 10}
				x.Budgets().Set([]budget.Share{{
					ID: "b", Limit: limit, Units: 10,
				}})
				for _, q := range x.operation("many").queues {
					x.waitlists.registerClaim(q, x.budgets.all[0])
				}
			},
			cause: func(x *manyTenants) { x.Budgets().Set(nil) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := newManyTenants(t)
			if c.prepare != nil {
				c.prepare(x)
			}
			before, total := x.states(), 0
			c.cause(x)
			for changed := 1; changed > 0; total += changed {
				for range 500 {
					x.Advance(x.now)
				}
				after := x.states()
				changed = 0
				for i := range after {
					if after[i] != before[i] {
						changed++
					}
				}
				if changed > most {
					t.Fatalf("one instant has changed %d of %d tenants", changed, tenantCount)
				}
				at := x.Wake(x.now)
				if changed > 0 && at > x.now && at.Sub(x.now) <= time.Millisecond {
					x.Advance(at)
				}
				before = after
			}
			if total < tenantCount {
				t.Errorf("only %d of %d tenants were reached by following Wake", total, tenantCount)
			}
			x.check()
		})
	}
}

// Opening an offer set incrementally gives the same order as opening it at once. The tenant that is
// added last has a reservation, so it must be served first.
func TestIncrementalOpenKeepsDispatchOrder(t *testing.T) {
	whole, pieces := newManyTenants(t), newManyTenants(t)
	whole.work.refiled = math.MaxInt
	offer := whole.open("many")
	pieces.open("many")
	for pieces.offers.opening != 0 {
		if g, ok := pieces.Next(pieces.ask(offer)); ok || pieces.Query().Takeable() != 0 {
			t.Fatalf("%v is granted, or %b takeable, before all have entered",
				g.Item.ID, pieces.Query().Takeable())
		}
		pieces.Advance(pieces.Wake(pieces.now))
	}
	got, want := pieces.grantUpTo(offer, tenantCount), whole.grantUpTo(offer, tenantCount)
	if got != want {
		t.Errorf("granted %.80s, want %.80s", got, want)
	}
}

// Jobs, shuffle shards and queue positions change while offer sets open a few queues at a time. No
// queue may be missed.
func TestOpeningMissesNoQueue(t *testing.T) {
	for seed := range testenv.Size[uint64](1, 10) {
		rng := rand.New(rand.NewPCG(seed, 1))
		x := &manyTenants{rig: newRig(t, nil)}
		x.fillOfferSets()
		names := []cell.Operation{"a", "b", "c"}
		offer, lane := x.open("a"), func() cell.Lane {
			return laneOf(cell.TenantID(fmt.Sprint("t", rng.IntN(20))))
		}
		for range 600 {
			x.work.refiled = rng.IntN(3)
			switch rng.IntN(16) {
			case 0:
				var err error
				ops := SortOperations([]cell.Operation{names[rng.IntN(3)], names[rng.IntN(3)]})
				if offer, err = x.Change(offer, ops, cell.WorkerGroup(rng.IntN(2))); err != nil {
					t.Fatal(err)
				}
			case 1:
				x.policy(tenancy.TenantPolicy{
					Tenant: lane().Tenant, Weight: 1000, Groups: rng.Uint64N(2),
				})
			case 2:
				x.rotations.openRank(1+OffersMax-2, headroom.Quiet)
			case 3:
				x.Suspend(lane())
			case 4, 5:
				x.Resume(lane())
			case 6, 7:
				if g, ok := x.Next(x.ask(offer)); ok {
					x.succeed(g.Item.ID, time.Millisecond)
					x.Drop(g.Item.ID)
				}
			case 8, 9, 10, 11:
				x.Remove(id(x.seq - rng.Uint64N(40)))
			default:
				x.add(Item{Lane: lane(), Operation: names[rng.IntN(3)]})
			}
			x.check()
		}
	}
}

// TestBacklogGrowsInSmallSteps measures the bytes allocated for each few jobs of a flood, and the
// final memory per waiting job.
func TestBacklogGrowsInSmallSteps(t *testing.T) {
	testenv.NeedFull(t, "it queues 200,000 jobs")
	const jobs, step, stepMax = 200_000, 100, 900 << 10 // a list of all would take more
	for name, c := range map[string]struct {
		keyed  bool
		jobMax float64 // bytes
	}{"plain": {false, 155}, "a key each": {true, 720}} {
		t.Run(name, func(t *testing.T) {
			m := newBenchScheduler(t, 1, 0, nil)
			before := testenv.LiveHeap()
			var stats runtime.MemStats
			for n := range uint64(jobs) {
				it := Item{ID: id(100 + n), Lane: laneOf("tenant0"), Operation: "a", Seq: 100 + n}
				if c.keyed {
					it.Keys = []cell.ConcurrencyKey{{Key: fmt.Sprint(n), Max: 1}}
				}
				m.Advance(m.now + 1000) // jobs arrive one at a time
				m.add(it)
				if n%step == 0 && n >= jobs*3/4 {
					was := stats.TotalAlloc
					runtime.ReadMemStats(&stats)
					if took := float64(stats.TotalAlloc - was); was > 0 && took > stepMax {
						t.Fatalf("%d jobs after %d allocate %.0f bytes", step, n, took)
					}
				}
			}
			each := float64(testenv.LiveHeap()-before) / jobs
			t.Logf("%.0f bytes for each job", each)
			if each > c.jobMax {
				t.Errorf("that is more than %.0f", c.jobMax)
			}
			for n := range uint64(jobs) {
				m.Remove(id(100 + n))
			}
			if left := float64(testenv.LiveHeap()-before) / jobs; !c.keyed && left > 3 {
				t.Errorf("%.0f bytes stay for each job that is gone", left)
			}
			runtime.KeepAlive(m)
		})
	}
}

// TestSharedCheckpointsKeepWaitsExact adds jobs to a long queue, first without a worker and then
// with a worker that does not poll.
func TestSharedCheckpointsKeepWaitsExact(t *testing.T) {
	d := newRig(t, nil)
	const jobs, apart = 1000, 10 * time.Millisecond
	for n := range jobs {
		if n == jobs/2 {
			d.Staff(d.offer, [2]bool{true, true}, 1, 1)
		}
		d.add(Item{Lane: laneOf("a")})
		d.Advance(d.now.Add(apart))
	}
	for n := range jobs {
		w, _ := d.Query().Waited(id(uint64(n + 1)))
		off := (w.Parts[cell.WaitNoWorker] - time.Duration(max(0, jobs/2-n))*apart).Abs()
		if w.Parts.Total() != time.Duration(jobs-n)*apart ||
			off > time.Duration(n/checkpointPart)*apart {
			t.Fatalf("job %d has waited %v", n, w.Parts)
		}
	}
}
