package sched

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const forever = 1000 * time.Hour

// steadily has ten tenants keep some slots busy with jobs of a second, for a number of seconds. It
// returns how many of those jobs have not started by then.
func (sim *simulation) steadily(slots, seconds int) (waiting int) {
	before := sim.startCount("report")
	for i := range slots * seconds {
		sim.submit(1, batchJob(cell.TenantID(fmt.Sprint("steady", i%10)), "report"), time.Second)
		sim.runFor(time.Second / time.Duration(slots))
	}
	sim.check()
	return slots*seconds - (sim.startCount("report") - before)
}

// heldBy returns the number of a tenant's running jobs.
func (sim *simulation) heldBy(tenant cell.TenantID) int {
	return int(sim.Query().LeaseCount(tenant))
}

func (sim *simulation) wantHeld(tenant cell.TenantID, want int) {
	sim.tb.Helper()
	if got := sim.heldBy(tenant); got != want {
		sim.tb.Errorf("%s runs %d jobs, want %d", tenant, got, want)
	}
}

// hang submits a backlog whose first jobs take the given time, and whose others never finish.
func (sim *simulation) hang(tenant cell.TenantID, run time.Duration) {
	sim.submit(200, batchJob(tenant, "export"), run)
	sim.submit(500, batchJob(tenant, "export"), forever)
}

func TestHangLeavesTheFloor(t *testing.T) {
	for _, run := range []time.Duration{ms, 200 * ms, 3 * time.Second} {
		onSlotsAndBudget(t, func(t *testing.T, sim *simulation) {
			sim.steadily(16, 120)
			sim.hang("flood", run)
			if waiting := sim.steadily(16, 60); waiting > 0 {
				t.Errorf("%d jobs wait beside a backlog that began with jobs of %v", waiting, run)
			}
			if held := sim.heldBy("flood"); held < 26 || held > 30 {
				t.Errorf("the backlog holds %d of 48 slots, want all but about 16 + 4", held)
			}
		})
	}
}

func TestHangLeavesTheLastSlot(t *testing.T) {
	for _, slots := range []int{4, 8, 16} {
		sim := newSimulation(t, nil)
		sim.addWorker(slots, "export", "report")
		sim.weight("newcomer", cell.WeightDefault)
		sim.hang("flood", 200*ms)
		sim.runFor(time.Minute)

		// Its other class calls the same endpoint.
		sim.submit(1, asInteractive(batchJob("flood", "export")), forever)
		sim.runFor(time.Second)
		sim.wantHeld("flood", slots-1)
		sim.wantStartsAtOnce("newcomer", 1, 1)
	}
}

func TestOtherClassOfALargeTenantLeavesTheCore(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(48, "export", "report")
	sim.steadily(16, 120)
	sim.hang("flood", 200*ms)
	sim.steadily(16, 30)

	for range 10 {
		sim.submit(1, asInteractive(batchJob("flood", "export")), forever)
		sim.steadily(16, 1)
	}
	sim.wantHeld("flood", 48-17)
	if waiting := sim.steadily(16, 60); waiting > 0 {
		t.Errorf("%d jobs wait beside a hang in both classes", waiting)
	}
}

func TestBacklogRunsBesideAHang(t *testing.T) {
	for _, slots := range []int{4, 16} {
		sim := newSimulation(t, nil)
		sim.addWorker(slots, "export", "report")
		sim.weight("second", cell.WeightDefault)
		sim.hang("flood", 200*ms)
		sim.runFor(time.Minute)

		sim.submit(100, batchJob("second", "report"), time.Second)
		sim.runFor(101 * time.Second)
		if got := sim.startCount("second"); got != 100 {
			t.Errorf("%d of 100 jobs have started on %d slots", got, slots)
		}
	}
}

// With two held slots, one is for short jobs. That ends once a large tenant has taken the other.
func TestLongJobsStartBesideAHangInBothClasses(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(16, "export", "report", "notify")
	sim.submit(1, batchJob("other", "report"), 10*time.Second)
	sim.submit(1, batchJob("third", "notify"), 100*ms)
	sim.runFor(11 * time.Second)

	sim.hang("flood", 200*ms)
	sim.runFor(time.Minute)
	sim.submit(1, asInteractive(batchJob("flood", "export")), forever)
	sim.runFor(time.Second)
	sim.wantHeld("flood", 15)
	sim.wantStartsAtOnce("other", 1, 1)
}

func TestFurtherHangsLeaveTheLastSlot(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(16, "export", "report")
	sim.steadily(1, 60)
	for i := range 5 {
		sim.hang(cell.TenantID(fmt.Sprint("flood", i)), 200*ms)
		if waiting := sim.steadily(1, 60); waiting > 0 {
			t.Errorf("%d jobs wait after %d hangs", waiting, i+1)
		}
	}
}

func TestFloorFallsWithTheLoad(t *testing.T) {
	onSlotsAndBudget(t, func(t *testing.T, sim *simulation) {
		sim.steadily(16, 120)
		sim.submit(5000, batchJob("flood", "export"), 10*time.Second)
		sim.steadily(1, 605)
		if held := sim.heldBy("flood"); held < 44 {
			t.Errorf("ten minutes after the load fell to 1, the flood holds %d of 48 slots", held)
		}
	})
}

func TestTenantIsNotHeldBackByItsOwnLoad(t *testing.T) {
	onSlotsAndBudget(t, func(t *testing.T, sim *simulation) {
		for range 20 * 600 {
			sim.submit(1, batchJob("flood", "export"), time.Second)
			sim.runFor(time.Second / 20)
		}
		sim.flood(time.Hour)
		if held := sim.heldBy("flood"); held < 36 {
			t.Errorf("the tenant holds %d of 48 slots, want at least three quarters", held)
		}
	})
}

func TestFloorSurvivesARestart(t *testing.T) {
	onSlotsAndBudget(t, func(t *testing.T, sim *simulation) {
		sim.steadily(16, 120)
		sim.restart()
		sim.hang("flood", 200*ms)
		if waiting := sim.steadily(16, 200); waiting > 0 {
			t.Errorf("%d jobs wait beside a hang that began right after a restart", waiting)
		}
	})
}

func TestFloorHoldsForEachKindOfWorker(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(16, "export", "report")
	sim.addWorker(100, "export")
	sim.steadily(4, 120)
	sim.hang("flood", 200*ms)
	if waiting := sim.steadily(4, 60); waiting > 0 {
		t.Errorf("%d jobs wait for the only workers that can run them", waiting)
	}
	if held := sim.heldBy("flood"); held < 108 {
		t.Errorf("the flood holds %d slots, want 100 and half of the other 16", held)
	}
}

// A worker starts a prefetched job without asking, so the job could hang in any of its slots.
func TestPrefetchLeavesTheFloor(t *testing.T) {
	sim := newSimulation(t, nil)
	w := sim.addWorker(8, "export")
	sim.weight("other", cell.WeightDefault)
	sim.submit(20, batchJob("flood", "export"), ms)
	sim.runFor(time.Second)
	sim.Resize(8, 100)
	sim.submit(100, batchJob("flood", "export"), forever)

	grants := func(worker string, prefetch bool, most int) (n int) {
		ask := Ask{
			Now: sim.now, Offer: w.offer, Classes: w.classes, Prefetch: prefetch,
			Worker: Worker{Name: worker, Slots: 4},
		}
		for ; n < most; n++ {
			if _, ok := sim.Next(ask); !ok {
				break
			}
		}
		return n
	}
	got := [4]int{
		grants("a", false, 4), grants("b", false, 4), grants("b", true, 9), grants("a", true, 9),
	}
	if want := [4]int{4, 3, 0, 9}; got != want {
		t.Errorf("two workers got %v jobs for slots and then for prefetch, want %v", got, want)
	}
	sim.check()
}

// A second backlog may run one job in the last slot. That fills the worker with large tenants' jobs,
// but a job that is prefetched then would inherit the slot.
func TestPrefetchDoesNotFollowABacklogIntoTheLastSlot(t *testing.T) {
	sim := newSimulation(t, nil)
	w := sim.addWorker(8, "export")
	sim.submit(20, batchJob("flood", "export"), ms)
	sim.submit(20, batchJob("second", "export"), ms)
	sim.runFor(time.Second)
	sim.Resize(8, 100)

	grants := func(prefetch bool, most int) (n int) {
		ask := Ask{
			Now: sim.now, Offer: w.offer, Classes: w.classes, Prefetch: prefetch,
			Worker: Worker{Name: "a", Slots: 8},
		}
		for ; n < most; n++ {
			if _, ok := sim.Next(ask); !ok {
				break
			}
		}
		return n
	}
	sim.submit(100, batchJob("flood", "export"), forever)
	first := grants(false, 8)
	sim.submit(100, batchJob("second", "export"), ms)

	got := [3]int{first, grants(false, 1), grants(true, 9)}
	if want := [3]int{7, 1, 0}; got != want {
		t.Errorf("the floods got %v jobs for slots and then for prefetch, want %v", got, want)
	}
	sim.check()
}

// With a limit, the worker that has the floor prefetches too, and still keeps the last slot.
func TestPrefetchWithALimitLeavesTheFloor(t *testing.T) {
	sim := newSimulation(t, nil)
	w := sim.addWorker(8, "export", "report")
	sim.weight("other", cell.WeightDefault)
	sim.submit(20, batchJob("flood", "export"), ms)
	sim.runFor(time.Second)
	sim.Resize(8, 1000)
	sim.submit(1000, batchJob("flood", "export"), forever)

	ask := Ask{
		Now: sim.now, Offer: w.offer, Classes: w.classes, HonorsLimit: true,
		Worker: Worker{Name: "a", Slots: 8},
	}
	grants := func(prefetch bool) (byLimit map[int64]int, last cell.JobID) {
		byLimit = map[int64]int{}
		ask.Prefetch, ask.Vacant = prefetch, prefetch
		for g, ok := sim.Next(ask); ok; g, ok = sim.Next(ask) {
			byLimit[g.TenantSlotsMax]++
			last = g.Item.ID
		}
		sim.check()
		return byLimit, last
	}

	if got, _ := grants(false); len(got) != 7 || got[7] != 1 {
		t.Errorf("the free slots got %v jobs by limit, want seven with limits of 1 to 7", got)
	}
	got, last := grants(true)
	if len(got) != 1 || got[7] < 300 || got[7] > 400 {
		t.Errorf("the worker prefetched %v jobs by limit, want 50 ms of work with a limit of 7", got)
	}

	sim.Drop(last)
	if got, _ := grants(false); len(got) != 0 {
		t.Errorf("the slot that a waiting job has taken over was granted again: %v", got)
	}
	sim.submit(1, batchJob("other", "report"), forever)
	if got, _ := grants(false); got[0] != 1 {
		t.Errorf("the other tenant got %v jobs by limit, want the last slot", got)
	}
}

// The tenant's short jobs use a second held slot if there is one, and otherwise its next slot.
func TestShortJobsPassTheirTenantsBacklog(t *testing.T) {
	for slots, within := range map[int]time.Duration{8: 30 * time.Second, 24: ms} {
		sim := newSimulation(t, nil)
		sim.addWorker(slots, "export", "notify", "report")
		sim.submit(1, batchJob("other", "notify"), 100*ms)
		sim.submit(1, batchJob("other", "export"), 100*ms) // so the backlog looks short at first
		sim.runFor(time.Second)
		sim.submit(100*slots, batchJob("flood", "export"), 30*time.Second)
		sim.runFor(5 * time.Second)

		for i := range 5 {
			sim.submit(1, batchJob("flood", "notify"), 100*ms)
			sim.runFor(within)
			if got := sim.startCount("notify") - 1; got != i+1 {
				t.Fatalf("%d of %d short jobs have started on %d slots", got, i+1, slots)
			}
			sim.runFor(time.Second)
		}

		// If they hang, they take at most half of the tenant's slots.
		sim.submit(10, batchJob("flood", "notify"), forever)
		sim.runFor(time.Minute)
		if got := sim.startCount("notify") - 6; got < 1 || got > slots/2 {
			t.Errorf("%d jobs that hang have passed the backlog on %d slots", got, slots)
		}
		sim.wantStartsAtOnce("other", 1, 1)
		sim.check()
	}
}
