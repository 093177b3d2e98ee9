package sim

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sim/trace"
	"github.com/fairlead/fairlead/cell/text/document"
)

// cohort is a set of tenants with the same workload.
type cohort struct {
	traits   Traits // without the tenant
	tenants  []string
	arrivals []pattern
	service  value // nanoseconds
	perUnit  time.Duration
	actual   value // micro-units
	cost     value // micro-units
	used     value // whole units
	part     float64
	deadline time.Duration
}

// TenantsMax limits the tenants of a cohort.
const TenantsMax = 1_000_000

func (l *loader) cohort(n *yaml.Node, path string) {
	c := cohort{traits: Traits{Class: cell.ClassBatch, Operation: "work"}}
	faults := len(l.Faults)
	l.object(n, path, append(
		l.options(&c.traits.Scheduling),
		key{"name", func(n *yaml.Node, path string) { c.traits.Cohort = l.id(n, path) }},
		key{"tenants", func(n *yaml.Node, path string) { l.tenants(n, path, &c) }},
		key{"organization", func(n *yaml.Node, path string) { c.traits.Organization = l.owner(n, path) }},
		key{"class", func(n *yaml.Node, path string) {
			class, err := cell.ParseClass(path, l.text(n, path))
			l.check(n, path, err)
			c.traits.Class = class
		}},
		key{"operation", func(n *yaml.Node, path string) { c.traits.Operation = cell.Operation(l.id(n, path)) }},
		key{"keys", func(n *yaml.Node, path string) {
			l.list(n, path, func(n *yaml.Node, path string) {
				c.traits.Keys = append(c.traits.Keys, l.concurrencyKey(n, path))
			})
		}},
		key{"deadline", func(n *yaml.Node, path string) { c.deadline = l.duration(n, path) }},
		key{"arrivals", func(n *yaml.Node, path string) {
			l.list(n, path, func(n *yaml.Node, path string) { c.arrivals = append(c.arrivals, l.pattern(n, path)) })
		}},
		key{"service", func(n *yaml.Node, path string) {
			c.service = l.value(n, path, l.durations(), key{
				"per_unit", func(n *yaml.Node, path string) { c.perUnit = l.duration(n, path) },
			})
		}},
		key{"actual", func(n *yaml.Node, path string) { c.actual = l.value(n, path, l.costs()) }},
		key{"used", func(n *yaml.Node, path string) { c.used = l.value(n, path, l.costs()) }},
		key{"budgets", func(n *yaml.Node, path string) { c.traits.Budgets = l.budgets(n, path) }},
		key{"cost", func(n *yaml.Node, path string) {
			c.cost = l.value(n, path, l.costs(), key{
				"part", func(n *yaml.Node, path string) { c.part = l.decimal(n, path, 1e-6, 1e6) },
			})
		}},
	)...)
	if len(l.Faults) == faults { // a missing key may only be misspelled
		l.complete(n, path, &c)
	}
	l.cohorts = append(l.cohorts, c)
}

// options returns a cohort's keys for the options of its jobs.
func (l *loader) options(s *cell.Scheduling) []key {
	var keys []key
	for _, o := range s.Options() {
		keys = append(keys, key{o.Name, func(n *yaml.Node, path string) {
			if o.Flag != nil {
				*o.Flag = l.boolean(n, path)
			} else {
				*o.Number = int32(l.integer(n, path, math.MinInt32, math.MaxInt32))
			}
		}})
	}
	return keys
}

// complete applies a cohort's defaults and reports missing required keys.
func (l *loader) complete(n *yaml.Node, path string, c *cohort) {
	if c.traits.Cohort == "" {
		l.fault(n, document.Under(path, "name"), "name the cohort", "is missing")
	}
	if len(c.tenants) == 0 {
		c.tenants = []string{c.traits.Cohort}
	}
	if len(c.arrivals) == 0 {
		l.fault(n, document.Under(path, "arrivals"),
			"say when jobs arrive, such as {at: 0s, jobs: 100}", "are missing")
	}
	if c.service == nil && c.perUnit == 0 {
		l.fault(n, document.Under(path, "service"), "say how long a job runs, such as 100ms", "is missing")
	}
	if c.perUnit > 0 && c.actual == nil {
		l.fault(n, document.Under(path, "actual"), "give the cost of a job",
			"is missing, but the run time is derived from it")
	}
	if len(c.traits.Keys) > cell.ConcurrencyKeysMax {
		l.fault(n, document.Under(path, "keys"), "use fewer", "are %d, but the limit is %d",
			len(c.traits.Keys), cell.ConcurrencyKeysMax)
	}
}

func (l *loader) tenants(n *yaml.Node, path string, c *cohort) {
	if n.Kind != yaml.MappingNode {
		l.list(n, path, func(n *yaml.Node, path string) { c.tenants = append(c.tenants, l.owner(n, path)) })
		return
	}
	prefix, count := "", int64(0)
	l.object(
		n, path,
		key{"prefix", func(n *yaml.Node, path string) { prefix = l.id(n, path) }},
		key{"count", func(n *yaml.Node, path string) { count = l.integer(n, path, 1, TenantsMax) }},
	)
	if prefix == "" || count == 0 {
		l.fault(n, path, "give both prefix and count, or a list of names", "have no prefix or no count")
		return
	}
	width := len(fmt.Sprint(count))
	for i := range count {
		c.tenants = append(c.tenants, fmt.Sprintf("%s%0*d", prefix, width, i+1))
	}
}

// budgets reads a list of budgets as "fairlead job submit --budget" takes them.
func (l *loader) budgets(n *yaml.Node, path string) cell.Units {
	numbers := map[string]int32{}
	l.list(n, path, func(n *yaml.Node, path string) {
		name, units, err := cell.ParseUnit(path, l.text(n, path))
		numbers[name] = units
		l.check(n, path, err)
	})
	units, err := cell.NewUnits(path, numbers)
	l.check(n, path, cmp.Or(err, units.CheckBudgets(path)))
	return units
}

func (l *loader) concurrencyKey(n *yaml.Node, path string) cell.ConcurrencyKey {
	var k cell.ConcurrencyKey
	l.object(
		n, path,
		key{"key", func(n *yaml.Node, path string) { k.Key = l.owner(n, path) }},
		key{"max", func(n *yaml.Node, path string) { k.Max = l.integer(n, path, 1, cell.ConcurrencyMax) }},
	)
	if k.Key == "" || k.Max == 0 {
		l.fault(n, path, "write {key: db, max: 1}", "has no key or no max")
	}
	return k
}

// pendingJob is a generated job before it has an id.
type pendingJob struct {
	at     time.Duration
	tenant int
}

// generate returns the cohort's jobs in arrival order, with ids from first on. Each cohort has its
// own random source, so changing one does not affect the others.
func (c *cohort) generate(seed uint64, index, first int) ([]Job, error) {
	rng := rand.New(rand.NewPCG(seed, uint64(index)))
	var pendingJobs []pendingJob
	for tenant := range c.tenants {
		for _, p := range c.arrivals {
			var err error
			if pendingJobs, err = p.generate(pendingJobs, tenant, rng, trace.JobsMax-first); err != nil {
				return nil, err
			}
		}
	}
	slices.SortFunc(pendingJobs, func(a, b pendingJob) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.tenant, b.tenant))
	})
	traits := make([]*Traits, len(c.tenants))
	for i, name := range c.tenants {
		t := c.traits
		t.Tenant = name
		traits[i] = &t
	}
	jobs := make([]Job, 0, len(pendingJobs))
	for _, x := range pendingJobs {
		j := Job{Traits: traits[x.tenant], ID: first + len(jobs), Arrival: x.at}
		if c.actual != nil {
			j.Actual = clampCost(c.actual.draw(rng))
		}
		if c.perUnit > 0 {
			j.Service = time.Duration(float64(j.Actual) / 1e6 * float64(c.perUnit)).Round(time.Microsecond)
		} else {
			j.Service = time.Duration(c.service.draw(rng))
		}
		j.Service = max(time.Microsecond, min(j.Service, trace.TimeMax))
		switch {
		case c.part > 0:
			j.Cost = clampCost(float64(j.Charge()) * c.part)
		case c.cost != nil:
			j.Cost = clampCost(c.cost.draw(rng))
		}
		if c.used != nil {
			j.Used = min(int64(clampCost(c.used.draw(rng))), cell.BudgetUnitsMax)
		}
		if c.deadline > 0 {
			j.Deadline = x.at + c.deadline
		}
		jobs = append(jobs, j)
	}
	return jobs, nil
}

// merge merges the cohorts' jobs, which are each sorted by arrival and number total in all.
func merge(parts [][]Job, total int) []Job {
	if len(parts) == 1 {
		return parts[0]
	}
	var heads timers
	for i, jobs := range parts {
		if len(jobs) > 0 {
			heads.Push(&timer{at: jobs[0].Arrival, id: i})
		}
	}
	out := make([]Job, 0, total)
	for range total {
		head := heads.pop()
		jobs := parts[head.id]
		out = append(out, jobs[0])
		if len(jobs) > 1 {
			head.at, parts[head.id] = jobs[1].Arrival, jobs[1:]
			heads.Push(head)
		}
	}
	return out
}

func clampCost(v float64) cell.Cost {
	return cell.Cost(max(1, min(math.Round(v), float64(cell.CostMax))))
}
