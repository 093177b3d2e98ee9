package sched

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// workloadJob is one job of a published workload, in milliseconds.
type workloadJob struct {
	tenant       string
	at, duration int64
	cost         int64 // the declared cost
	started, end int64
	id           cell.JobID
}

// newDRRRig returns a scheduler in which the batch class may use every slot, so that only deficit
// round robin decides. Each job is charged its declared cost.
func newDRRRig(t *testing.T, quantum int64) *rig {
	t.Helper()
	return newRig(t, func(c *Config) {
		c.Quantum = quantum
		c.Bulkheads[0].LendAfter, c.Bulkheads[1].LendAfter = 0, 0
	})
}

// serveAll runs jobs, sorted by arrival, and returns when the last one finishes. Simultaneous
// events are ordered as completions, arrivals, starts.
func serveAll(t *testing.T, d *rig, jobs []*workloadJob, servers int) int64 {
	t.Helper()
	d.Resize(int64(servers), int64(servers))
	var now int64
	var running []*workloadJob
	byID := map[cell.JobID]*workloadJob{}
	for i := 0; ; {
		ask := d.ask(d.offer)
		ask.Now = ask.Now.Add(time.Duration(now) * time.Millisecond)
		d.Advance(ask.Now)
		running = slices.DeleteFunc(running, func(p *workloadJob) bool {
			return p.end <= now && d.Drop(p.id)
		})
		for ; i < len(jobs) && jobs[i].at <= now; i++ {
			p := jobs[i]
			p.id = d.add(Item{
				Lane: laneOf(cell.TenantID(p.tenant)), Created: ask.Now, Cost: cell.Cost(p.cost),
			})
			byID[p.id] = p
		}
		for len(running) < servers {
			g, ok := d.Next(ask)
			if !ok {
				break
			}
			p := byID[g.Item.ID]
			p.started, p.end = now, now+p.duration
			running = append(running, p)
		}
		next := int64(-1)
		if i < len(jobs) {
			next = jobs[i].at
		}
		for _, p := range running {
			if next < 0 || p.end < next {
				next = p.end
			}
		}
		if next < 0 {
			return now
		}
		now = next
	}
}

// latencies returns the sorted times from arrival to the selected event, for a tenant's jobs.
func latencies(
	jobs []*workloadJob, of func(*workloadJob) int64, tenants func(string) bool,
) []int64 {
	var l []int64
	for _, p := range jobs {
		if tenants(p.tenant) {
			l = append(l, of(p)-p.at)
		}
	}
	slices.Sort(l)
	return l
}

func only(name string) func(string) bool { return func(t string) bool { return t == name } }

// One bulk tenant submits 400 jobs, and nineteen quiet ones four each, on eight servers. Unit costs
// match round robin. With true costs, quiet tenants wait slightly less.
func TestNoisyNeighbour(t *testing.T) {
	const unit = 1_000_000
	for name, c := range map[string]struct {
		bulk                    int64 // duration
		byTime                  bool
		p95, most, done, length int64
	}{
		"100 ms, unit cost": {bulk: 100, p95: 200, most: 200, done: 6_000, length: 6_000},
		"500 ms, unit cost": {bulk: 500, p95: 500, most: 500, done: 26_000, length: 26_000},
		"500 ms, cost by time": {
			bulk: 500, byTime: true, p95: 400, most: 500, done: 26_300, length: 26_300,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var jobs []*workloadJob
			add := func(tenant string, at, duration int64) {
				cost := int64(unit)
				if c.byTime {
					cost = unit * duration / 100
				}
				jobs = append(jobs, &workloadJob{
					tenant: tenant, at: at, duration: duration, cost: cost,
				})
			}
			for range 400 {
				add("bulk", 0, c.bulk)
			}
			for _, at := range []int64{200, 600, 1_000, 1_400} {
				for tenant := range 19 {
					add(string(rune('a'+tenant)), at, 100)
				}
			}
			d := newDRRRig(t, unit)
			last := serveAll(t, d, jobs, 8)
			quiet := latencies(jobs, func(p *workloadJob) int64 { return p.started },
				func(t string) bool { return t != "bulk" })
			bulk := latencies(jobs, func(p *workloadJob) int64 { return p.end }, only("bulk"))
			p95, most, done := quiet[72], quiet[75], bulk[399]
			if p95 != c.p95 || most != c.most || done != c.done || last != c.length {
				t.Errorf("quiet p95 %d and max %d, bulk finished %d, end %d; want %d, %d, %d, %d",
					p95, most, done, last, c.p95, c.most, c.done, c.length)
			}
		})
	}
}

// Three tenants of equal weight submit 265, 21 and 14 jobs to four workers. The result equals round
// robin.
func TestThreeHundredJobs(t *testing.T) {
	d := newDRRRig(t, 1_000_000)
	var jobs []*workloadJob
	for _, tenant := range []struct {
		name string
		jobs int
	}{{"bulk", 265}, {"acme", 21}, {"globex", 14}} {
		for range tenant.jobs {
			jobs = append(jobs, &workloadJob{tenant: tenant.name, duration: 4, cost: 1_000_000})
		}
	}
	serveAll(t, d, jobs, 4)
	for tenant, want := range map[string][2]int64{
		"acme": {32, 56}, "globex": {24, 44}, "bulk": {168, 300},
	} {
		l := latencies(jobs, func(p *workloadJob) int64 { return p.end }, only(tenant))
		if got := [2]int64{l[len(l)/2], l[len(l)-1]}; got != want {
			t.Errorf("%s: median and max %v ms, want %v", tenant, got, want)
		}
	}
}

// TestWeightsFourToOne schedules 200 jobs of free tenants with weight 1, and 61 jobs of an
// enterprise tenant with weight 4.
func TestWeightsFourToOne(t *testing.T) {
	d := newDRRRig(t, 1_000_000)
	d.weight("enterprise", 4*cell.WeightDefault)
	var jobs []*workloadJob
	for range 200 {
		jobs = append(jobs, &workloadJob{tenant: "free", duration: 3, cost: 1_000_000})
	}
	for range 61 {
		jobs = append(jobs, &workloadJob{tenant: "enterprise", duration: 3, cost: 1_000_000})
	}
	serveAll(t, d, jobs, 4)
	for tenant, want := range map[string]int64{"free": 123, "enterprise": 30} {
		l := latencies(jobs, func(p *workloadJob) int64 { return p.end }, only(tenant))
		if got := l[len(l)/2]; got != want {
			t.Errorf("%s: median %d ms, want %d", tenant, got, want)
		}
	}
}

// Ticket costs are in language model tokens, with a quantum of 1,000.
const (
	token          = 1_000_000 // micro-units
	quantumTickets = 1_000 * token
)

// tickets is one tenant's 900 jobs in twenty minutes, one job each of two others at their times,
// and eight tenants without any. Times are milliseconds; a job takes eight seconds, so that four
// servers fall behind. Costs are in tokens.
func tickets(cost func() int64, b, c int64) []*workloadJob {
	var jobs []*workloadJob
	const all, each = 1_200_000, 8_000
	add := func(tenant string, at int64) {
		jobs = append(jobs, &workloadJob{
			tenant: tenant, at: at, duration: each, cost: cost() * token,
		})
	}
	for i := range int64(900) {
		at := i * all / 900
		for _, other := range []struct {
			name string
			at   int64
		}{{"B", b}, {"C", c}} {
			before := (i - 1) * all / 900
			if other.at > before && other.at <= at || i == 0 && other.at == 0 {
				add(other.name, other.at)
			}
		}
		add("A", at)
	}
	return jobs
}

// A files 900 tickets, and B and C one each. Theirs are dispatched in the next cycle, after at most
// the rest of A's quantum. A gets every other slot.
func TestNineHundredTickets(t *testing.T) {
	for name, c := range map[string]struct {
		cost   func() int64
		before int // A's tickets that may start while B waits
	}{
		"as much as the quantum": {func() int64 { return 1_000 }, 1},
		"five times the quantum": {func() int64 { return 5_000 }, 1},
		"a tenth of it":          {func() int64 { return 100 }, 10},
		"from 100 to 5,000":      {tokenCosts(1, 100, 5_000), 10},
	} {
		t.Run(name, func(t *testing.T) {
			for at := int64(60_000); at < 1_200_000; at += testenv.Size[int64](970_000, 97_000) {
				d := newDRRRig(t, quantumTickets)
				for _, tenant := range []string{
					"A", "B", "C", "D", "E", "F", "G", "H", "I", "J", "K",
				} {
					d.weight(cell.TenantID(tenant), cell.WeightDefault)
				}
				jobs := tickets(c.cost, at, at+1)
				last := serveAll(t, d, jobs, 4)
				first := map[string]*workloadJob{}
				for _, p := range jobs {
					if p.tenant != "A" {
						first[p.tenant] = p
					}
				}
				for other, p := range first {
					before := 0
					for _, a := range jobs {
						if a.tenant == "A" && a.started >= p.at && a.started < p.started {
							before++
						}
					}
					if before > c.before {
						t.Errorf("%s arrives at %d and starts after %d of A's tickets, at most %d",
							other, p.at, before, c.before)
					}
				}
				// Four servers handle 902 tickets of eight seconds each. None is idle after the
				// fourth ticket arrives.
				if late := jobs[3].at; last > 902*8_000/4+late+8_000 {
					t.Errorf("all is done at %d", last)
				}
			}
		})
	}
}

// tokenCosts returns a source of costs spread evenly over the orders of magnitude between two.
func tokenCosts(seed uint64, least, most float64) func() int64 {
	rng := rand.New(rand.NewPCG(seed, 0))
	return func() int64 { return int64(math.Round(least * math.Pow(most/least, rng.Float64()))) }
}
