package sched

import (
	"testing"
	"time"
)

// besideFullWorker has mails and reports share a budget, and then fills the reports' only slot with
// archives of the given length.
func besideFullWorker(t *testing.T, limit string, archive time.Duration) *simulation {
	sim := newSimulation(t, nil)
	sim.addWorker(8, "mail")
	sim.addWorker(1, "report", "archive")
	sim.setBudget("api", limit, parseUnits("mail", "report"))
	sim.submit(2000, batchJob("a", "mail"), time.Second)
	sim.runFor(1500 * ms)

	sim.submit(50, batchJob("b", "report"), time.Second)
	sim.runFor(ms)
	sim.submit(50, batchJob("c", "archive"), archive)
	return sim
}

func TestAJobWithoutASlotDoesNotStopItsBudget(t *testing.T) {
	for limit, allowed := range map[string]int{"1": 200, "1/s": 200, "1/10s": 20} {
		sim := besideFullWorker(t, limit, time.Hour)
		sim.runFor(200 * time.Second)
		if got := sim.startCount("mail"); got < allowed*2/5 || sim.startCount("archive") != 1 {
			t.Errorf("%s: %d of %d mails and %d archives started",
				limit, got, allowed, sim.startCount("archive"))
		}
	}
}

func TestAJobThatLendsItsUnitsStillStarts(t *testing.T) {
	for _, archive := range []time.Duration{15 * time.Second, 30 * time.Second, 70 * time.Second} {
		sim := besideFullWorker(t, "1", archive)
		sim.runFor(10 * archive)
		if got := sim.startCount("report"); got < 3 {
			t.Errorf("%d reports started beside ten archives of %v", got, archive)
		}
	}
}

// Here the budget has units for both. The mails' grants on other workers must not count as the
// reports' streak, or the archives would get every slot.
func TestGrantsOnOtherWorkersDoNotCostAJobItsSlot(t *testing.T) {
	sim := besideFullWorker(t, "2", 10*time.Second)
	sim.runFor(100 * time.Second)
	if got := sim.startCount("report"); got < 8 {
		t.Errorf("%d reports started beside %d archives", got, sim.startCount("archive"))
	}
}

// The report has had its turn in both budgets when its worker fills up.
func TestAJobThatGathersWithoutASlotDoesNotStopItsBudgets(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(8, "mail", "sync")
	sim.addWorker(1, "report", "archive")
	sim.setBudget("db", "1", parseUnits("mail", "report"))
	sim.setBudget("api", "1", parseUnits("sync", "report"))
	sim.submit(2000, batchJob("a", "mail"), time.Second)
	sim.runFor(500 * ms)
	sim.submit(2000, batchJob("b", "sync"), time.Second)
	sim.submit(1, batchJob("c", "report"), time.Second)
	for range 100 {
		if sim.budgets.all[0].gatherer == nil {
			sim.runFor(100 * ms)
		}
	}

	sim.submit(1, batchJob("d", "archive"), time.Hour)
	sim.runFor(200 * time.Second)
	mails, syncs := sim.startCount("mail"), sim.startCount("sync")
	if mails < 80 || syncs < 80 || sim.startCount("report") > 0 {
		t.Errorf("%d of 200 mails, %d of 200 syncs and %d reports started",
			mails, syncs, sim.startCount("report"))
	}
}

// The two budgets are never free within loanTime of each other.
func TestAJobGathersBesideLongJobs(t *testing.T) {
	const run = 2 * time.Minute

	sim := newSimulation(t, nil)
	sim.addWorker(50, "mail", "sync", "report")
	sim.setBudget("db", "1", parseUnits("mail", "report"))
	sim.setBudget("api", "1", parseUnits("sync", "report"))
	sim.submit(50, batchJob("a", "mail"), run)
	sim.runFor(run / 2)
	sim.submit(50, batchJob("b", "sync"), run)
	sim.submit(1, batchJob("c", "report"), time.Second)

	sim.runFor(10 * run)
	sim.wantStarts(map[string]int{"report": 1})
}
