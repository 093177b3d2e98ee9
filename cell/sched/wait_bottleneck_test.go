package sched

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
)

// shortOfSlots has run jobs of 2 s on 8 slots under a limit of 10/s. It returns the last job.
func shortOfSlots(t *testing.T) (*simulation, cell.JobID) {
	sim := newSimulation(t, nil)
	sim.addWorker(8, "sms")
	sim.setBudget("sms", "10/s", parseUnits("sms"))
	last := sim.submit(1000, batchJob("a", "sms"), 2*time.Second)
	sim.runFor(20 * time.Second)
	return sim, last
}

// partsAdded returns what some time adds to a job's wait.
func (sim *simulation) partsAdded(id cell.JobID, d time.Duration) cell.WaitParts {
	before, _ := sim.Query().Waited(id)
	sim.runFor(d)
	after, _ := sim.Query().Waited(id)
	for p := range after.Parts {
		after.Parts[p] -= before.Parts[p]
	}
	return after.Parts
}

func TestAnAmpleBudgetLeavesTheWaitToTheSlots(t *testing.T) {
	sim, last := shortOfSlots(t)
	if parts := sim.partsAdded(last, 20*time.Second); parts[cell.WaitOwnJobs] < 18*time.Second {
		t.Errorf("the wait is %v", parts)
	}
}

// The slots that a budget leaves idle must never look like workers that have stopped asking.
func TestAnAmpleBudgetTakesTheWaitOnceSlotsAreFree(t *testing.T) {
	sim, last := shortOfSlots(t)
	sim.addWorker(40, "sms")

	if parts := sim.partsAdded(last, time.Second); parts[cell.WaitBudget] != time.Second {
		t.Errorf("the wait is %v", parts)
	}
	if why, _ := sim.Query().Explain(sim.now, last); why.Reason != cause.Budget {
		t.Errorf("unexpected explanation: %+v", why)
	}

	sim.runFor(slackMax)
	if sim.budgets.find("sms").slack.ample {
		t.Error("the budget is still ample")
	}
}

// These limits have free units between two jobs, even when they are the bottleneck.
func TestOnlyAPacedRateIsEverAmple(t *testing.T) {
	for _, limit := range []string{"8", "4/s unpaced"} {
		sim := newSimulation(t, nil)
		sim.addWorker(16, "sms", "x")
		sim.setBudget("sms", limit, parseUnits("sms"))
		sim.submit(1000, batchJob("b", "x"), 4*time.Second)
		sim.submit(1000, batchJob("a", "sms"), time.Second)

		for range 30 {
			sim.runFor(time.Second)
			if sim.budgets.find("sms").slack.ample {
				t.Fatalf("the limit %s is ample", limit)
			}
		}
	}
}
