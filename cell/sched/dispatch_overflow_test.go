package sched

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// overflowScheduler is a scheduler with one worker that has enough slots for every runnable job.
type overflowScheduler struct {
	*Scheduler
	t   rapid.TB
	ask Ask
	seq uint64
}

func newOverflowScheduler(t rapid.TB, tenants ...tenancy.TenantPolicy) *overflowScheduler {
	s, err := New(DefaultConfig(), 1)
	x := &overflowScheduler{Scheduler: s, t: t, ask: Ask{Now: 1, Classes: [2]bool{true, true}}}
	x.must(err)
	for _, p := range tenants {
		x.must(s.SetTenant(p))
	}
	x.ask.Offer, err = s.Open([]cell.Operation{"op"}, 0)
	x.must(err)
	s.Resize(10_000, 10_000)
	return x
}

func (x *overflowScheduler) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *overflowScheduler) add(tenant cell.TenantID, op cell.Operation, how cell.Scheduling) Item {
	x.seq++
	it := Item{
		ID: cell.JobID{byte(x.seq), byte(x.seq >> 8)}, Seq: x.seq, Operation: op, Scheduling: how,
		Lane: cell.Lane{Tenant: tenant, Class: cell.ClassInteractive}, Cost: cell.Unit,
	}
	_, err := x.Add(it)
	x.must(err)
	return it
}

// A sidelined job is granted exactly when it may run and no other job may.
func TestSidelineAgainstAModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		free := tenancy.TenantPolicy{Tenant: "free", Weight: cell.WeightDefault}
		x := newOverflowScheduler(t, free, tenancy.TenantPolicy{Tenant: "capped", RunningMax: 2})
		waiting, suspended := map[cell.JobID]Item{}, false
		var held []cell.JobID
		may := func(it Item) bool {
			id := it.Lane.Tenant
			return it.Operation == "op" && (len(it.Keys) == 0 || x.Query().KeyHeld(id, "k") == 0) &&
				(id == "free" && free.Pauses == "" ||
					id == "capped" && !suspended && x.Query().LeaseCount(id) < 2)
		}
		t.Repeat(map[string]func(*rapid.T){
			"": func(*rapid.T) { x.must(x.Check()) },
			"add": func(t *rapid.T) {
				for _, n := range rapid.SliceOfN(rapid.IntRange(0, 23), 1, 4).Draw(t, "jobs") {
					keys := []cell.ConcurrencyKey{{Key: "k", Max: 1}}[:n>>1&1]
					it := x.add([]cell.TenantID{"free", "capped"}[n>>2&1],
						[]cell.Operation{"op", "other"}[n>>4], cell.Scheduling{
							Sidelined: n&1 == 0, Keys: keys,
						})
					waiting[it.ID] = it
				}
			},
			"end": func(*rapid.T) {
				if len(held) > 0 {
					x.Drop(held[0])
					held = held[1:]
				}
			},
			"stop or go on": func(t *rapid.T) {
				n := rapid.IntRange(0, 3).Draw(t, "which")
				free.Pauses, _ = tenancy.NewPauses("pauses", make([]tenancy.Pause, n&1))
				x.must(x.SetTenant(free))
				suspended = n > 1
				x.suspend(cell.Lane{Tenant: "capped", Class: cell.ClassInteractive}, suspended)
			},
			"ask": func(t *rapid.T) {
				runnable, others := map[cell.JobID]bool{}, false
				for id, it := range waiting {
					if may(it) {
						runnable[id], others = true, others || !it.Sidelined
					}
				}
				g, ok := x.Next(x.ask)
				if ok != (len(runnable) > 0) ||
					ok && (!runnable[g.Item.ID] || g.Item.Sidelined == others) {
					t.Fatalf("granted %+v, %v of %v", g.Item, ok, runnable)
				}
				delete(waiting, g.Item.ID)
				if ok {
					held = append(held, g.Item.ID)
				}
			},
		})
	})
}

func TestSidelinedJobsShareByWeightAndOweNothing(t *testing.T) {
	x := newOverflowScheduler(t, tenancy.TenantPolicy{Tenant: "a", Weight: 1000},
		tenancy.TenantPolicy{Tenant: "b", Weight: 3000})
	var last Item
	for i := range 80 {
		last = x.add([]cell.TenantID{"a", "b"}[i/40], "op", cell.Scheduling{Sidelined: true})
	}
	for range 40 {
		x.Next(x.ask)
	}
	if a, b := x.Query().LeaseCount("a"), x.Query().LeaseCount("b"); a != 10 || b != 30 {
		t.Errorf("weights 1 and 3 hold %d and %d", a, b)
	}
	if account := x.Query().LaneAccount(last.Lane); account != (cell.LaneAccount{}) {
		t.Errorf("the lane owes %+v", account)
	}
	x.ask.Prefetch = true
	if _, ok := x.Next(x.ask); ok {
		t.Error("a sidelined job was prefetched")
	}
}

// Wake alone leads to a job behind many that cannot run, at the pace of its tenant's limit.
func TestSidelinedJobsAreWoken(t *testing.T) {
	x := newOverflowScheduler(t, tenancy.TenantPolicy{Tenant: "limited", Limit: slotRate})
	for i := range 3 * overflowSeen {
		id := cell.TenantID(fmt.Sprint(i))
		x.must(x.SetTenant(tenancy.TenantPolicy{Tenant: id}))
		x.add(id, "other", cell.Scheduling{Sidelined: true})
	}
	for range 100 {
		x.add("limited", "op", cell.Scheduling{Sidelined: true})
	}
	started := 0
	for ; x.ask.Now != 0 && x.ask.Now < 20*second; x.ask.Now = x.Wake(x.ask.Now) {
		for g, ok := x.Next(x.ask); ok; g, ok = x.Next(x.ask) {
			x.Drop(g.Item.ID)
			started++
		}
	}
	if started < 19 || started > 22 {
		t.Errorf("%d jobs of a second started in 20 s", started)
	}
}

func TestSidelinedJobsLeaveASlot(t *testing.T) {
	for slots, want := range map[int64]int{1: 1, 3: 3, 4: 3, 16: 15} {
		x := newOverflowScheduler(t, tenancy.TenantPolicy{Tenant: "flood"})
		x.Staff(x.ask.Offer, x.ask.Classes, slots, slots)
		started := 0
		for range slots {
			x.add("flood", "op", cell.Scheduling{Sidelined: true})
			if _, ok := x.Next(x.ask); ok {
				started++
			}
		}
		if started != want {
			t.Errorf("sidelined jobs took %d of %d slots, want %d", started, slots, want)
		}
	}
}

// In a fleet, a small cell can keep all slots but one. Sparing that one too would leave none.
func TestSidelinedJobStartsInAnIdlePool(t *testing.T) {
	for slots := int64(2); slots <= 12; slots++ {
		for reserved := cell.Rate(1); reserved <= 12; reserved++ {
			d := newRig(t, func(c *Config) { c.Bulkheads[1].NominalParts = 100 }, "op")
			d.Resize(slots, slots)
			d.Staff(d.offer, [2]bool{true, true}, slots, slots)
			d.policy(reserving("gold", reserved))
			d.JoinFleet(d.now, 48, 0)
			// Workers keep slots only after they have run a job.
			regular := d.add(Item{Lane: laneOf("gold")})
			d.grantAll()
			d.Drop(regular)

			d.add(Item{Lane: laneOf("flood"), Sidelined: true})
			if d.grantAll() != 1 {
				t.Errorf("the job did not start on %d idle slots, %d reserved", slots, reserved)
			}
			d.check()
		}
	}
}
