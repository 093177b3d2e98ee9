package sched

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
)

func withKeys(it Item, limit int64, names ...string) Item {
	for _, name := range names {
		it.Keys = append(slices.Clip(it.Keys), cell.ConcurrencyKey{Key: name, Max: limit})
	}
	return it
}

func (sim *simulation) withDeadline(it Item, in time.Duration) Item {
	it.Deadline = sim.now.Add(in)
	return it
}

func TestRemindersDoNotExpireBehindLaterExports(t *testing.T) {
	// A few long exports are everyday jobs, which pass a flood without waiting for a turn.
	for exports, ran := range map[int]time.Duration{60: time.Second, 1: time.Minute} {
		sim := newSimulation(t, nil)
		sim.addWorker(4, "remind", "orders", "users", "files")
		sim.submit(96, sim.withDeadline(batchJob("acme", "remind"), 35*time.Second), time.Second)
		sim.runFor(time.Second)
		for _, op := range []cell.Operation{"orders", "users", "files"} {
			sim.submit(exports, batchJob("acme", op), ran)
		}

		sim.runFor(time.Minute)
		if got := sim.startCount("remind"); got != 96 {
			t.Errorf("beside %d exports, %d of 96 reminders have started", 3*exports, got)
		}
	}
}

func TestJobsOfAKeyStartInOrderAcrossOperations(t *testing.T) {
	steps := []cell.Operation{"create", "update", "close"}
	for name, c := range map[string]struct {
		slots, accounts int
		closeEvery      int
		closeRuns       time.Duration
		budget          string
	}{
		"a budget": {slots: 8, accounts: 40, closeEvery: 1, closeRuns: time.Second, budget: "3"},

		"turns":                 {slots: 4, accounts: 40, closeEvery: 1, closeRuns: time.Second},
		"everyday jobs":         {slots: 16, accounts: 400, closeEvery: 40, closeRuns: time.Second},
		"a slot for short jobs": {slots: 16, accounts: 20, closeEvery: 1, closeRuns: ms},
	} {
		sim := newSimulation(t, nil)
		sim.addWorker(c.slots, append(steps, "report")...)
		if c.budget != "" {
			sim.setBudget("db", c.budget, parseUnits("create", "update", "close"))
		}
		sim.submit(10, batchJob("acme", "close"), c.closeRuns)
		sim.steadily(1, 30)

		runs := []time.Duration{time.Second, 3 * time.Second, c.closeRuns}
		jobs := 0
		for i, op := range steps {
			for account := range c.accounts {
				if op != "close" || (account+1)%c.closeEvery == 0 {
					sim.submit(1, withKeys(batchJob("acme", op), 1, fmt.Sprint(account)), runs[i])
					jobs++
				}
			}
		}
		sim.steadily(1, 200)

		latest, disordered := map[string]uint64{}, map[string]bool{}
		for _, r := range sim.started {
			for _, k := range r.Keys {
				if r.Seq < latest[k.Key] {
					disordered[k.Key] = true
				}
				latest[k.Key] = r.Seq
				jobs--
			}
		}
		if len(disordered) > 0 || jobs > 0 {
			t.Errorf("%s: %d accounts ran out of order, and %d jobs never started",
				name, len(disordered), jobs)
		}
		sim.check()
	}
}

func TestInvoicesPassAnImportWhereNoRuleForbidsIt(t *testing.T) {
	row, invoice := batchJob("acme", "import"), batchJob("acme", "invoice")
	const day = 24 * time.Hour

	// Each case submits an import, and returns the invoice that must pass it.
	for name, prepare := range map[string]func(*simulation) Item{
		"the import has a later deadline": func(sim *simulation) Item {
			sim.submit(600, sim.withDeadline(row, day), 5*time.Second)
			return sim.withDeadline(invoice, time.Hour)
		},
		"the import has the same deadline": func(sim *simulation) Item {
			sim.submit(600, sim.withDeadline(row, day), 5*time.Second)
			return sim.withDeadline(invoice, day)
		},
		"the import has its own key": func(sim *simulation) Item {
			sim.submit(600, withKeys(row, 100, "import"), 5*time.Second)
			return withKeys(invoice, 1, "invoice")
		},
		"they share a key that runs several jobs at once": func(sim *simulation) Item {
			sim.submit(600, withKeys(row, 6, "db"), 5*time.Second)
			return withKeys(invoice, 6, "db")
		},
		"they share a key that is never full": func(sim *simulation) Item {
			sim.submit(600, withKeys(row, 100, "db"), 5*time.Second)
			return withKeys(invoice, 100, "db")
		},
		"the import has a deadline, and waits for its key": func(sim *simulation) Item {
			sim.submit(600, sim.withDeadline(withKeys(row, 4, "import"), day), 5*time.Second)
			return invoice
		},
		"no worker runs the jobs with the deadline and the key": func(sim *simulation) Item {
			other := withKeys(batchJob("acme", "misspelled"), 1, "k")
			sim.submit(600, sim.withDeadline(other, day), time.Second)
			sim.submit(600, row, 5*time.Second)
			return withKeys(invoice, 1, "k")
		},
		"the import is in the other class": func(sim *simulation) Item {
			for i := range 600 {
				keyed := withKeys(row, 100, "db", fmt.Sprint(i))
				sim.submit(1, sim.withDeadline(keyed, day), 5*time.Second)
			}
			return withKeys(asInteractive(invoice), 100, "db")
		},
		"earlier invoices wait for the import's last rows": func(sim *simulation) Item {
			for i := range 600 {
				sim.submit(1, withKeys(row, 1, fmt.Sprint(i)), 5*time.Second)
			}
			for i := 590; i < 600; i++ {
				sim.submit(1, withKeys(invoice, 1, fmt.Sprint(i)), time.Second)
			}
			return withKeys(invoice, 1, "another account")
		},
	} {
		for _, others := range []int{0, 2 * headsScanned} {
			sim := newSimulation(t, nil)
			sim.addWorker(8, "import", "invoice")
			sim.weight("globex", cell.WeightDefault)
			it := prepare(sim)
			for _, op := range numberedOperations(others) {
				sim.submit(1, batchJob("acme", op), time.Second)
			}
			sim.runFor(21 * time.Second)

			id := sim.submit(1, it, time.Second)
			sim.runFor(5 * time.Second)
			if sim.Query().Waits(id) {
				t.Errorf("%s: beside %d other queues, the invoice waits", name, others)
			}
			sim.check()
		}
	}
}

func TestEstimatesCountTheJobsThatMayNotBePassed(t *testing.T) {
	for name, c := range map[string]struct {
		limit    int64
		deadline time.Duration
		waits    bool
	}{
		"a later deadline":          {limit: 100, deadline: 2 * time.Hour, waits: true},
		"a key with a limit of one": {limit: 1, deadline: time.Minute, waits: true},
		"a key with a higher limit": {limit: 100, deadline: time.Minute},
	} {
		sim := newSimulation(t, nil)
		sim.addWorker(8, "import", "invoice")
		row := withKeys(batchJob("acme", "import"), c.limit, "db")
		sim.submit(900, sim.withDeadline(row, time.Hour), time.Second)
		sim.runFor(41 * time.Second)

		invoice := sim.withDeadline(withKeys(batchJob("acme", "invoice"), c.limit, "db"), c.deadline)
		invoice.Created = sim.now
		if wait := sim.Query().Outlook(invoice).Wait; (wait >= time.Minute) != c.waits {
			t.Errorf("an invoice with %s is expected to wait %v", name, wait)
		}

		place, _ := sim.Query().Place(sim.submit(1, invoice, time.Second))
		if (place.Position >= 500) != c.waits {
			t.Errorf("an invoice with %s is at position %d", name, place.Position)
		}
	}
}

// precedenceRun submits random jobs of one tenant to a pool that another tenant also uses, and
// compares every start with a list of the waiting jobs.
type precedenceRun struct {
	*simulation
	random     *rand.Rand
	operations []cell.Operation
	waiting    []Item
	held       map[string]int64 // by concurrency key
	passes     int
}

func TestNoJobPassesASoonerDeadlineOrItsKey(t *testing.T) {
	// In the first five, a queue's rank or next job changes between its turn and its start.
	seeds := []uint64{258, 273, 297, 327, 376}
	for seed := range testenv.Size[uint64](15, 60) {
		seeds = append(seeds, seed)
	}

	passes := 0
	for _, seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 1))
		p := &precedenceRun{
			simulation: newSimulation(t, nil), random: r, held: map[string]int64{},
			operations: numberedOperations([]int{2, 3, 5, 8, 3 * headsScanned}[seed%5]),
		}
		p.addWorker(2+r.IntN(15), append(p.operations, "report")...)
		if seed%3 == 0 && len(p.operations) < headsScanned {
			units := map[string]int32{}
			for _, op := range p.operations {
				units[string(op)] = 1
			}
			p.setBudget("db", fmt.Sprint(1+r.IntN(6)), units)
		}

		deadlineEvery, keyEvery := 1+r.IntN(200), 1+r.IntN(6)
		for step := range 150 {
			jobs := r.IntN(3)
			if step%50 == 10 {
				jobs = r.IntN(300)
			}
			for range jobs {
				p.submitRandom(deadlineEvery, keyEvery)
			}
			p.step(t, seed)
			if step%10 == 0 {
				p.check()
			}
		}
		passes += p.passes
	}
	if passes < testenv.Size(300, 1000) {
		t.Errorf("only %d jobs have passed another", passes)
	}
}

func (p *precedenceRun) submitRandom(deadlineEvery, keyEvery int) {
	r := p.random
	it := batchJob("acme", p.operations[r.IntN(len(p.operations))*r.IntN(2)]) // the first floods
	if r.IntN(deadlineEvery) == 0 {
		it = p.withDeadline(it, time.Duration(1+r.IntN(200))*time.Second)
	}
	if r.IntN(20) == 0 {
		it.Priority = []int32{-20, 5, 60}[r.IntN(3)]
	}
	if r.IntN(keyEvery) == 0 {
		for _, k := range r.Perm(30)[:1+r.IntN(3)] {
			it = withKeys(it, int64(1+k%3), fmt.Sprint(k))
		}
	}

	it.ID = p.submit(1, it, time.Duration(1+r.IntN(3))*time.Second)
	it.Seq, it.Created = p.seq, p.now
	p.waiting = append(p.waiting, it)
}

// step finishes the jobs that are due, retries some of them, and fills the free slots.
func (p *precedenceRun) step(t *testing.T, seed uint64) {
	p.Advance(p.now.Add(time.Second))
	p.onFinish = func(r attempt) bool {
		for _, k := range r.Keys {
			p.held[k.Key]--
		}
		retry := r.Lane.Tenant == "acme" && p.random.IntN(10) == 0
		if retry {
			p.waiting = append(p.waiting, r.Item)
		}
		return retry
	}
	p.running = slices.DeleteFunc(p.running, p.finish)
	p.submit(p.random.IntN(6), batchJob("globex", "report"), time.Second)

	p.started = nil
	p.dispatch()
	for _, r := range p.started {
		if r.Lane.Tenant == "acme" {
			p.verify(t, seed, r.Item)
		}
	}
}

func (p *precedenceRun) verify(t *testing.T, seed uint64, started Item) {
	p.waiting = slices.DeleteFunc(p.waiting, func(it Item) bool { return it.ID == started.ID })
	asJob := func(it Item) *job {
		return &job{
			Seq: it.Seq, Created: it.Created, Priority: it.Priority,
			extras: &extras{deadline: it.Deadline},
		}
	}
	full := func(k cell.ConcurrencyKey) bool { return p.held[k.Key] >= k.Max }
	shared := func(k cell.ConcurrencyKey) bool {
		return k.Max == 1 && slices.Contains(started.Keys, k)
	}

	j, passed := asJob(started), false
	for _, it := range p.waiting {
		o := asJob(it)
		if !o.before(j) || o.late(p.now) || slices.ContainsFunc(it.Keys, full) {
			continue
		}
		sooner := o.due() < j.due() && !p.usesHeldSlotBesideLongJob(started, it)
		if sooner || slices.ContainsFunc(it.Keys, shared) {
			t.Fatalf("seed %d: %+v has passed %+v", seed, started, it)
		}
		passed = true
	}

	if passed {
		p.passes++
	}
	for _, k := range started.Keys {
		p.held[k.Key]++
	}
}

// usesHeldSlotBesideLongJob reports whether the exception in passesDeadlineOfFlood applies.
func (p *precedenceRun) usesHeldSlotBesideLongJob(started, earlier Item) bool {
	le := p.store.leaseOf(started.ID)
	short := func(it Item) bool { return p.expectShort(le.job.owner, p.offers.known(it.Operation)) }
	return le.passed && short(started) && !short(earlier)
}

func TestOnlyAFewShortJobsPassLongOnesWithADeadline(t *testing.T) {
	for _, c := range []struct {
		export, notification time.Duration
		perSecond            int
		least, most          int // notifications in a minute
	}{
		{export: 20 * time.Second, notification: time.Second, perSecond: 1, least: 58, most: 60},
		{export: 20 * time.Second, notification: time.Second, perSecond: 8, most: 60 * 16 / 4},
		{export: 20 * time.Second, notification: 5 * time.Second, perSecond: 1},
		{export: time.Second, notification: time.Second, perSecond: 1},
	} {
		sim := newSimulation(t, nil)
		sim.addWorker(16, "export", "notify", "report")
		sim.submit(3, batchJob("acme", "notify"), c.notification)
		sim.steadily(2, 30)
		sim.submit(2000, sim.withDeadline(batchJob("acme", "export"), time.Hour), c.export)
		sim.steadily(2, 30)

		for range 60 {
			sim.submit(c.perSecond, batchJob("acme", "notify"), c.notification)
			sim.steadily(2, 1)
		}
		if got := sim.startCount("notify") - 3; got < c.least || got > c.most {
			t.Errorf("%+v: %d notifications have started", c, got)
		}
	}
}

func TestNoOperationPassesAHigherPriorityOnItsWayToTheFront(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(8, "import", "urgent", "cleanup")
	sim.submit(100, batchJob("acme", "import"), 5*time.Second)
	sim.runFor(10 * time.Second)

	urgent := batchJob("acme", "urgent")
	urgent.Priority = 5
	sim.submit(12, urgent, time.Minute)
	sim.runFor(10 * time.Second)

	sim.submit(1, batchJob("acme", "cleanup"), time.Second)
	sim.runFor(20 * time.Second)
	if sim.startCount("cleanup") > 0 && sim.startCount("urgent") < 12 {
		t.Errorf("cleanup has started after %d of 12 urgent jobs", sim.startCount("urgent"))
	}
}
