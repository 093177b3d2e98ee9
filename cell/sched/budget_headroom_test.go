package sched

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// newFloodedBudget returns a budget of 40 connections that a tenant has used for bursts of five
// jobs, and that the tenant "flood" has then flooded.
func newFloodedBudget(t *testing.T, earlier cell.TenantID, isolation Isolation) *simulation {
	sim := newSimulation(t, func(c *Config) { c.Isolation = isolation })
	sim.addWorker(400, "export", "report")
	sim.setBudget("db", "40", map[string]int32{"export": 1, "report": 1}, nil)
	for range 3 {
		sim.submit(5, batchJob(earlier, "report"), 5*time.Second)
		sim.runFor(10 * time.Second)
	}

	sim.submit(200, batchJob("flood", "export"), 10*time.Hour)
	sim.runFor(time.Second)
	return sim
}

func (sim *simulation) wantRunning(want int) {
	sim.tb.Helper()
	if got := len(sim.running); got != want {
		sim.tb.Errorf("%d jobs are running, want %d", got, want)
	}
	sim.check()
}

func TestBudgetHeadroomAdmitsABurst(t *testing.T) {
	newFloodedBudget(t, "earlier", IsolationBalanced).wantStartsAtOnce("burst", 5, 5)
}

func TestBudgetHeadroomKeepsTheLastUnit(t *testing.T) {
	sim := newFloodedBudget(t, "earlier", IsolationBalanced)
	sim.wantStartsAtOnce("burst", 20, 40-len(sim.running)-1)
	sim.wantStartsAtOnce("quiet", 1, 1)
}

func TestBudgetHeadroomGivesASecondFloodOneUnit(t *testing.T) {
	newFloodedBudget(t, "earlier", IsolationBalanced).wantStartsAtOnce("second", 100, 1)
}

func TestBudgetHeadroomSurvivesANewLimit(t *testing.T) {
	sim := newFloodedBudget(t, "earlier", IsolationBalanced)
	sim.setBudget("db", "50", map[string]int32{"export": 1, "report": 1}, nil)
	sim.runFor(time.Second)
	sim.wantStartsAtOnce("burst", 5, 5)
}

func TestBudgetHeadroomIsReleased(t *testing.T) {
	sim := newFloodedBudget(t, "earlier", IsolationBalanced)
	sim.runFor(5 * time.Minute)
	sim.wantRunning(39)
	sim.runFor(2 * time.Hour)
	sim.wantRunning(40)
}

func TestBudgetHeadroomIsNotHeldFromTheOnlyUser(t *testing.T) {
	newFloodedBudget(t, "flood", IsolationBalanced).wantRunning(40)
}

func TestBudgetHeadroomIsOffWithIsolation(t *testing.T) {
	newFloodedBudget(t, "earlier", IsolationOff).wantRunning(40)
}

func TestBudgetHeadroomDoesNotStarveLargeJobs(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(64, "op")
	sim.setBudget("db", "10", nil, nil)
	sim.submit(5, batchJob("large", "op", "db=10"), time.Second)
	for range 100 {
		sim.submit(1, batchJob("small", "op", "db=1"), 1500*ms)
		sim.runFor(time.Second)
	}

	if got := sim.startCount("large"); got != 5 {
		t.Errorf("%d jobs that take the whole budget have started, want 5", got)
	}
	sim.check()
}

// The flood has finished no job yet, so all of the recorded usage is the earlier tenant's.
func TestBudgetsOnlyHolderBlamesNobodyElse(t *testing.T) {
	for _, isolation := range []Isolation{IsolationBalanced, IsolationOff} {
		sim := newFloodedBudget(t, "earlier", isolation)
		sim.runFor(10 * time.Second)

		var wait cell.Wait
		sim.stats.waited(sim.store.job(id(sim.seq)), &wait)
		if wait.Parts[cell.WaitBudget] == 0 || wait.Drain.ByOthers {
			t.Errorf("isolation %v: got %+v, want a wait for its own use of the budget", isolation, wait)
		}
	}
}
