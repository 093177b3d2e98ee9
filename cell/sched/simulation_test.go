package sched

import (
	"cmp"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

const ms = time.Millisecond

// simulation runs a scheduler and its workers on a virtual clock. Like a leader, it relies on
// Takeable and Wake, so a missing wake-up leaves a job stuck.
type simulation struct {
	*rig
	tb       testing.TB
	workers  []*simWorker
	shares   []budget.Share
	runTimes map[cell.JobID]time.Duration
	running  []attempt
	started  []attempt
	// onFinish, if set, reports an attempt's usage or throttling, and returns whether the job runs
	// again.
	onFinish      func(attempt) bool
	checkEachStep bool // check all invariants after every step
}

// simWorker is a simulated worker. A private worker has a tenant and operations instead of an
// offer.
type simWorker struct {
	offer       OfferID
	classes     [2]bool
	slots, held int
	tenant      cell.TenantID
	operations  []cell.Operation
}

// attempt is one run of a job.
type attempt struct {
	Item
	at, until cell.Instant
	wait      cell.Wait
	worker    *simWorker
}

func newSimulation(tb testing.TB, change func(*Config)) *simulation {
	d := newRig(tb, change)
	d.Leave(d.offer)
	return &simulation{rig: d, tb: tb, runTimes: map[cell.JobID]time.Duration{}}
}

func (sim *simulation) addWorker(slots int, operations ...cell.Operation) *simWorker {
	w := &simWorker{offer: sim.open(operations...), classes: [2]bool{true, true}}
	sim.workers = append(sim.workers, w)
	sim.setSlots(w, slots)
	return w
}

// addPrivateWorker adds a worker that serves only one tenant.
func (sim *simulation) addPrivateWorker(tenant cell.TenantID, slots int, op cell.Operation) {
	sim.workers = append(sim.workers, &simWorker{
		tenant: tenant, slots: slots, operations: []cell.Operation{op},
		classes: [2]bool{true, true},
	})
}

func (sim *simulation) setSlots(w *simWorker, slots int) {
	sim.Staff(w.offer, w.classes, int64(slots-w.slots), int64(slots-w.slots))
	w.slots = slots
	all := int64(0)
	for _, w := range sim.workers {
		if w.tenant == "" {
			all += int64(w.slots)
		}
	}
	sim.Resize(all, all)
}

// setBudget creates or updates a budget and assigns all of it to this cell.
func (sim *simulation) setBudget(
	id, limit string, operations map[string]int32, reserved ...map[string]int32,
) {
	b, err := cell.NewBudget(id, limit, operations, append(reserved, nil)[0])
	if err != nil {
		sim.tb.Fatal(err)
	}
	sim.removeBudget(id)
	sim.shares = append(sim.shares, budget.Share{Budget: b, Units: b.Limit.Units})
	sim.Budgets().Set(sim.shares)
}

func (sim *simulation) removeBudget(id string) {
	sim.shares = slices.DeleteFunc(sim.shares, func(s budget.Share) bool {
		return string(s.ID) == id
	})
}

// submit adds n copies of a job with the given run time, and returns the last ID.
func (sim *simulation) submit(n int, it Item, ran time.Duration) (last cell.JobID) {
	for range n {
		it.Created = sim.now
		last = sim.add(it)
		sim.runTimes[last] = ran
	}
	return last
}

func batchJob(tenant cell.TenantID, op cell.Operation, budgets ...cell.Units) Item {
	it := Item{
		Lane: laneOf(tenant), Operation: op,
		Budgets: append(budgets, "")[0],
	}
	return it
}

func asInteractive(it Item) Item {
	it.Lane.Class = cell.ClassInteractive
	return it
}

// runFor advances the clock by d, starting and finishing jobs as they become due.
func (sim *simulation) runFor(d time.Duration) {
	for end, spins := sim.now.Add(d), 0; ; spins++ {
		sim.dispatch()
		if sim.checkEachStep {
			if err := sim.checkAndSummarize(); err != nil {
				sim.tb.Fatal(err)
			}
		}
		next := sooner(end, sim.Wake(sim.now))
		for _, r := range sim.running {
			next = min(next, r.until)
		}
		if next > sim.now.Add(time.Microsecond) {
			spins = 0
		} else if spins > 10_000 {
			sim.tb.Fatal("Wake keeps returning the current time")
		}
		sim.Advance(next)
		sim.Overruns(next, math.MaxInt)
		sim.running = slices.DeleteFunc(sim.running, sim.finish)
		if sim.now >= end {
			return
		}
	}
}

// finish completes the attempt if it is due, and reports whether it was.
func (sim *simulation) finish(r attempt) bool {
	if r.until > sim.now {
		return false
	}
	ran := sim.now.Sub(r.at)
	sim.Settle(r.ID, cell.Cost(ran.Microseconds()))
	sim.Observe(r.Lane.Tenant, r.Operation, cell.Cost(ran.Microseconds()))
	sim.succeed(r.ID, ran)
	if sim.onFinish != nil && sim.onFinish(r) {
		_, _ = sim.Add(r.Item)
	}
	sim.Drop(r.ID)
	r.worker.held--
	return true
}

// dispatch grants jobs to the workers in turn until none can take another.
func (sim *simulation) dispatch() {
	for more := true; more; {
		more = false
		for _, w := range sim.workers {
			var g Grant
			var ok bool
			switch {
			case w.held >= w.slots:
			case w.tenant != "":
				g, ok = sim.NextPrivate(sim.now, w.tenant, w.operations, w.classes)
			case sim.Query().Takeable()>>w.offer&1 == 1:
				g, ok = sim.Next(Ask{Now: sim.now, Offer: w.offer, Classes: w.classes})
			}
			if ok {
				r := attempt{g.Item, sim.now, sim.now.Add(sim.runTimes[g.Item.ID]), *g.Wait, w}
				sim.running = append(sim.running, r)
				sim.started = append(sim.started, r)
				more = true
				w.held++
				sim.checkBudgets(r)
			}
		}
	}
}

func unitsIn(s budget.Share, it *Item) int64 {
	return max(s.Operations.Of(string(it.Operation)), it.Budgets.Of(string(s.ID)))
}

// checkBudgets fails the test if the attempt that just started exceeds a budget's share.
func (sim *simulation) checkBudgets(last attempt) {
	for _, s := range sim.shares {
		if _, settled := s.Limit.Resource(); settled || s.Limit.Scope != cell.BudgetShared {
			continue
		}
		if unitsIn(s, &last.Item) == 0 {
			continue
		}
		used, counted := int64(0), sim.running
		if s.Limit.Per > 0 {
			from, _ := slices.BinarySearchFunc(sim.started, sim.now.Add(1-s.Limit.Per),
				func(r attempt, at cell.Instant) int { return cmp.Compare(r.at, at) })
			counted = sim.started[from:]
		}
		for i := range counted {
			used += unitsIn(s, &counted[i].Item)
		}
		if used > s.Units {
			sim.tb.Fatalf("%d units of %s are in use, want at most %d", used, s.ID, s.Units)
		}
	}
}

// startCount returns the number of started jobs for a tenant, an operation, or "tenant/operation".
func (sim *simulation) startCount(name string) (n int) {
	for _, r := range sim.started {
		tenant, op := string(r.Lane.Tenant), string(r.Operation)
		if name == tenant || name == op || name == tenant+"/"+op {
			n++
		}
	}
	return n
}

// wantStarts checks the number of started jobs, to within 10%.
func (sim *simulation) wantStarts(want map[string]int) {
	sim.tb.Helper()
	for name, n := range want {
		if got := sim.startCount(name); math.Abs(float64(got-n)) > float64(n)/10 {
			sim.tb.Errorf("%d jobs of %s have started, want about %d", got, name, n)
		}
	}
	sim.check()
}

// parseUnits parses entries such as "sms" and "sms=3" into units by name.
func parseUnits(names ...string) map[string]int32 {
	units := map[string]int32{}
	for _, name := range names {
		op, n, _ := cell.ParseUnit("", name)
		units[op] = n
	}
	return units
}

// succeed records the run time of a leased job's successful attempt. Call it before Drop. It does
// nothing if the job is not leased or the lease is private.
func (s *Scheduler) succeed(id cell.JobID, ran time.Duration) {
	s.leasing.learnRun(s.store.leaseOf(id), ran, true)
}
