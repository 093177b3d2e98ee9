package users

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fairlead/fairlead/e2e/ledger"
)

// The operations. Only the ordinary ones have budgets and providers that fail.
const (
	// opPing is run by a small tenant from the first second to the last.
	opPing = "ping"
	// opOrphan has no worker until the users have stopped submitting.
	opOrphan = "orphan"
	// opTick is the operation of schedules.
	opTick = "tick"
)

func ordinaryOperations() []string { return []string{"mail", "sync", "export", "render"} }

const (
	cohortsPerPlan = 12
	// smallDiskBytes leaves jobs about 50 MiB beside the space that a cell keeps free.
	smallDiskBytes = 352 << 20
)

// weather decides how much of a run is disturbed. Promises about time need calm.
type weather string

const (
	fair       weather = "fair"
	contended  weather = "contended" // fair, and nothing interrupts two floods
	stormy     weather = "stormy"
	moving     weather = "moving"
	evacuating weather = "evacuating"
	cramped    weather = "cramped"
	poisoned   weather = "poisoned"
)

func weatherOf(seed uint64) weather {
	return rotate(seed, evacuating, fair, stormy, moving, cramped, contended, stormy, poisoned)
}

type generator struct {
	dice
	plan    *Plan
	weather weather
	slots   int
	jobs    int
}

// Generate returns the plan of a seed.
func Generate(seed uint64) *Plan {
	g := &generator{dice: newDice(seed, 0), plan: &Plan{Seed: seed}}
	g.weather = weatherOf(seed)
	g.site()
	g.budgets()

	habits := newHabits()
	g.addCohort(habit{tenants: 1, operation: opPing, arrival: steady, pace: quick, attempts: 3})
	g.addCohort(habits.flood(g))
	for range cohortsPerPlan - 1 {
		g.addCohort(habits.deal(g))
	}
	g.addOddities()
	g.troubles()

	g.operations()
	g.faults()
	slices.SortStableFunc(g.plan.incidents, func(a, b incident) int {
		return cmp.Compare(a.at, b.at)
	})
	return g.plan
}

func (g *generator) site() {
	s := Site{Cells: map[string]int{CellA: 3, CellB: 1}, Encrypted: g.percent(50)}
	switch g.weather {
	case fair, contended, poisoned:
		if g.percent(60) {
			delete(s.Cells, CellB)
		}
	case cramped:
		s.DiskBytes = smallDiskBytes
	case stormy:
		s.Skew = pick(g.dice, 0, time.Second)
	case moving, evacuating:
	}
	g.plan.Site = s

	for range g.count(2, 3) {
		slots := pick(g.dice, 6, 8, 8)
		g.plan.workers = append(g.plan.workers, slots)
		g.slots += slots
	}
}

func (g *generator) budgets() {
	kinds := newDeck(
		ledger.Budget{Rate: 8}, ledger.Budget{Rate: 4, PerTenant: true},
		ledger.Budget{Rate: 8, Metered: true}, ledger.Budget{Concurrency: 5},
	)
	for _, operation := range ordinaryOperations()[2:] {
		b := kinds.deal(g.dice)
		b.Name, b.Operation = operation+"-limit", operation
		g.plan.budgets = append(g.plan.budgets, b)
	}
}

func (g *generator) budget(operation string) ledger.Budget {
	for _, b := range g.plan.budgets {
		if b.Operation == operation {
			return b
		}
	}
	return ledger.Budget{}
}

// addOddities adds the jobs of which a run can bear only a few.
func (g *generator) addOddities() {
	rare := habit{
		tenants: 1, operation: pick(g.dice,
			ordinaryOperations()[:2]...), arrival: once, pace: quick,
	}

	orphan := rare
	orphan.operation, orphan.attempts = opOrphan, 3
	g.addCohort(orphan)

	stuck := rare
	stuck.mishap, stuck.unlucky, stuck.mishaps, stuck.attempts = sticks, 100, 1, 1
	g.addCohort(stuck)

	if g.weather == poisoned {
		poison := stuck
		poison.mishap, poison.mishaps, poison.attempts = crashes, always, 3
		g.addCohort(poison)
	}

	// A schedule's jobs would count against limits without the ledger knowing them.
	unlimited := slices.DeleteFunc(slices.Clone(g.plan.tenants[1:]), (*tenant).limited)
	pick(g.dice, unlimited...).every = pick(g.dice, 2*time.Second, 3*time.Second)
}

// troubles plans what happens to the providers. It strikes while they are in use.
func (g *generator) troubles() {
	// One list favors the tenants with many jobs, and the other the cohorts with many tenants.
	var byJob, byTenant []*tenant
	for _, t := range g.plan.tenants {
		if t.cohort == 1 || t.cohort > 1+cohortsPerPlan {
			continue
		}
		byTenant = append(byTenant, t)
		for _, w := range t.waves {
			if !t.limited() {
				byJob = append(byJob, slices.Repeat([]*tenant{t}, len(w.orders))...)
			}
		}
	}

	for _, m := range []mishap{hangs, rejected, rejected, fails} {
		victim := pick(g.dice, pick(g.dice, byJob, byTenant, byTenant)...)
		if m == hangs {
			victim = pick(g.dice, byJob...)
		}
		spared := g.weather == contended && victim.operation() == g.plan.tenants[1].operation()
		if g.percent(20) || spared {
			continue
		}

		t := trouble{
			operation: victim.operation(), mishap: m,
			Begin: min(victim.waves[0].at+g.seconds(-1, 8), Length/2),
		}
		t.End = t.Begin + g.seconds(14, 22)
		if m == fails {
			t.End = t.Begin + g.seconds(1, 4)
		}

		// Tenants may have accounts of their own, which the provider treats differently.
		if g.percent(75) {
			t.cohort = victim.cohort
		}
		for _, c := range byTenant {
			if trait := "provider " + string(m); t.affects(c) && !slices.Contains(c.Traits, trait) {
				c.Traits = append(c.Traits, trait)
			}
		}
		g.plan.troubles = append(g.plan.troubles, t)
	}
}

// operations plans what the operator does. It does one thing at most to each tenant.
func (g *generator) operations() {
	// The first of each cohort, so that large cohorts are not preferred.
	var candidates []*tenant
	for i, t := range g.plan.tenants[1:] {
		if t.cohort != g.plan.tenants[i].cohort && t.cohort <= 1+cohortsPerPlan {
			candidates = append(candidates, t)
		}
	}
	tenants := newDeck(candidates...)
	add := func(a action, at time.Duration) *tenant {
		in := incident{at: at, length: g.seconds(8, 12), action: a, tenant: tenants.deal(g.dice)}
		g.plan.incidents = append(g.plan.incidents, in)
		return in.tenant
	}

	add(rotate(g.plan.Seed, pause, reject), g.seconds(5, 30))
	if g.weather != fair && g.weather != contended {
		// A deletion also makes its cell write a snapshot, from which later restarts must recover.
		add(offboard, g.seconds(10, 20))
	}
	switch g.weather {
	case moving:
		for _, a := range []action{move, moveBack, moveAborted, move} {
			add(a, g.seconds(5, 25))
		}
	case stormy:
		add(pick(g.dice, move, moveBack), g.seconds(5, 25))
	case evacuating:
		// An evacuation takes a minute for each tenant.
		for _, t := range g.plan.tenants {
			t.Cell = CellA
		}
		add(evacuate, g.seconds(2, 5)).Cell = CellB
	case poisoned:
		add(halt, g.seconds(5, 10))
	case fair, contended, cramped:
	}
}

func (g *generator) faults() {
	replicas := newDeck(
		Fault{Kill, Leader, CellA}, Fault{Isolate, Leader, CellA}, Fault{Suspend, Leader, CellA},
		Fault{Restart, Leader, CellA}, Fault{Kill, WholeCell, CellA},
	)

	// Eight consecutive seeds have each of these once.
	others := []incident{
		{action: breakMachine, fault: Fault{Slow, Leader, CellA}},
		{action: cutWorker},
		{action: breakMachine, fault: Fault{Kill, Gateway, ""}},
		{action: breakMachine, fault: Fault{Kill, Control, ""}},
		{action: breakMachine, fault: Fault{Kill, Follower, CellA}},
	}
	other := func(n uint64) incident { return rotate(g.plan.Seed/8+n, others...) }
	turn := g.plan.Seed % 8 / 2 // 1 and 3 in the two stormy seeds

	add := func(in incident, at, length time.Duration) {
		in.at, in.length, in.worker = at, length, g.IntN(len(g.plan.workers))
		g.plan.incidents = append(g.plan.incidents, in)
	}
	cued := func(f Fault) incident {
		c := pick(g.dice, submitting, checkpointing, checkpointing, cancelling, returning)
		return incident{action: breakMachine, fault: f, cue: c}
	}

	switch g.weather {
	case stormy:
		for i := range 4 {
			add(cued(replicas.deal(g.dice)), g.seconds(4, 6)+time.Duration(i)*8*time.Second,
				g.seconds(1, 4))
		}
		// These come last, because they excuse repeated runs.
		add(other(turn), g.seconds(36, 38), g.seconds(1, 3))
		add(other(turn+1), g.seconds(41, 43), g.seconds(1, 3))
	case moving:
		add(cued(replicas.deal(g.dice)), g.seconds(8, 20), g.seconds(1, 4))
		add(other(0), g.seconds(25, 35), g.seconds(1, 3))
		add(incident{action: deploy}, g.seconds(10, 35), 0)
	case cramped:
		add(incident{action: breakMachine, fault: Fault{Fill, WholeCell, CellB}}, g.seconds(30, 35),
			6*time.Second)
	case evacuating:
		add(cued(Fault{Isolate, Leader, CellA}), g.seconds(10, 20), g.seconds(2, 4))
		add(incident{action: killWorker}, g.seconds(25, 35), 0)
	case poisoned:
		add(incident{action: breakMachine, fault: Fault{Kill, WholeCell, CellA}}, g.seconds(20, 28),
			16*time.Second)
	case fair, contended:
	}
}

func (g *generator) addCohort(h habit) {
	cohort := 1
	if n := len(g.plan.tenants); n > 0 {
		cohort = g.plan.tenants[n-1].cohort + 1
	}
	cell := CellA
	if g.plan.Site.Cells[CellB] > 0 && g.percent(25) || h.heavy {
		cell = CellB
	}

	begin := g.seconds(3, 15)
	for i := range h.tenants {
		t := &tenant{cohort: cohort, ownKey: h.tenants == 1}
		t.Name, t.Cell = fmt.Sprintf("tenant-%02d", len(g.plan.tenants)+1), cell
		t.Traits, t.Weight = h.traits(g.budget(h.operation)), rotate(uint64(i), 1.0, 4.0)
		h.limit.apply(&t.Tenant)
		g.addWaves(t, h, begin)
		g.plan.tenants = append(g.plan.tenants, t)
	}
}
