package sched

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// dominate has the tenant "large" keep some slots busy beside others that need 16. It returns how
// many of its jobs have not started after a number of seconds.
func (sim *simulation) dominate(slots, seconds int, run time.Duration) (waiting int) {
	before := sim.startCount("large")
	for range seconds {
		sim.submit(slots, batchJob("large", "export"), run)
		sim.steadily(16, 1)
	}
	return slots*seconds - (sim.startCount("large") - before)
}

// The floor is 20 of 48 slots, so without lending the largest tenant would fall behind forever.
func TestWorkThatFitsDoesNotPileUp(t *testing.T) {
	testenv.NeedFull(t, "it simulates a long load")
	for _, spike := range []int{0, 150} {
		onSlotsAndBudget(t, func(t *testing.T, sim *simulation) {
			sim.steadily(16, 30)
			sim.submit(spike, batchJob("large", "export"), time.Second)
			if waiting := spike + sim.dominate(30, 300, time.Second); waiting > 30 {
				t.Errorf("%d jobs wait five minutes after a spike of %d", waiting, spike)
			}
		})
	}
}

func TestHangOnACalmDayLeavesTheCore(t *testing.T) {
	onSlotsAndBudget(t, func(t *testing.T, sim *simulation) {
		sim.dominate(30, 60, time.Second)
		sim.dominate(30, 10, forever)
		if waiting := sim.steadily(16, 60); waiting > 0 {
			t.Errorf("%d jobs wait beside %d that hang", waiting, sim.heldBy("large"))
		}
	})
}

func TestFloodOfSingleJobsBorrowsNothing(t *testing.T) {
	onSlotsAndBudget(t, func(t *testing.T, sim *simulation) {
		sim.steadily(16, 60)
		sim.dominate(1, 60, forever)
		if held := sim.heldBy("large"); held > 29 {
			t.Errorf("the flood holds %d of 48 slots, want it to leave a floor of about 20", held)
		}
	})
}

func TestStrictLendsNothing(t *testing.T) {
	sim := newSimulation(t, func(cfg *Config) { cfg.Isolation = IsolationStrict })
	sim.addWorker(48, "export", "report")
	sim.steadily(16, 60)
	sim.dominate(30, 120, time.Second)
	sim.runFor(ms)
	sim.wantHeld("large", 28)
}

// A backlog that cannot take a lent slot is no reason to hold it.
func TestUnrelatedBacklogsKeepTheCalm(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(48, "export", "report")
	sim.addWorker(8, "resize")
	capped := reserving("capped", 0)
	capped.RunningMax = 1
	sim.policy(capped)

	for tenant, op := range map[cell.TenantID]cell.Operation{
		"capped": "export", "elsewhere": "resize", "misspelled": "exprot",
	} {
		sim.submit(500, batchJob(tenant, op), time.Minute)
	}
	if waiting := sim.dominate(29, 120, time.Second); waiting > 29 {
		t.Errorf("%d jobs wait after two minutes", waiting)
	}
}

// A start rate blocks its tenant after every job, so its flood is hardly ever seen waiting.
func TestPacedFloodBorrowsNothing(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(48, "export", "report")
	paced := reserving("paced", 0)
	paced.Starts.Jobs, paced.Starts.Per = 1, time.Second
	sim.policy(paced)

	sim.steadily(16, 60)
	sim.submit(500, batchJob("paced", "export"), forever)
	sim.steadily(16, 60)
	if held := sim.heldBy("paced"); held > 28 {
		t.Errorf("the flood holds %d of 48 slots, want it to leave a floor of 20", held)
	}
}

func TestLastSlotIsNotLentToTheOtherClass(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(8, "export", "report")
	sim.weight("newcomer", cell.WeightDefault)
	for range 20 {
		sim.submit(1, batchJob("large", "export"), 6500*ms)
		sim.runFor(time.Second)
	}

	sim.submit(1, batchJob("large", "export"), forever)
	sim.runFor(ms)
	sim.submit(1, asInteractive(batchJob("large", "export")), forever)
	sim.runFor(ms)
	sim.wantHeld("large", 7)
}
