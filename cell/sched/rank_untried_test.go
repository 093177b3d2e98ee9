package sched

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sharing"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// newSharedRig returns a rig whose workers run the operations "op.*" for other cells too.
func newSharedRig(t tester, slots int64) *rig {
	t.Helper()
	d, classes := newRig(t, nil), [2]bool{true, true}
	offer, err := d.Sharing().Open(1, []cell.Operation{"op.*"}, classes, 0)
	if err != nil {
		t.Fatal(err)
	}

	d.offer = offer
	d.awaitOpening()
	d.Staff(offer, classes, slots, slots)
	d.Resize(slots, slots)
	d.Sharing().Observe(&sharing.Elsewhere{HasTenants: true})
	return d
}

// bidsAsShort reports whether the cell bids for a job that may take any slot.
func (d *rig) bidsAsShort() bool {
	d.t.Helper()
	d.check()
	return slices.ContainsFunc(d.Sharing().Status().Bids, func(b sharing.Bid) bool {
		return b.Jobs[headroom.Short] > 0
	})
}

// fullBesideReservation is a pool of 8 slots whose last free slot is reserved.
func fullBesideReservation(long ...cell.Operation) *sharing.Elsewhere {
	return &sharing.Elsewhere{
		HasTenants: true, ReservedIdle: 1, Long: long,
		Needs: []sharing.Need{{Pools: []sharing.PoolID{1}}},
		Uses:  []sharing.Use{{Pool: 1, Slots: 7, Leases: [2]int64{7, 0}, Busy: 7, Long: 7}},
	}
}

func TestOperationIsNotNewWhileAnotherCellRunsIt(t *testing.T) {
	d := newSharedRig(t, 8)
	d.add(Item{Lane: laneOf("acme"), Operation: "op.export"})

	d.Sharing().Observe(fullBesideReservation("op.digest", "op.export"))
	if d.bidsAsShort() || d.grantUpTo(d.offer, 1) != "" {
		t.Error("the job may take the reserved slot")
	}

	d.Sharing().Observe(fullBesideReservation("op.digest"))
	if !d.bidsAsShort() || d.grantUpTo(d.offer, 1) == "" {
		t.Error("the first job of a new operation cannot show that it is short")
	}
}

func TestStoredRunTimeDecidesAfterAFailover(t *testing.T) {
	for ran, wantStart := range map[time.Duration]bool{time.Second: true, time.Minute: false} {
		d := newSharedRig(t, 8)
		d.add(Item{Lane: laneOf("acme"), Operation: "op.export"})
		stored := map[cell.Operation]cell.Estimate{
			"op.export": {Mean: cell.Cost(ran.Microseconds()), Samples: 1},
		}
		d.Restore(Saved{Tenant: "acme", Estimates: maps.All(stored)})

		d.Sharing().Observe(fullBesideReservation())
		if starts := d.grantUpTo(d.offer, 1) != ""; starts != wantStart {
			t.Errorf("after jobs of %v, a job takes the reserved slot: %v", ran, starts)
		}
	}
}

// runOperations starts one job of each of many operations, and further jobs of the last three.
func runOperations(t tester, operations int) (d *rig, busiest []cell.Operation) {
	t.Helper()
	d = newSharedRig(t, 100_000)
	for i := range operations {
		op, jobs := cell.Operation(fmt.Sprintf("op.%04d", i)), max(1, 5+i-operations)
		for range jobs {
			d.add(Item{Lane: laneOf(cell.TenantID(fmt.Sprint("tenant", i))), Operation: op})
		}
		if jobs > 1 {
			busiest = slices.Insert(busiest, 0, op)
		}
		d.grantUpTo(d.offer, jobs)
	}
	return d, busiest
}

func TestStatusListsOnlyTheBusiestLongOperations(t *testing.T) {
	d, want := runOperations(t, 2000)
	for i := 0; len(want) < sharing.LongMax; i++ {
		want = append(want, cell.Operation(fmt.Sprintf("op.%04d", i)))
	}

	status := d.Sharing().Status()
	if busy := status.Uses[0].Busy; busy < 2000 || !slices.Equal(status.Long, want) {
		t.Errorf("with %d running jobs, got %v, want %v", busy, status.Long, want)
	}
}

func TestStatusCountsABusyReservedSlotAsLong(t *testing.T) {
	d := newSharedRig(t, 8)
	d.policy(tenancy.TenantPolicy{
		Tenant: "vip", Weight: cell.WeightDefault, Reservation: [2]cell.Rate{0, 2 * slotRate},
	})

	job := Item{Lane: laneOf("vip"), Operation: "op.remind"}
	first := d.add(job)
	d.grantUpTo(d.offer, 1)
	d.Finish(Attempt{Job: first, Cost: 100_000, Ran: 100 * time.Millisecond, Completed: true})
	d.Drop(first)

	d.add(job)
	d.grantUpTo(d.offer, 1)
	d.check()
	got := d.Sharing().Status()
	if got.Reserved != 2 || got.ReservedIdle != 1 || got.Uses[0].Long != 1 || len(got.Long) > 0 {
		t.Errorf("got %+v, want one long slot of two reserved ones, and no long operation", got)
	}
}

func BenchmarkStatusOfLongOperations(b *testing.B) {
	for _, operations := range []int{4, 2000} {
		b.Run(fmt.Sprint("operations=", operations), func(b *testing.B) {
			d, _ := runOperations(b, operations)
			for b.Loop() {
				d.Sharing().Status()
			}
		})
	}
}
