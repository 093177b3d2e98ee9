package sched

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// shop is a cell whose 20 tenants send invoices and text messages. Each kind of job takes a second.
type shop struct {
	*simulation

	invoices, messages int // submitted every second
	messageRuns        time.Duration
	turn               int
}

// newShop returns a shop that has run for two minutes, with six invoices and one message a second.
func newShop(t *testing.T, change func(*Config), staff func(*simulation)) *shop {
	x := &shop{simulation: newSimulation(t, change), invoices: 6, messages: 1, messageRuns: time.Second}
	if staff == nil {
		x.addWorker(16, "invoice", "sms", "reindex", "new")
	} else {
		staff(x.simulation)
	}

	x.trade(120)
	return x
}

func (x *shop) job(op cell.Operation) Item {
	x.turn++
	return asInteractive(batchJob(cell.TenantID(fmt.Sprint("t", x.turn%20)), op))
}

// trade runs the shop for some seconds, and returns the longest wait of its invoices in that time.
func (x *shop) trade(seconds int) time.Duration {
	from := len(x.started)
	for range seconds {
		for range x.invoices {
			x.submit(1, x.job("invoice"), time.Second)
		}
		for range x.messages {
			x.submit(1, x.job("sms"), x.messageRuns)
		}
		x.runFor(time.Second)
	}
	x.check()

	var longest time.Duration
	for _, r := range x.started[from:] {
		if r.Operation == "invoice" {
			longest = max(longest, r.at.Sub(r.Created))
		}
	}
	if x.waitingOf("invoice") > 2*x.invoices {
		return forever
	}
	return longest
}

func (x *shop) waitingOf(op cell.Operation) (jobs int) {
	for _, q := range x.offers.known(op).queues {
		jobs += q.size
	}
	return jobs
}

func (x *shop) runningOf(op cell.Operation) (jobs int) {
	for _, r := range x.running {
		if r.Operation == op {
			jobs++
		}
	}
	return jobs
}

func (x *shop) limited() string {
	var names []cell.Operation
	for _, op := range x.Query().LimitedOperations() {
		names = append(names, op.Operation)
	}
	return fmt.Sprint(names)
}

// backfill submits some jobs for each of 200 further tenants.
func (x *shop) backfill(each int, ran time.Duration, change func(Item) Item) {
	for i := range 200 {
		job := asInteractive(batchJob(cell.TenantID(fmt.Sprint("b", i)), "reindex"))
		if change != nil {
			job = change(job)
		}
		x.submit(each, job, ran)
	}
}

func (x *shop) expectInvoicesOnTime(seconds int) {
	x.tb.Helper()
	if wait := x.trade(seconds); wait > time.Second {
		x.tb.Errorf("an invoice waited %v, while %s was limited", wait, x.limited())
	}
}

func (x *shop) expectLimited(want string) {
	x.tb.Helper()
	if got := x.limited(); got != want {
		x.tb.Errorf("%s is limited, want %s", got, want)
	}
}

func TestHungOperationLeavesTheSlotsOfTheOthers(t *testing.T) {
	for name, hang := range map[string]time.Duration{"for ever": forever, "until a timeout": time.Minute} {
		t.Run(name, func(t *testing.T) {
			x := newShop(t, nil, nil)
			x.messageRuns = hang
			x.expectInvoicesOnTime(1800)
			x.expectLimited("[sms]")
		})
	}
}

func TestIsolationOffLimitsNoOperation(t *testing.T) {
	x := newShop(t, func(c *Config) { c.Isolation = IsolationOff }, nil)
	x.messageRuns = forever
	x.trade(60)
	if n := x.runningOf("sms"); n != 16 {
		t.Errorf("%d of 16 slots hang", n)
	}
}

func TestNewOperationThatHangsIsLimited(t *testing.T) {
	x := newShop(t, nil, nil)
	for range 100 {
		x.submit(1, x.job("new"), forever)
		x.expectInvoicesOnTime(1)
	}
	x.expectLimited("[new]")
}

func TestOneTenantsSlowJobsLimitNoOperation(t *testing.T) {
	x := newShop(t, nil, nil)
	x.messages = 0
	x.submit(12, asInteractive(batchJob("acme", "sms")), time.Hour)
	x.trade(120)
	x.expectLimited("[]")
}

func TestLimitEndsWhenTheProviderRecovers(t *testing.T) {
	x := newShop(t, nil, nil)
	x.messageRuns = time.Minute
	x.trade(600)

	for id := range x.runTimes {
		x.runTimes[id] = time.Second
	}
	x.messageRuns = time.Second
	x.expectInvoicesOnTime(180)
	x.expectLimited("[]")
	if n := x.waitingOf("sms"); n > 0 {
		t.Errorf("%d messages still wait", n)
	}
}

func TestOperationThatIsSlowerForGoodBecomesHealthy(t *testing.T) {
	x := newShop(t, nil, nil)
	x.messageRuns = 6 * time.Second
	x.expectInvoicesOnTime(600)
	if n := x.waitingOf("sms"); n > 0 || len(x.stalls.operations) > 0 {
		t.Errorf("%d messages wait, and %d operations are stalled", n, len(x.stalls.operations))
	}
}

func TestSlotsLeftToOthersOutlastADipAndLapseWithTheirLoad(t *testing.T) {
	x := newShop(t, nil, nil)
	x.messageRuns = forever
	x.trade(120)
	hung := x.runningOf("sms")

	x.invoices = 4
	x.trade(300)
	if n := x.runningOf("sms"); n != hung {
		t.Errorf("%d messages hang after a dip, and %d did before", n, hung)
	}

	// Only the last slot may stay free.
	x.invoices, x.messages = 0, 0
	x.runFor(time.Hour)
	if n := x.runningOf("sms"); n < 15 {
		t.Errorf("%d of 16 slots are busy an hour after the last invoice", n)
	}
}

func TestBackfillLeavesTheSlotsOfEverydayJobs(t *testing.T) {
	x := newShop(t, nil, nil)
	x.backfill(2, 8*time.Second, nil)
	x.expectInvoicesOnTime(120)
	x.expectLimited("[reindex]")

	x.trade(480)
	x.expectLimited("[]")
	if n := x.startCount("reindex"); n != 400 {
		t.Errorf("%d of 400 jobs have started", n)
	}
}

func TestNightlyRunUsesThePoolThatNobodyElseNeeds(t *testing.T) {
	x := newShop(t, nil, nil)
	x.runFor(2 * time.Hour)

	x.backfill(2, 8*time.Second, nil)
	x.runFor(time.Minute)
	x.expectLimited("[]")
	if n := x.runningOf("reindex"); n < 15 {
		t.Errorf("%d of 16 slots are busy", n)
	}
}

func TestBackfillWithDeadlinesIsNotLimited(t *testing.T) {
	x := newShop(t, nil, nil)
	x.backfill(2, time.Second, func(it Item) Item { return x.withDeadline(it, 35*time.Second) })
	x.trade(40)
	if n := x.startCount("reindex"); n != 400 {
		t.Errorf("%d of 400 jobs have started before their deadline", n)
	}
}

func TestInstantJobsOfManyOperationsAreNotLimited(t *testing.T) {
	var operations []cell.Operation
	for i := range 30 {
		operations = append(operations, cell.Operation(fmt.Sprint("op", i)))
	}
	x := newShop(t, nil, func(sim *simulation) {
		sim.addWorker(16, append(operations, "invoice", "sms", "reindex")...)
	})

	x.backfill(20, 2*ms, nil)
	for i := range 3000 {
		x.submit(1, x.job(operations[i%len(operations)]), 2*ms)
	}
	for x.Len() > 0 && !t.Failed() {
		x.runFor(10 * ms)
		x.expectLimited("[]")
	}
}

func TestHangDoesNotStopAnotherLimitedOperation(t *testing.T) {
	x := newShop(t, nil, nil)
	x.messageRuns = forever
	x.trade(60)
	for range 40 {
		x.submit(1, x.job("new"), 5*time.Second)
	}

	x.trade(240)
	if n := x.startCount("new"); n != 40 {
		t.Errorf("%d of 40 jobs have started", n)
	}
}

func TestLimitSparesWorkersThatOnlyTheOperationUses(t *testing.T) {
	var own *simWorker
	x := newShop(t, nil, func(sim *simulation) {
		sim.addWorker(16, "invoice", "sms")
		own = sim.addWorker(10, "sms")
	})

	x.messageRuns = forever
	x.expectInvoicesOnTime(120)
	if own.held < own.slots-1 {
		t.Errorf("%d of the operation's own %d slots are busy", own.held, own.slots)
	}
}

func TestLimitSparesReservationsAndATenantsOwnWorkers(t *testing.T) {
	x := newShop(t, nil, nil)
	x.messageRuns = forever
	x.trade(60)

	x.addPrivateWorker("own", 2, "sms")
	x.policy(tenancy.TenantPolicy{
		Tenant: "gold", Weight: cell.WeightDefault, Reservation: [2]cell.Rate{2 * slotRate, 0},
	})
	before := x.runningOf("sms")
	for _, tenant := range []cell.TenantID{"own", "gold"} {
		x.submit(5, asInteractive(batchJob(tenant, "sms")), forever)
	}

	x.trade(10)
	if n := x.runningOf("sms") - before; n != 4 {
		t.Errorf("%d further messages have started, want two of each tenant", n)
	}
}

func TestJobDoesNotPassALimitedJobOfItsKey(t *testing.T) {
	x := newShop(t, nil, nil)
	x.messageRuns = forever
	x.trade(60)

	x.submit(1, withKeys(asInteractive(batchJob("acme", "sms")), 1, "account"), time.Second)
	later := x.submit(1, withKeys(asInteractive(batchJob("acme", "invoice")), 1, "account"), time.Second)
	other := x.submit(1, withKeys(asInteractive(batchJob("acme", "invoice")), 1, "other"), time.Second)
	x.expectInvoicesOnTime(10)
	if !x.Query().Waits(later) || x.Query().Waits(other) {
		t.Errorf("the invoice of the same key waits: %v; that of another key: %v",
			x.Query().Waits(later), x.Query().Waits(other))
	}
}

func TestLiftedLimitStaysLiftedUntilTheStallIsOver(t *testing.T) {
	x := newShop(t, nil, nil)
	x.messageRuns = time.Minute
	x.trade(120)
	before := x.runningOf("sms")
	if !x.LiftLimit("sms") || x.LiftLimit("invoice") {
		t.Error("want only the limit of sms to be lifted")
	}

	x.trade(120)
	x.expectLimited("[]")
	if n := x.runningOf("sms"); n <= before {
		t.Errorf("%d slots run messages, and %d did under the limit", n, before)
	}
}

// The invariants hold, and every job starts in the end, whatever happens during a stall.
func TestStallsUnderRandomEvents(t *testing.T) {
	for seed := range testenv.Size[uint64](2, 12) {
		random := rand.New(rand.NewPCG(seed, 0))
		x := newShop(t, nil, nil)
		extra := x.addWorker(0, "sms", "reindex")

		for range 40 {
			tenant := x.job("").Lane.Tenant
			switch random.IntN(8) {
			case 0:
				x.messageRuns = []time.Duration{ms, time.Second, time.Minute}[random.IntN(3)]
			case 1:
				x.backfill(1, time.Duration(random.IntN(3000))*ms, nil)
			case 2:
				x.setSlots(extra, max(extra.held, random.IntN(8)))
			case 3:
				x.setBudget("provider", fmt.Sprint(1+random.IntN(20)), parseUnits("sms"))
			case 4:
				for range 30 {
					op := []cell.Operation{"sms", "invoice", "new"}[random.IntN(3)]
					x.submit(1, withKeys(x.job(op), 1, "account"), x.messageRuns)
				}
			case 5:
				x.submit(60, batchJob(tenant, "sms"), x.messageRuns)
			case 6:
				for n := range x.seq {
					if random.IntN(2) == 0 {
						x.Remove(id(n))
					}
				}
			case 7:
				x.weight(tenant, cell.WeightDefault*cell.Weight(1+random.IntN(3)))
			}
			x.trade(1 + random.IntN(10))
		}

		x.runFor(24 * time.Hour)
		x.check()
		if x.Len() > 0 {
			t.Errorf("seed %d: %d jobs never started, and %s is limited", seed, x.Len(), x.limited())
		}
	}
}

// Resuming a paused operation must not also lift a limit that nobody has seen.
func TestPauseEndsTheLimitButNotTheStall(t *testing.T) {
	x := newShop(t, nil, nil)
	x.messageRuns = forever
	x.trade(60)
	setPauses := func(pauses tenancy.Pauses) {
		for range 20 {
			tenant := x.job("").Lane.Tenant
			x.policy(tenancy.TenantPolicy{Tenant: tenant, Weight: cell.WeightDefault, Pauses: pauses})
		}
	}

	paused, err := tenancy.NewPauses("pauses", []tenancy.Pause{{Operation: "sms", Since: x.now}})
	if err != nil {
		t.Fatal(err)
	}
	setPauses(paused)
	x.trade(10)
	x.expectLimited("[]")
	if x.LiftLimit("sms") {
		t.Error("a paused operation had a limit to lift")
	}

	setPauses("")
	x.expectInvoicesOnTime(60)
	x.expectLimited("[sms]")
}

// Tenants choose the names of operations, so stalls must not accumulate.
func TestStallEndsWithTheOperationsLastJob(t *testing.T) {
	x := newShop(t, nil, nil)
	for range 4 {
		x.submit(1, x.job("new"), forever)
	}
	x.trade(10)
	x.submit(1, x.job("new"), forever)
	x.runFor(time.Minute)
	if len(x.stalls.operations) != 1 {
		t.Fatal("the operation has not stalled")
	}

	for _, r := range x.running {
		x.Drop(r.ID)
	}
	if n := len(x.stalls.operations); n != 0 {
		t.Errorf("%d operations are still stalled", n)
	}
}

func TestHungFloodDoesNotLimitItsOperationForOtherTenants(t *testing.T) {
	x := newShop(t, nil, nil)
	x.invoices = 2
	x.trade(600)
	x.submit(200, asInteractive(batchJob("acme", "sms")), forever)
	x.trade(10)

	// These look like a hang for a moment.
	for range 3 {
		x.submit(1, x.job("sms"), 5*time.Second)
	}
	before := x.startCount("sms")
	x.trade(120)
	if n := x.startCount("sms") - before; n < 120 {
		t.Errorf("%d of the other tenants' 123 messages have started", n)
	}
}

func TestFewHungJobsDoNotStopTheirOperation(t *testing.T) {
	x := newShop(t, nil, nil)
	for range 9 {
		x.submit(1, x.job("sms"), forever)
	}

	x.trade(300)
	x.expectLimited("[]")
	if n := x.waitingOf("sms"); n > 1 {
		t.Errorf("%d messages wait", n)
	}
}

func TestSlowerOperationGetsTheSlotsThatItNeedsIfTheyFit(t *testing.T) {
	x := newShop(t, nil, func(sim *simulation) { sim.addWorker(48, "invoice", "sms") })
	x.invoices, x.messages = 30, 3
	x.trade(600)

	x.messageRuns = 5 * time.Second
	x.trade(900)
	if n := x.waitingOf("sms"); n > 2*x.messages {
		t.Errorf("%d messages wait", n)
	}
}

// A digest for all tenants uses the same operation as their password resets, but takes longer.
func TestFloodSparesItsOperationsUrgentJobs(t *testing.T) {
	for name, c := range map[string]struct {
		class    cell.Class
		each     int
		deadline time.Duration
	}{
		"another class":  {class: cell.ClassBatch, each: 2},
		"a deadline":     {class: cell.ClassInteractive, each: 2, deadline: time.Hour},
		"a quiet tenant": {class: cell.ClassInteractive, each: 20},
	} {
		x := newShop(t, nil, nil)
		x.messages = 0
		x.invoices = 8
		x.trade(600)
		x.backfill(c.each, 8*time.Second, func(it Item) Item {
			it.Operation, it.Lane.Class = "sms", c.class
			return it
		})
		x.trade(60)
		x.expectLimited("[sms]")

		urgent := x.job("sms")
		if c.deadline > 0 {
			urgent = x.withDeadline(urgent, c.deadline)
		}
		id := x.submit(1, urgent, time.Second)
		x.trade(2)
		if x.Query().Waits(id) {
			t.Errorf("%s: the job waits for the flood", name)
		}
	}
}

func TestKeyOfAWholeTenantDoesNotExtendAHang(t *testing.T) {
	x := newShop(t, nil, nil)
	x.messageRuns = forever
	x.trade(60)

	x.submit(3, withKeys(asInteractive(batchJob("acme", "sms")), 10, "database"), forever)
	id := x.submit(1, withKeys(asInteractive(batchJob("acme", "invoice")), 10, "database"), time.Second)
	x.trade(10)
	if x.Query().Waits(id) {
		t.Error("the invoice waits for the messages")
	}
}

func TestBackfillOfOneJobForEachTenantIsLimited(t *testing.T) {
	x := newShop(t, nil, nil)
	x.backfill(1, 8*time.Second, nil)
	x.trade(30)
	x.expectLimited("[reindex]")
	x.expectInvoicesOnTime(60)
}

func TestFewTenantsDeadEndpointsDoNotStopTheirOperation(t *testing.T) {
	for _, every := range []int{1, 3, 10} {
		x := newShop(t, nil, nil)
		x.invoices = 2
		for range 300 / every {
			x.submit(1, asInteractive(batchJob("dead1", "sms")), forever)
			x.submit(1, asInteractive(batchJob("dead2", "sms")), forever)
			x.trade(every)
		}

		id := x.submit(1, x.job("sms"), time.Second)
		x.expectInvoicesOnTime(3)
		if x.Query().Waits(id) {
			t.Errorf("with dead calls every %d s, another tenant's message waits", every)
		}
	}
}

func TestHangOfBatchJobsSparesInteractiveOnesUntilTheyHang(t *testing.T) {
	x := newShop(t, nil, nil)
	x.backfill(5, time.Hour, func(it Item) Item {
		it.Operation, it.Lane.Class = "sms", cell.ClassBatch
		return it
	})
	x.trade(20)
	for range 10 {
		id := x.submit(1, x.job("sms"), time.Second)
		x.trade(3)
		if x.Query().Waits(id) {
			t.Fatal("an interactive message waits for the batch jobs")
		}
	}

	x.messageRuns = forever
	x.trade(60)
	x.expectLimited("[sms]")
	if n := x.runningOf("sms"); n > 13 {
		t.Errorf("%d messages hang", n)
	}
}

func TestRecurringBurstThatFitsDoesNotPileUp(t *testing.T) {
	x := newShop(t, nil, nil)
	x.invoices, x.messages = 9, 0
	x.trade(600)
	for range 30 {
		x.backfill(1, 1500*time.Millisecond, nil)
		x.trade(60)
	}

	if n := x.waitingOf("reindex"); n > 200 {
		t.Errorf("%d jobs wait", n)
	}
}

func TestQuietTenantsAreSparedAgainAfterACrowdOfThem(t *testing.T) {
	x := newShop(t, nil, nil)
	x.backfill(20, time.Second, nil)
	for i := range 50 {
		x.submit(1, asInteractive(batchJob(cell.TenantID(fmt.Sprint("small", i)), "reindex")), time.Second)
	}
	x.trade(120)
	x.expectLimited("[reindex]")

	id := x.submit(1, x.job("reindex"), time.Second)
	x.trade(2)
	if x.Query().Waits(id) {
		t.Error("the job waits for the flood")
	}
}

func TestBacklogOfAnOutageDrainsBesideJobsThatStillHang(t *testing.T) {
	x := newShop(t, nil, nil)
	x.invoices = 3
	x.trade(300)
	for range 10 {
		x.submit(1, x.job("sms"), forever)
	}
	x.trade(3)
	for range 100 {
		x.submit(1, x.job("sms"), time.Second)
	}

	x.trade(600)
	if n := x.waitingOf("sms"); n > 1 {
		t.Errorf("%d messages wait", n)
	}
}

func TestHealthyTenantsJobsAreNotTheProbe(t *testing.T) {
	x := newShop(t, nil, nil)
	x.invoices = 2
	for range 20 {
		x.submit(1, asInteractive(batchJob("dead1", "sms")), forever)
		x.submit(1, asInteractive(batchJob("dead2", "sms")), forever)
		x.trade(3)
	}
	x.expectLimited("[sms]")

	op := &x.offers.known("sms").stall
	x.submit(1, asInteractive(batchJob("healthy", "sms")), time.Hour)
	x.trade(3)
	if le := op.probing; le != nil && le.job.owner.node.ID() == "healthy" {
		t.Error("a job that was not limited blocks the probe")
	}
	if op.probing == nil && op.sinceProbe < probePatience {
		t.Errorf("%d jobs have arrived since the last probe, but none has run", op.sinceProbe)
	}
}

func TestDeadEndpointsTakeNoSlotsFromOtherWorkers(t *testing.T) {
	running := func(dead bool) int {
		x := newShop(t, nil, func(sim *simulation) {
			sim.addWorker(16, "invoice", "sms")
			sim.addWorker(8, "reindex")
		})
		x.invoices = 2
		for i := 0; dead && i < 20; i++ {
			x.submit(1, asInteractive(batchJob("dead1", "sms")), forever)
			x.submit(1, asInteractive(batchJob("dead2", "sms")), forever)
			x.trade(3)
		}

		x.backfill(4, 8*time.Second, nil)
		x.trade(60)
		return x.runningOf("reindex")
	}

	if got, want := running(true), running(false); got != want {
		t.Errorf("the backfill has %d slots of its own workers, want %d", got, want)
	}
}

func TestRecurringBurstIgnoresOneOnOtherWorkers(t *testing.T) {
	x := newShop(t, nil, func(sim *simulation) {
		sim.addWorker(16, "invoice", "reindex")
		sim.addWorker(16, "sms", "new")
	})
	x.invoices, x.messages = 9, 9
	x.trade(600)

	for range 20 {
		x.backfill(1, 1500*time.Millisecond, nil)
		x.backfill(1, 1500*time.Millisecond, func(it Item) Item {
			it.Operation = "new"
			return it
		})
		x.trade(60)
	}

	if n := max(x.waitingOf("reindex"), x.waitingOf("new")); n > 200 {
		t.Errorf("%d jobs of one burst wait", n)
	}
}

// The long jobs stay overdue, but the short ones show that nothing hangs.
func TestShortJobsGoOnBesideTheirTenantsLongOnes(t *testing.T) {
	x := newShop(t, nil, nil)
	x.invoices, x.messages = 4, 0
	x.trade(600)

	tenants := []cell.TenantID{"acme", "globex", "hooli"}
	for _, tenant := range tenants {
		x.submit(3, asInteractive(batchJob(tenant, "sms")), time.Hour)
	}
	for range 30 {
		for _, tenant := range tenants {
			x.trade(3)
			x.submit(1, asInteractive(batchJob(tenant, "sms")), time.Second)
		}
	}

	x.trade(3)
	if n := x.waitingOf("sms"); n > 0 {
		t.Errorf("%d of 90 short jobs wait", n)
	}
}
