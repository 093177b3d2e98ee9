package sched

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// newReservationSimulation has a budget of 10 units, of which tenant b has reserved 3.
func newReservationSimulation(t *testing.T, limit string) *simulation {
	sim := newSimulation(t, nil)
	sim.checkEachStep = testenv.Full()
	for _, id := range []cell.TenantID{"a", "b"} {
		err := sim.SetTenant(tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault, Epoch: 1})
		if err != nil {
			t.Fatal(err)
		}
	}
	sim.addWorker(64, "op")
	sim.setBudget("db", limit, nil, map[string]int32{"b": 3})
	return sim
}

func TestReservedUnitsStayWithTheirTenant(t *testing.T) {
	for name, c := range map[string]struct {
		limit   string
		jobs    int
		units   cell.Units
		started int
	}{
		"one job names all units":        {"10", 1, "db=10", 0},
		"many jobs name one each":        {"10", 20, "db=1", 7},
		"one job names a day's units":    {"10/d", 1, "db=10", 0},
		"one job uses up the day's pace": {"10/d", 1, "db=7", 1},
	} {
		t.Run(name, func(t *testing.T) {
			sim := newReservationSimulation(t, c.limit)
			sim.submit(c.jobs, batchJob("a", "op", c.units), 24*time.Hour)
			sim.runFor(time.Minute)
			sim.submit(5, batchJob("b", "op", "db=1"), 24*time.Hour)
			sim.runFor(time.Second)
			if sim.startCount("a") != c.started || sim.startCount("b") < 3 {
				t.Errorf("a started %d jobs and b %d, want %d and 3",
					sim.startCount("a"), sim.startCount("b"), c.started)
			}
		})
	}
}

// Units that a tenant frees go back to its reservation, although others have waited longer.
func TestReservedUnitsReturnToTheirTenant(t *testing.T) {
	for limit, d := range map[string]time.Duration{"10": time.Minute, "10/h": time.Hour} {
		sim := newReservationSimulation(t, limit)
		sim.submit(100, batchJob("a", "op", "db=1"), 24*time.Hour)
		sim.runFor(2 * d)
		sim.submit(100, batchJob("b", "op", "db=1"), d)
		sim.runFor(3*d + time.Second)
		if sim.startCount("b") < 12 {
			t.Errorf("%s: b started %d jobs, want 3 in each of 4 rounds",
				limit, sim.startCount("b"))
		}
	}
}

func TestJobCanUseReservedAndSharedUnits(t *testing.T) {
	sim := newReservationSimulation(t, "10")
	sim.submit(1, batchJob("a", "op", "db=2"), time.Minute)
	sim.runFor(time.Second)
	sim.submit(1, batchJob("b", "op", "db=10"), time.Minute)
	sim.runFor(time.Minute)
	if sim.startCount("b") != 1 {
		t.Error("a job that takes its tenant's reservation and all other units did not start")
	}
}

func TestReservationFollowsItsTenant(t *testing.T) {
	sim := newReservationSimulation(t, "10")
	for _, class := range cell.Classes() {
		sim.Suspend(cell.Lane{Tenant: "b", Class: class})
	}
	sim.submit(20, batchJob("a", "op", "db=1"), time.Hour)
	sim.runFor(time.Second)
	if sim.startCount("a") != 10 {
		t.Errorf("%d jobs run on a share of 10, and b is in another cell", sim.startCount("a"))
	}
}
