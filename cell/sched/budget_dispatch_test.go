package sched

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

const ms = time.Millisecond

// plant is a scheduler with workers on a virtual clock. Like a leader, it relies on Takeable and
// Wake, so a missing wake-up shows as a stuck job.
type plant struct {
	*rig
	tb      testing.TB
	crews   []*shift
	shares  []budget.Share
	runs    map[cell.JobID]time.Duration
	running []run
	started []run
	// ended, if set, reports an attempt's usage or throttling, and returns whether the job runs
	// again.
	ended  func(run) bool
	checks bool // all invariants after every step
}

// shift is a group of workers. A tenant's own workers have no offer.
type shift struct {
	offer       OfferID
	classes     [2]bool
	slots, held int
	tenant      cell.TenantID
	operations  []cell.Operation
}

type run struct {
	Item
	at, until cell.Instant
	wait      cell.Wait
	on        *shift
}

func newPlant(tb testing.TB, change func(*Config)) *plant {
	d := newRig(tb, change)
	d.Leave(d.offer)
	return &plant{rig: d, tb: tb, runs: map[cell.JobID]time.Duration{}}
}

func (p *plant) hire(slots int, operations ...cell.Operation) *shift {
	w := &shift{offer: p.open(operations...), classes: [2]bool{true, true}}
	p.crews = append(p.crews, w)
	p.staff(w, slots)
	return w
}

func (p *plant) staff(w *shift, slots int) {
	p.Staff(w.offer, w.classes, int64(slots-w.slots), int64(slots-w.slots))
	w.slots = slots
	all := int64(0)
	for _, w := range p.crews {
		if w.tenant == "" {
			all += int64(w.slots)
		}
	}
	p.Resize(all, all)
}

// fund creates or updates a budget and assigns all of it to this cell.
func (p *plant) fund(id, limit string, operations map[string]int32, reserved ...map[string]int32) {
	b, err := cell.NewBudget(id, limit, operations, append(reserved, nil)[0])
	if err != nil {
		p.tb.Fatal(err)
	}
	p.removeBudget(id)
	p.shares = append(p.shares, budget.Share{Budget: b, Units: b.Limit.Units})
	p.SetBudgets(p.shares)
}

func (p *plant) removeBudget(id string) {
	p.shares = slices.DeleteFunc(p.shares, func(s budget.Share) bool { return string(s.ID) == id })
}

// submit adds n jobs like one that run for a time, and returns the last.
func (p *plant) submit(n int, it Item, ran time.Duration) (last cell.JobID) {
	for range n {
		it.Created = p.now
		last = p.add(it)
		p.runs[last] = ran
	}
	return last
}

func work(tenant cell.TenantID, op cell.Operation, budgets ...cell.Units) Item {
	it := Item{Lane: laneOf(tenant), Operation: op}
	it.Budgets = append(budgets, "")[0]
	return it
}

func urgent(it Item) Item {
	it.Lane.Class = cell.ClassInteractive
	return it
}

func (p *plant) pass(d time.Duration) {
	for end, spins := p.now.Add(d), 0; ; spins++ {
		p.handOut()
		if p.checks {
			if err := p.Check(); err != nil {
				p.tb.Fatal(err)
			}
		}
		next := sooner(end, p.Wake(p.now))
		for _, r := range p.running {
			next = min(next, r.until)
		}
		if next > p.now.Add(time.Microsecond) {
			spins = 0
		} else if spins > 10_000 {
			p.tb.Fatal("the scheduler asks to be called at once, without end")
		}
		p.Advance(next)
		p.Overruns(next, math.MaxInt)
		p.running = slices.DeleteFunc(p.running, p.finish)
		if p.now >= end {
			return
		}
	}
}

func (p *plant) finish(r run) bool {
	if r.until > p.now {
		return false
	}
	ran := p.now.Sub(r.at)
	p.Settle(r.ID, cell.Cost(ran.Microseconds()))
	p.Observe(r.Lane.Tenant, r.Operation, cell.Cost(ran.Microseconds()))
	p.Ran(r.ID, ran)
	if p.ended != nil && p.ended(r) {
		_, _ = p.Add(r.Item)
	}
	p.Drop(r.ID)
	r.on.held--
	return true
}

func (p *plant) handOut() {
	for more := true; more; {
		more = false
		for _, w := range p.crews {
			var g Grant
			var ok bool
			switch {
			case w.held >= w.slots:
			case w.tenant != "":
				g, ok = p.NextPrivate(p.now, w.tenant, w.operations, w.classes)
			case p.Takeable()>>w.offer&1 == 1:
				g, ok = p.Next(Ask{Now: p.now, Offer: w.offer, Classes: w.classes})
			}
			if ok {
				r := run{g.Item, p.now, p.now.Add(p.runs[g.Item.ID]), *g.Wait, w}
				p.running, p.started, more = append(p.running, r), append(p.started, r), true
				w.held++
				p.within(r)
			}
		}
	}
}

func unitsIn(s budget.Share, it *Item) int64 {
	return max(s.Operations.Of(string(it.Operation)), it.Budgets.Of(string(s.ID)))
}

// within fails unless a job that has just started leaves each of its budgets within the share.
func (p *plant) within(last run) {
	for _, s := range p.shares {
		if _, settled := s.Limit.Resource(); settled || s.Limit.Scope != cell.BudgetShared {
			continue
		}
		used, counted := int64(0), p.running
		if s.Limit.Per > 0 {
			from, _ := slices.BinarySearchFunc(p.started, p.now.Add(1-s.Limit.Per),
				func(r run, at cell.Instant) int { return cmp.Compare(r.at, at) })
			counted = p.started[from:]
		}
		for i := range counted {
			used += unitsIn(s, &counted[i].Item)
		}
		if unitsIn(s, &last.Item) > 0 && used > s.Units {
			p.tb.Fatalf("%d of %s are used, of %d", used, s.ID, s.Units)
		}
	}
}

// count returns how many jobs have started of a tenant, of an operation, or of tenant/operation.
func (p *plant) count(of string) (n int) {
	for _, r := range p.started {
		tenant, op := string(r.Lane.Tenant), string(r.Operation)
		if of == tenant || of == op || of == tenant+"/"+op {
			n++
		}
	}
	return n
}

// expect checks the number of started jobs, to within 10%.
func (p *plant) expect(want map[string]int) {
	p.tb.Helper()
	for of, n := range want {
		if got := p.count(of); math.Abs(float64(got-n)) > float64(n)/10 {
			p.tb.Errorf("%d jobs of %s have started, want about %d", got, of, n)
		}
	}
	p.check()
}

func ops(names ...string) map[string]int32 {
	units := map[string]int32{}
	for _, name := range names {
		op, n, _ := cell.ParseUnit("", name)
		units[op] = n
	}
	return units
}

// TestBudgetShares has backlogs share a budget for ten seconds.
func TestBudgetShares(t *testing.T) {
	for name, c := range map[string]struct {
		setUp func(p *plant)
		want  map[string]int
	}{
		"by weight": {func(p *plant) {
			p.weight("b", 3000)
			p.submit(1000, work("a", "sms"), 20*ms)
			p.submit(1000, work("b", "sms"), 20*ms)
		}, map[string]int{"a": 250, "b": 750}},
		"by units, not by jobs": {func(p *plant) {
			p.submit(1000, work("a", "sms"), 20*ms)
			p.submit(1000, work("b", "sms", "sms=25"), 20*ms)
		}, map[string]int{"a": 500, "b": 20}},
		"an organization has one share": {func(p *plant) {
			_ = p.SetOrganization(tenancy.OrganizationPolicy{Organization: "o", Weight: 1000})
			for _, id := range []cell.TenantID{"a", "b"} {
				p.policy(tenancy.TenantPolicy{Tenant: id, Organization: "o", Weight: 1000})
				p.submit(1000, work(id, "sms"), 20*ms)
			}
			p.submit(1000, work("c", "sms"), 20*ms)
		}, map[string]int{"a": 250, "b": 250, "c": 500}},
		"a reservation and a share of the rest": {func(p *plant) {
			p.fund("sms", "100/s", ops("sms"), ops("a=60"))
			p.submit(1000, work("a", "sms"), 20*ms)
			p.submit(1000, work("b", "sms"), 20*ms)
		}, map[string]int{"a": 800, "b": 200}},
		"two classes gain nothing, and take turns": {func(p *plant) {
			p.submit(1000, urgent(work("a", "x", "sms=1")), 20*ms)
			p.submit(1000, work("a", "sms"), 20*ms)
			p.submit(1000, work("b", "sms"), 20*ms)
		}, map[string]int{"a/x": 250, "a/sms": 250, "b": 500}},
		"more operations gain nothing": {func(p *plant) {
			for _, op := range []cell.Operation{"sms", "x", "y"} {
				p.submit(1000, work("a", op, "sms=1"), 20*ms)
			}
			p.submit(1000, work("b", "sms"), 20*ms)
		}, map[string]int{"a": 500, "b": 500}},
		"what is held is shared by time": {func(p *plant) {
			p.fund("db", "10", ops("x"))
			p.submit(2000, work("a", "x"), 500*ms)
			p.submit(2000, work("b", "x"), 50*ms)
		}, map[string]int{"a": 105, "b": 970}},
		"a job of two busy budgets starts": {func(p *plant) {
			p.fund("db", "10", ops("x"))
			p.submit(2000, work("a", "sms"), 20*ms)
			p.submit(3000, work("b", "x"), 50*ms)
			p.submit(20, work("c", "y", "db=6\nsms=8"), 50*ms)
		}, map[string]int{"c": 20, "a": 840}},
		"other jobs of the operation pass": {func(p *plant) {
			p.submit(2000, work("a", "x", "sms=1"), 20*ms)
			p.submit(500, work("a", "x"), 20*ms)
		}, map[string]int{"a": 1500}},
		"a tenant at its running cap holds nothing up": {func(p *plant) {
			p.policy(tenancy.TenantPolicy{Tenant: "a", Weight: 1000, RunningMax: 1})
			p.submit(100, work("a", "sms"), time.Second)
			p.submit(100, urgent(work("a", "sms")), time.Second)
			p.submit(2000, work("b", "sms"), 20*ms)
		}, map[string]int{"a": 10, "b": 990}},
		"nor does one whose workers are busy, and it is served": {func(p *plant) {
			p.hire(1, "rare", "slow")
			p.submit(100, work("a", "rare", "sms=5"), 10*ms)
			p.submit(100, work("c", "slow"), 900*ms)
			p.submit(2000, work("b", "sms"), 20*ms)
		}, map[string]int{"c": 11}},
		"own workers have a share": {func(p *plant) {
			own := &shift{
				tenant: "a", operations: []cell.Operation{"own"}, classes: [2]bool{true, true},
			}
			own.slots, p.crews = 50, append(p.crews, own)
			p.submit(1000, work("a", "own", "sms=1"), 20*ms)
			p.submit(1000, work("b", "sms"), 20*ms)
		}, map[string]int{"a": 500, "b": 500}},
		"sidelined jobs get what nobody wants": {func(p *plant) {
			it := work("a", "sms")
			it.Sidelined = true
			p.submit(1000, it, 20*ms)
			p.submit(500, work("b", "sms"), 20*ms)
		}, map[string]int{"a": 410, "b": 500}},
		"a roomy budget leaves the slots' shares alone": {func(p *plant) {
			p.fund("sms", "5000/s", ops("sms"))
			p.submit(2000, work("a", "sms"), 200*ms)
			p.submit(6000, work("b", "sms"), 20*ms)
		}, map[string]int{"a": 500, "b": 5000}},
		"a tight budget gives no more than a share of the slots": {func(p *plant) {
			p.fund("sms", "40/s", ops("sms"))
			for _, id := range []cell.TenantID{"b", "c", "d"} {
				p.submit(1000, work(id, "x"), 200*ms)
			}
			p.submit(1000, work("a", "sms"), 200*ms)
		}, map[string]int{"a": 250, "b": 250}},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlant(t, nil)
			p.hire(20, "sms", "x", "y")
			p.fund("sms", "100/s", ops("sms"))
			c.setUp(p)
			p.pass(10 * time.Second)
			p.expect(c.want)
			if p.count("rare") > 0 != (p.count("slow") > 0) ||
				p.count("slow") > 0 && p.count("b") < 300 {
				t.Errorf("%d rare jobs and %d others started", p.count("rare"), p.count("b"))
			}
		})
	}
}

// codesBehindGreetings returns how long codes waited, the shortest first, beside one tenant's
// backlog in a budget of 100 a second.
func codesBehindGreetings(tb testing.TB, greetings int, sender cell.TenantID) []time.Duration {
	p := newPlant(tb, nil)
	p.hire(20, "sms")
	p.fund("sms", "100/s", ops("sms"))
	p.submit(greetings, work("flood", "sms"), 50*ms)
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		p.pass(time.Duration(random.Int64N(int64(200 * ms))))
		p.submit(1, urgent(work(sender, "sms")), 50*ms)
	}
	p.pass(time.Second)
	var waits []time.Duration
	for _, r := range p.started {
		if r.Lane.Class == cell.ClassInteractive {
			waits = append(waits, r.at.Sub(r.Created))
		}
	}
	rate := float64(len(p.started)) / p.now.Sub(1000*second).Seconds()
	if len(waits) != 200 || rate < 98 {
		tb.Fatalf("%d of 200 codes have started, and %.1f messages a second", len(waits), rate)
	}
	slices.Sort(waits)
	return waits
}

func TestCodesPassGreetings(t *testing.T) {
	for _, sender := range []cell.TenantID{"other", "flood"} {
		if p95 := codesBehindGreetings(t, 5000, sender)[190]; p95 > 40*ms {
			t.Errorf("codes of %s wait %v at p95", sender, p95)
		}
	}
}

// TestBudgetWaitBlamesNoTenant has a backlog wait for a budget while a neighbour fills the slots.
func TestBudgetWaitBlamesNoTenant(t *testing.T) {
	p := newPlant(t, nil)
	p.hire(20, "sms", "x")
	p.fund("sms", "20/s", ops("sms"))
	last := p.submit(500, work("a", "sms"), 20*ms)
	p.submit(5000, work("b", "x"), 100*ms)
	p.pass(10 * time.Second)
	w, _ := p.Waited(last)
	if w.Parts[cell.WaitBudget] < w.Parts.Total()*95/100 || w.Parts.Total() != 10*time.Second {
		t.Errorf("the wait is %v", w.Parts)
	}
	why, _ := p.Explain(p.now, last)
	if why.Reason != ReasonBudget || why.Budget.ID != "sms" || why.Bound != 20 {
		t.Errorf("%+v", why)
	}
	if use := p.BudgetUse(p.now, "sms"); use.Jobs < 290 || use.Tenants != 1 || use.Used < 19 {
		t.Errorf("%+v", use)
	}
	p.fund("sms", "5000/s", ops("sms"))
	p.submit(5000, work("a", "sms"), 100*ms)
	p.pass(2 * time.Second)
	last = p.submit(1, work("a", "sms"), 20*ms)
	p.pass(2 * time.Second)
	if w, _ := p.Waited(last); w.Parts[cell.WaitBudget] > 0 {
		t.Errorf("the budget has capacity, but the wait is %v", w.Parts)
	}
}

func TestBudgetChangesLive(t *testing.T) {
	p := newPlant(t, nil)
	p.checks = true
	p.hire(20, "x")
	p.submit(12, work("a", "x"), time.Second)
	p.pass(10 * ms)
	p.fund("db", "10", ops("x"))
	wide := p.submit(1, work("b", "x", "db=8"), time.Second)
	p.pass(500 * ms)
	p.expect(map[string]int{"b": 0}) // jobs that started before the budget existed count
	p.fund("db", "4", ops("x"))
	p.submit(4, work("c", "x"), time.Second)
	p.pass(time.Second)
	p.expect(map[string]int{"b": 0, "c": 4}) // a job that can never fit blocks no other
	if why, _ := p.Explain(p.now, wide); why.Reason != ReasonBudget || why.Budget.Units != 8 {
		t.Errorf("%+v", why)
	}
	p.removeBudget("db")
	p.SetBudgets(p.shares)
	p.pass(ms)
	p.expect(map[string]int{"b": 1})
}

func TestAJobWiderThanTheShareBlocksNoOthers(t *testing.T) {
	p := newPlant(t, nil)
	p.hire(20, "sms")
	p.fund("sms", "100/s", ops("sms"))
	p.shares[0].Units = 50
	p.SetBudgets(p.shares)
	p.submit(1, work("a", "sms", "sms=80"), ms)
	p.submit(1000, work("b", "sms"), ms)
	p.pass(5 * time.Second)
	p.expect(map[string]int{"a": 0, "b": 250})
	p.BudgetUse(p.now, "sms")
	if use := p.BudgetUse(p.now, "sms"); use.NextUnits != 80 {
		t.Errorf("the control plane receives %+v", use)
	}
	p.shares[0].Units = 80
	p.SetBudgets(p.shares)
	p.pass(1100 * ms)
	p.expect(map[string]int{"a": 1})
}

// Only a job that could start causes a preemption.
func TestNoPreemptionForAJobWithoutBudget(t *testing.T) {
	p := newPlant(t, func(c *Config) { c.Bulkheads[0].PreemptAfter = 100 * ms })
	p.hire(3, "sms", "x")
	p.fund("sms", "1/m", ops("sms"))
	p.submit(5, urgent(work("a", "sms")), ms)
	it := work("b", "x")
	it.Preemptible = true
	p.submit(5, it, time.Hour)
	p.pass(59 * time.Second)
	if ids := p.Preempt(p.now, 9); len(ids) > 0 || len(p.running) != 3 {
		t.Fatalf("%d of %d jobs were preempted, want 0 of 3", len(ids), len(p.running))
	}
	p.Advance(p.now.Add(time.Second))
	if ids := p.Preempt(p.now.Add(time.Second), 9); len(ids) != 1 {
		t.Errorf("%d jobs were preempted for one that can start", len(ids))
	}
}

func TestJobsOfBudgetsAreNotPrefetched(t *testing.T) {
	p := newPlant(t, func(c *Config) {
		c.Bulkheads[0].StartWithin, c.Bulkheads[1].StartWithin = 0, 0
	})
	w := p.hire(1, "sms", "x")
	p.Resize(1, 9)
	p.fund("sms", "1/s", ops("sms"))
	beyond := func() cell.Operation {
		g, _ := p.Next(Ask{Now: p.now, Offer: w.offer, Classes: w.classes, Beyond: true})
		return g.Item.Operation
	}
	p.submit(2, work("a", "sms"), time.Hour)
	if op := beyond(); op != "" {
		t.Fatalf("%s waits on a worker", op)
	}
	p.pass(10 * ms)
	p.submit(2, work("b", "x"), ms)
	if op := beyond(); op != "x" {
		t.Fatalf("%q is prefetched while the budget is exhausted", op)
	}
	p.Advance(p.now.Add(time.Second))
	if op := beyond(); op != "" {
		t.Errorf("%s is prefetched, so no slot comes free for the first in line", op)
	}
}

// In this test, 200 tenants wait for a budget when it becomes available again.
func TestOutageDoesNotTakeAllSlots(t *testing.T) {
	p := newPlant(t, nil)
	p.hire(20, "sms", "x")
	p.fund("sms", "1000/s", ops("sms"))
	p.shares[0].Units = 0
	p.SetBudgets(p.shares)
	for i := range 200 {
		p.submit(1, work(cell.TenantID(fmt.Sprint("t", i)), "sms"), time.Second)
	}
	p.pass(time.Second)
	p.shares[0].Units = 1000
	p.SetBudgets(p.shares)
	p.pass(500 * ms)
	p.submit(1, work("other", "x"), ms)
	p.pass(time.Second)
	p.expect(map[string]int{"other": 1})
}

func TestOwnWorkersCannotPauseASharedBudget(t *testing.T) {
	p := newPlant(t, nil)
	p.hire(1, "sms")
	p.fund("sms", "100/s", ops("sms", "own"))
	for i := range 10 {
		tenant := []cell.TenantID{"a", "b"}[i%2]
		id := p.submit(1, work(tenant, "own"), time.Hour)
		_, ok := p.NextPrivate(p.now, tenant, []cell.Operation{"own"}, [2]bool{true, true})
		if !ok {
			t.Fatal("the tenant's own worker gets nothing")
		}
		p.Rejected(id, 0, time.Minute)
		p.pass(10 * ms)
	}
	if stops := p.Stops(); len(stops) != 2 || stops[0].Tenant != "a" || stops[1].Tenant != "b" {
		t.Errorf("the stops are %+v, want one for each tenant", stops)
	}
}

// TestBudgetsAtRandom applies random operations to a cell with budgets. No start may exceed a
// share, the invariants must hold, and every job must eventually run.
func TestBudgetsAtRandom(t *testing.T) {
	seeds := uint64(20)
	if testenv.Full() {
		seeds = 60
	}
	if n, err := strconv.ParseUint(os.Getenv("FAIRLEAD_BUDGET_SEEDS"), 10, 64); err == nil {
		seeds = n
	}
	all := []uint64{41, 299} // a job that circles between waitlists, and a missed wake-up
	for seed := range seeds {
		if !slices.Contains(all[:2], seed) {
			all = append(all, seed)
		}
	}
	for _, seed := range all {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 7))
			p := newPlant(t, func(c *Config) {
				if seed%10 == 9 {
					c.Policy = PolicyFIFO
				}
			})
			p.hire(1+r.IntN(8), "x", "y", "z")
			p.hire(1+r.IntN(3), "x")
			own := &shift{
				tenant: "a", operations: []cell.Operation{"z"}, classes: [2]bool{true, true},
			}
			own.slots, p.crews = r.IntN(2), append(p.crews, own)
			p.fund("db", "6", ops("y=2"))
			p.fund("sms", "30/s", ops("x", "y=3"))
			for range 120 {
				p.disturb(r)
				p.pass(time.Duration(r.ExpFloat64() * float64(40*ms)))
				if p.Check() != nil {
					t.Fatal(p.Check())
				}
			}
			p.fund("db", "6", ops("y=2"))
			p.fund("sms", "30/s", ops("x", "y=3"))
			for _, tenant := range []cell.TenantID{"a", "b", "c", "d"} {
				p.weight(tenant, 1000)
				p.Resume(laneOf(tenant))
			}
			p.pass(time.Hour)
			if p.Len() > 0 {
				t.Errorf("%d jobs are stuck", p.Len())
			}
			p.check()
		})
	}
}

func (p *plant) disturb(r *rand.Rand) {
	tenant := []cell.TenantID{"a", "b", "c", "d"}[r.IntN(4)]
	switch r.IntN(16) {
	case 0:
		p.Remove(id(1 + r.Uint64N(p.seq+1)))
	case 1:
		p.Suspend(laneOf(tenant))
	case 2, 3:
		p.Resume(laneOf(tenant))
	case 4:
		p.policy(tenancy.TenantPolicy{
			Tenant: tenant, Weight: cell.Weight(1000 * r.IntN(3)), RunningMax: r.Int64N(3),
			Limit:       cell.Rate(r.IntN(2) * 900_000),
			Reservation: [2]cell.Rate{0, cell.Rate(r.IntN(2) * 1e5)},
		})
	case 5:
		s := &p.shares[r.IntN(len(p.shares))]
		s.Units = r.Int64N(s.Limit.Units + 1)
		p.SetBudgets(p.shares)
	case 6:
		p.fund("db", fmt.Sprint(2+r.IntN(6)), ops([]string{"y=2", "z"}[r.IntN(2)]),
			[]map[string]int32{nil, {"a": 2}, {"a": 1, "b": 1}}[r.IntN(3)])
	case 7:
		if last := p.crews[len(p.crews)-1]; len(p.crews) > 3 && last.held == 0 {
			p.staff(last, 0)
			p.Leave(last.offer)
			p.crews = p.crews[:len(p.crews)-1]
		} else {
			p.hire(1, "y", cell.Operation(fmt.Sprint("other", r.IntN(99))))
		}
	default:
		named := []cell.Units{"", "", "sms=1", "sms=20", "db=1", "db=6\nsms=5"}[r.IntN(6)]
		it := work(tenant, []cell.Operation{"x", "y", "z"}[r.IntN(3)], named)
		it.Lane.Class = cell.Classes()[r.IntN(2)]
		it.Priority = r.Int32N(3)
		it.Sidelined = r.IntN(12) == 0
		if r.IntN(4) == 0 {
			it.Keys = []cell.ConcurrencyKey{{Key: fmt.Sprint(r.IntN(2)), Max: 1}}
		}
		if r.IntN(8) == 0 {
			it.Deadline = p.now.Add(200 * ms)
		}
		p.submit(1+r.IntN(4), it,
			[]time.Duration{ms, 50 * ms, 400 * ms, 3 * time.Second}[r.IntN(4)])
	}
}

// BenchmarkCodesBehindGreetings reports waits on the virtual clock. FAIRLEAD_BUDGET_JOBS is the
// backlog.
func BenchmarkCodesBehindGreetings(b *testing.B) {
	greetings, _ := strconv.Atoi(cmp.Or(os.Getenv("FAIRLEAD_BUDGET_JOBS"), "500000"))
	for b.Loop() {
		waits := codesBehindGreetings(b, greetings, "other")
		b.ReportMetric(waits[100].Seconds()*1e3, "p50-ms")
		b.ReportMetric(waits[190].Seconds()*1e3, "p95-ms")
	}
}

// BenchmarkBudgetGrant is a grant and its end, by the tenants that wait and whether for a budget.
func BenchmarkBudgetGrant(b *testing.B) {
	for _, tenants := range []int{1000, 100_000} {
		for _, limit := range []string{"none", "1"} {
			b.Run(fmt.Sprintf("tenants=%d/budget=%s", tenants, limit), func(b *testing.B) {
				p := newPlant(b, nil)
				w := p.hire(20, "x")
				if limit != "none" {
					p.fund("db", limit, ops("x"))
				}
				for i := range tenants {
					p.submit(2, work(cell.TenantID(fmt.Sprint("t", i)), "x"), ms)
				}
				ask := Ask{Now: p.now.Add(time.Second), Offer: w.offer, Classes: w.classes}
				step := func() {
					ask.Now += 1000
					if g, ok := p.Next(ask); ok {
						if limit != "none" {
							p.Next(ask) // a slot is free, but the budget is exhausted
						}
						p.Drop(g.Item.ID)
						_, _ = p.Add(g.Item)
					}
				}
				for range tenants / 16 {
					step()
				}
				for b.Loop() {
					step()
				}
			})
		}
	}
}
