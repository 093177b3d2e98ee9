package sched

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/tenancy"
)

var budgetTrace = flag.Int("budgets.trace", 0, "log each division among this many `cells`")

// budgetScene is tenants that share some budgets. There are always enough slots.
type budgetScene struct {
	Limits  []string
	Jobs    []sceneJob
	Tenants []sceneTenant // they are dealt out to the cells
	seed    uint64
	old     bool // the cells report as those of 0.18.0 do
}

// sceneJob is an operation, whose jobs run for half to one and a half times Run.
type sceneJob struct {
	Units []int32 // of each budget
	Run   time.Duration
}

// sceneTenant submits jobs of one operation at random times, or without a rate has a backlog.
type sceneTenant struct {
	Job    int
	Weight cell.Weight
	Rate   float64
}

func (j sceneJob) String() string { return fmt.Sprint(j.Units, " for ", j.Run.Round(ms)) }

// budgetCells runs a scene on the schedulers of several cells, and on the control plane's divider.
type budgetCells struct {
	budgetScene
	tb        testing.TB
	cells     []*simulation
	budgets   []cell.Budget
	divisions []budget.Division
	divider   budget.Divider
	random    []*rand.Rand // by tenant, so that every layout gets the same jobs
	due       []time.Duration
	now       time.Duration
	divided   time.Duration
}

// budgetFigures describes a run.
type budgetFigures struct {
	started    []int         // by tenant
	steadyWait time.Duration // the p95 of the tenants without a backlog
}

func (f budgetFigures) total() (n int) {
	for _, started := range f.started {
		n += started
	}
	return n
}

// play runs two minutes of the scene.
func (s budgetScene) play(tb testing.TB, cells int) budgetFigures {
	return s.playFor(tb, cells, 2*time.Minute)
}

func (s budgetScene) playFor(tb testing.TB, cells int, lasts time.Duration) budgetFigures {
	const tick = 100 * ms

	c := newBudgetCells(tb, s, cells)
	for next := time.Duration(0); c.now < lasts; c.now += tick {
		if c.now >= next {
			next = c.now + c.divide()
		}
		c.submit()
		for _, sim := range c.cells {
			sim.runFor(tick)
		}
	}
	return c.figures()
}

func newBudgetCells(tb testing.TB, s budgetScene, cells int) *budgetCells {
	c := &budgetCells{budgetScene: s, tb: tb, due: make([]time.Duration, len(s.Tenants))}
	var operations []cell.Operation
	for j := range s.Jobs {
		operations = append(operations, sceneOperation(j))
	}
	var parts []budget.Part
	for i := range cells {
		sim := newSimulation(tb, nil)
		sim.addWorker(400, operations...)
		c.cells = append(c.cells, sim)
		parts = append(parts, budget.Part{Cell: cell.ID(fmt.Sprint(i))})
	}

	for b, limit := range s.Limits {
		units := map[string]int32{}
		for j, job := range s.Jobs {
			if job.Units[b] > 0 {
				units[string(sceneOperation(j))] = job.Units[b]
			}
		}
		spec, err := cell.NewBudget(fmt.Sprint("b", b), limit, units, nil)
		must(err)
		c.budgets = append(c.budgets, spec)
		if spec.Limit.Scope == cell.BudgetShared {
			c.divisions = append(c.divisions,
				budget.Division{Budget: spec.ID, Limit: spec.Limit.Units, Parts: parts})
		}
	}

	for i, t := range s.Tenants {
		c.cells[i%cells].policy(tenancy.TenantPolicy{Tenant: sceneTenantID(i), Weight: t.Weight})
		c.random = append(c.random, rand.New(rand.NewPCG(s.seed, uint64(i))))
	}
	return c
}

func sceneOperation(j int) cell.Operation { return cell.Operation(fmt.Sprint("op", j)) }
func sceneTenantID(i int) cell.TenantID   { return cell.TenantID(fmt.Sprint("t", i)) }

// submit adds the jobs that are due, and refills the backlogs.
func (c *budgetCells) submit() {
	hasBacklog := func(t *tenant) bool { return t != nil && t.jobs >= 100 }

	for i, t := range c.Tenants {
		sim, id, random := c.cells[i%len(c.cells)], sceneTenantID(i), c.random[i]
		add := func() {
			run := time.Duration(float64(c.Jobs[t.Job].Run) * (0.5 + random.Float64()))
			sim.submit(1, batchJob(id, sceneOperation(t.Job)), run)
		}

		for t.Rate == 0 && !hasBacklog(sim.budgets.tenantOf(id)) {
			add()
		}
		for t.Rate > 0 && c.due[i] <= c.now {
			add()
			c.due[i] += time.Duration(random.ExpFloat64() / t.Rate * float64(time.Second))
		}
	}
}

// divide does what the control plane does. It returns the time until the next division.
func (c *budgetCells) divide() time.Duration {
	c.sendShares()
	divided, next := c.divider.Divide(c.now-c.divided, c.divisions)
	c.divided = c.now

	changed := false
	for i, parts := range divided {
		d := &c.divisions[i]
		if len(c.cells) == *budgetTrace {
			c.tb.Log(c.now, d.Budget, parts)
		}
		changed = changed || !slices.Equal(parts, d.Parts)
		d.Parts = parts
	}

	if changed {
		c.sendShares()
	}
	return next
}

func (c *budgetCells) sendShares() {
	for i := range c.divisions {
		c.divisions[i].Uses = map[cell.ID]budget.Use{}
	}

	for k, sim := range c.cells {
		sim.shares = nil
		for _, b := range c.budgets {
			sim.shares = append(sim.shares, budget.Share{Budget: b})
			for _, d := range c.divisions {
				if d.Budget == b.ID {
					sim.shares[len(sim.shares)-1].Units = d.Parts[k].Share
				}
			}
		}
		sim.Budgets().Set(sim.shares)
		sim.dispatch()

		for _, d := range c.divisions {
			use := sim.Budgets().Use(sim.now, d.Budget)
			if c.old {
				use.Joint, use.AloneUnits = nil, 0
			}
			d.Uses[d.Parts[k].Cell] = use
		}
	}
}

func (c *budgetCells) figures() budgetFigures {
	f := budgetFigures{started: make([]int, len(c.Tenants))}
	waits := []time.Duration{0}
	for i, t := range c.Tenants {
		for _, r := range c.cells[i%len(c.cells)].started {
			if r.Lane.Tenant != sceneTenantID(i) {
				continue
			}
			f.started[i]++
			if t.Rate > 0 {
				waits = append(waits, r.at.Sub(r.Created))
			}
		}
	}

	slices.Sort(waits)
	f.steadyWait = waits[len(waits)*95/100]
	return f
}
