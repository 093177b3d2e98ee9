package sched

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// gold reserves four batch slots, and has sent mail. A flood then gets all report slots but the
// last and the reserved ones.
func TestWhichWorkersHoldAReservation(t *testing.T) {
	const held, notHeld = 11, 15
	leave := func(sim *simulation, w *simWorker) {
		sim.setSlots(w, 0)
		sim.Leave(w.offer)
	}
	runs := func(sim *simulation, tenant cell.TenantID, op cell.Operation) {
		sim.submit(1, batchJob(tenant, op), 3*time.Second)
		sim.runFor(4 * time.Second)
	}

	for name, c := range map[string]struct {
		then func(sim *simulation, mail, reports *simWorker)
		want int
	}{
		"only mail": {func(*simulation, *simWorker, *simWorker) {}, notHeld},
		"a report too": {func(sim *simulation, _, _ *simWorker) {
			runs(sim, "gold", "report")
		}, held},
		"a deploy renames mail": {func(sim *simulation, mail, reports *simWorker) {
			sim.addWorker(16, "mail.v2", "report")
			leave(sim, mail)
			leave(sim, reports)
		}, held},
		"the mail workers restart": {func(sim *simulation, mail, _ *simWorker) {
			leave(sim, mail)
			sim.addWorker(16, "mail.send")
		}, notHeld},
		"only a report's usage is remembered": {func(sim *simulation, _, _ *simWorker) {
			sim.Observe("gold", budget.MeanName("report", cell.ResourceTokens), 1000)
		}, held},
		"a deploy adds mail": {func(sim *simulation, _, reports *simWorker) {
			leave(sim, reports)
			sim.addWorker(16, "mail.send", "report")
		}, held},
		"a deploy adds its prefix": {func(sim *simulation, _, reports *simWorker) {
			leave(sim, reports)
			sim.addWorker(16, "mail.*", "report")
		}, held},
		"a worker for both has left": {func(sim *simulation, _, _ *simWorker) {
			both := sim.addWorker(4, "mail.send", "report")
			runs(sim, "flood", "report")
			leave(sim, both)
		}, notHeld},
		"its id is used again": {func(sim *simulation, _, _ *simWorker) {
			sim.setEstimate("gold", "mail.send", cell.Estimate{})
		}, held},
		"it reserves the other class": {func(sim *simulation, _, reports *simWorker) {
			runs(sim, "gold", "report")
			sim.setSlots(reports, 0)
			reports.classes = [2]bool{false, true}
			sim.setSlots(reports, 16)
			sim.policy(tenancy.TenantPolicy{
				Tenant: "gold", Weight: cell.WeightDefault, Reservation: [2]cell.Rate{4 * slotRate},
			})
		}, notHeld},
	} {
		t.Run(name, func(t *testing.T) {
			sim := newSimulation(t, nil)
			sim.checkEachStep = true
			mail, reports := sim.addWorker(16, "mail.send"), sim.addWorker(16, "report")
			sim.policy(reserving("gold", 4))
			runs(sim, "gold", "mail.send")
			c.then(sim, mail, reports)

			sim.submit(100, batchJob("flood", "report"), forever)
			sim.runFor(time.Second)
			sim.wantHeld("flood", c.want)
		})
	}
}

// Forty backlogs wait for the report workers, of whose 16 slots quiet tenants have taken some.
func TestEachKindHasItsOwnAllowanceForBacklogs(t *testing.T) {
	backlogSlots := func(quiet, mailBacklogs int) int {
		sim := newSimulation(t, nil)
		sim.addWorker(16, "report")
		sim.addWorker(48, "mail")
		for i := range mailBacklogs {
			sim.submit(5, batchJob(cell.TenantID(fmt.Sprint("sender", i)), "mail"), forever)
		}
		for i := range quiet {
			sim.submit(1, batchJob(cell.TenantID(fmt.Sprint("quiet", i)), "report"), forever)
		}
		sim.runFor(time.Second)

		for i := range 40 {
			sim.submit(5, batchJob(cell.TenantID(fmt.Sprint("shop", i)), "report"), forever)
		}
		sim.runFor(time.Second)
		sim.check()
		return sim.startCount("report") - quiet
	}

	for _, mailBacklogs := range []int{0, 20} {
		if got := backlogSlots(15, mailBacklogs); got != 1 {
			t.Errorf("beside %d backlogs of mail, they get %d slots, want the last", mailBacklogs, got)
		}
	}

	// Idle mail slots must not raise the allowance, or no slot would be left for a quiet tenant.
	if got := backlogSlots(0, 0); got != 15 {
		t.Errorf("they get %d of the idle slots, want all but the last", got)
	}
}

// Both kinds run exports, and each has a tenant's reservation.
func TestReservationsOnOverlappingKindsAddUp(t *testing.T) {
	sim := newSimulation(t, nil)
	for tenant, op := range map[cell.TenantID]cell.Operation{"a": "mail", "b": "report"} {
		sim.addWorker(16, op, "export")
		sim.policy(reserving(tenant, 4))
		sim.setEstimate(tenant, op, cell.Estimate{Mean: 60e6, Samples: 5})
	}
	sim.submit(100, batchJob("flood", "export"), forever)
	sim.runFor(time.Second)

	sim.submit(4, batchJob("a", "mail"), time.Minute)
	sim.submit(4, batchJob("b", "report"), time.Minute)
	sim.runFor(time.Second)
	sim.wantStarts(map[string]int{"a": 4, "b": 4})
}

// Forty tenants have backlogs of mail, and a report each that the full report workers cannot start.
func TestAStarvingKindOpensNoOtherKindsHeldSlots(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(16, "mail")
	sim.addWorker(4, "report")
	for i := range 4 {
		sim.submit(1, batchJob(cell.TenantID(fmt.Sprint("quiet", i)), "report"), forever)
	}
	sim.submit(1, batchJob("early", "mail"), 3*time.Second)
	sim.runFor(4 * time.Second)

	for i := range 40 {
		shop := cell.TenantID(fmt.Sprint("shop", i))
		sim.submit(5, batchJob(shop, "mail"), forever)
		sim.submit(1, batchJob(shop, "report"), forever)
	}
	sim.runFor(time.Second)

	sim.submit(1, batchJob("newcomer", "mail"), time.Second)
	sim.runFor(time.Second)
	sim.wantStarts(map[string]int{"newcomer": 1})
}

// Forty backlogs have only the last report slot. Their mail waits for a budget, or for slots.
func TestWaitingMailIdlesNoReportSlot(t *testing.T) {
	for _, limit := range []string{"1/h", "1000/s"} {
		sim := newSimulation(t, nil)
		sim.addWorker(16, "report")
		sim.addWorker(16, "mail")
		sim.setBudget("smtp", limit, parseUnits("mail"))
		for i := range 15 {
			sim.submit(1, batchJob(cell.TenantID(fmt.Sprint("quiet", i)), "report"), forever)
		}
		sim.runFor(time.Second)

		for i := range 40 {
			shop := cell.TenantID(fmt.Sprint("shop", i))
			sim.submit(2, batchJob(shop, "mail"), forever)
			sim.submit(5, batchJob(shop, "report"), time.Second)
		}
		sim.runFor(100 * time.Second)
		sim.wantStarts(map[string]int{"report": 15 + 100})
	}
}
