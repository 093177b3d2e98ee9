package sched

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// onSlotsAndBudget runs a test on 48 slots, and on a budget of 48 units with ample slots. The tenant
// "small" has run bursts of five jobs on them.
func onSlotsAndBudget(t *testing.T, test func(*testing.T, *simulation)) {
	for name, slots := range map[string]int{"slots": 48, "budget": 400} {
		t.Run(name, func(t *testing.T) {
			sim := newSimulation(t, nil)
			sim.addWorker(slots, "export", "report")
			if name == "budget" {
				sim.setBudget("db", "48", parseUnits("export", "report"))
			}
			for range 3 {
				sim.submit(5, batchJob("small", "report"), 5*time.Second)
				sim.runFor(10 * time.Second)
			}
			test(t, sim)
		})
	}
}

// flood submits 500 jobs of the tenant "flood", and lets a second pass.
func (sim *simulation) flood(run time.Duration) {
	sim.submit(500, batchJob("flood", "export"), run)
	sim.runFor(time.Second)
}

// pause pauses a tenant's jobs of an operation, or all of them if op is empty.
func (sim *simulation) pause(tenant cell.TenantID, op cell.Operation) (resume func()) {
	pauses, err := tenancy.NewPauses("pauses", []tenancy.Pause{{Operation: op, Since: sim.now}})
	if err != nil {
		sim.tb.Fatal(err)
	}
	sim.policy(tenancy.TenantPolicy{Tenant: tenant, Weight: cell.WeightDefault, Pauses: pauses})
	return func() { sim.weight(tenant, cell.WeightDefault) }
}

// restart rebuilds the scheduler as a new leader does, and then reconnects the only worker.
func (sim *simulation) restart() {
	old := sim.Scheduler
	var err error
	if sim.Scheduler, err = New(old.cfg, old.now); err != nil {
		sim.tb.Fatal(err)
	}
	sim.Budgets().Set(sim.shares)
	sim.weight("small", cell.WeightDefault)
	sim.weight("flood", cell.WeightDefault)
	for _, r := range sim.running {
		sim.weight(r.Lane.Tenant, cell.WeightDefault)
	}

	for n := range sim.seq {
		if held, ok := old.Query().Lease(id(n + 1)); ok {
			held.Offered = false
			sim.AddLease(held)
		} else if j := old.store.job(id(n + 1)); j != nil {
			if _, err := sim.Add(j.item()); err != nil {
				sim.tb.Fatal(err)
			}
		}
	}
	sim.InheritHeadroom()

	w := sim.workers[0]
	slots := w.slots
	w.offer, w.slots = sim.open("export", "report"), 0
	sim.setSlots(w, slots)
	for _, r := range sim.running {
		sim.Adopt(r.ID, w.offer, w.classes)
	}
}

func TestHeadroomSurvivesARestart(t *testing.T) {
	onSlotsAndBudget(t, func(_ *testing.T, sim *simulation) {
		sim.flood(20 * time.Second)
		before := len(sim.running)
		for range 2 {
			sim.restart()
			sim.runFor(25 * time.Second)
			sim.wantRunning(before)
		}
		sim.wantStartsAtOnce("small", 5, 5)
	})
}

func TestInheritedHeadroomLapses(t *testing.T) {
	onSlotsAndBudget(t, func(t *testing.T, sim *simulation) {
		sim.flood(time.Hour)
		sim.restart()
		sim.runFor(sim.cfg.KeepFor + time.Second)
		released := len(sim.running)
		if released < 47 {
			t.Errorf("the flood runs %d jobs, want at least 47", released)
		}

		sim.restart()
		sim.runFor(time.Hour)
		sim.wantRunning(released)
	})
}

func TestHeadroomSurvivesAWaveOfCompletions(t *testing.T) {
	onSlotsAndBudget(t, func(_ *testing.T, sim *simulation) {
		for i := range 500 {
			sim.submit(1, batchJob("flood", "export"), 20*time.Second+time.Duration(i)*ms)
		}
		sim.runFor(time.Second)

		before := len(sim.running)
		for range 3 {
			sim.runFor(21 * time.Second)
			sim.wantRunning(before)
		}
	})
}

func TestHeadroomSurvivesAPause(t *testing.T) {
	for name, tenants := range map[string][]cell.TenantID{
		"small": {"small"}, "flood": {"flood"}, "both": {"flood", "small"},
	} {
		t.Run(name, func(t *testing.T) {
			onSlotsAndBudget(t, func(_ *testing.T, sim *simulation) {
				sim.flood(time.Hour)
				before := len(sim.running)

				var resumes []func()
				for _, tenant := range tenants {
					resumes = append(resumes, sim.pause(tenant, ""))
				}
				sim.submit(5, batchJob("small", "report"), time.Minute)
				sim.runFor(3 * time.Second)
				for _, resume := range resumes {
					resume()
					sim.runFor(ms)
				}
				sim.wantRunning(before + 5)
			})
		})
	}
}

func TestFloodSubmittedDuringAPauseIsAFlood(t *testing.T) {
	onSlotsAndBudget(t, func(_ *testing.T, sim *simulation) {
		sim.flood(time.Hour)
		resume := sim.pause("second", "")
		sim.submit(500, batchJob("second", "export"), time.Hour)
		sim.runFor(3 * time.Second)

		resume()
		sim.runFor(time.Second)
		sim.wantStarts(map[string]int{"second": 1})
	})
}

// A flood's first jobs started like a burst.
func TestPausedFloodDoesNotRaiseTheNeed(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(48, "export")
	sim.submit(1, batchJob("small", "export"), time.Hour)
	for range 200 {
		sim.submit(1, batchJob("flood", "export"), time.Minute)
		sim.runFor(ms)
	}
	before := len(sim.running)

	resume := sim.pause("flood", "")
	sim.runFor(time.Minute)
	resume()
	sim.runFor(time.Second)
	sim.wantRunning(before)
}

func TestJobsThatCannotRunDoNotCountTowardSize(t *testing.T) {
	for name, block := range map[string]func(*simulation, OfferID){
		"the worker left": func(sim *simulation, offer OfferID) { sim.Leave(offer) },
		"paused":          func(sim *simulation, _ OfferID) { sim.pause("small", "resize") },
	} {
		t.Run(name, func(t *testing.T) {
			onSlotsAndBudget(t, func(_ *testing.T, sim *simulation) {
				sim.flood(time.Hour)
				offer := sim.open("resize")
				sim.submit(200, batchJob("small", "resize"), time.Second)
				sim.submit(200, batchJob("small", "misspelled"), time.Second)

				block(sim, offer)
				sim.wantStartsAtOnce("small", 5, 5)
			})
		})
	}
}

func TestWeightZeroGetsOneHeldSlot(t *testing.T) {
	onSlotsAndBudget(t, func(_ *testing.T, sim *simulation) {
		sim.flood(time.Hour)
		sim.weight("spare", 0)
		sim.wantStartsAtOnce("spare", 10, 1)

		if err := sim.SetOrganization(tenancy.OrganizationPolicy{Organization: "free"}); err != nil {
			sim.tb.Fatal(err)
		}
		sim.policy(tenancy.TenantPolicy{Tenant: "member", Organization: "free", Weight: 1000})
		sim.wantStartsAtOnce("member", 10, 1)
	})
}

func TestNoHeadroomIsHeldForBurstsOfWeightZero(t *testing.T) {
	for _, run := range []time.Duration{500 * ms, 5 * time.Second} {
		onSlotsAndBudget(t, func(t *testing.T, sim *simulation) {
			sim.runFor(2 * time.Hour)
			sim.weight("spare", 0)
			for step := range 200 {
				if step == 100 {
					sim.flood(time.Hour)
				}
				if x := sim.tenantOf("spare"); x == nil || x.jobs == 0 {
					sim.submit(20, batchJob("spare", "report"), run)
				}
				sim.runFor(time.Second)
			}

			if got := sim.startCount("flood"); got < 45 {
				t.Errorf("the flood runs %d jobs beside jobs of %v, want at least 45", got, run)
			}
		})
	}
}
