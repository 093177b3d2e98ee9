package sched

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Ten uneven tenants need half of the slots, so the larger ones often have more than two jobs.
func TestSteadyTenantsWaitLessThanWithFairTurnsAlone(t *testing.T) {
	p95 := func(isolation Isolation, mean time.Duration) time.Duration {
		sim := newSimulation(t, func(c *Config) {
			c.Isolation = isolation
		})
		sim.addWorker(16, "generate")
		random := rand.New(rand.NewPCG(1, 1))
		zipf := rand.NewZipf(random, 1.1, 2, 9)
		submit := func(tenant cell.TenantID) {
			sim.submit(1, batchJob(tenant, "generate"),
				time.Duration(2*random.Float64()*float64(mean)))
		}
		for range 1200 {
			submit("flood")
		}
		for range 1000 {
			submit(cell.TenantID(fmt.Sprint("steady", zipf.Uint64())))
			sim.runFor(time.Duration(random.ExpFloat64() * float64(mean) / 8))
		}
		sim.check()
		var waits []time.Duration
		for _, r := range sim.started {
			if r.Lane.Tenant != "flood" {
				waits = append(waits, r.at.Sub(r.Created))
			}
		}
		slices.Sort(waits)
		return waits[len(waits)*95/100]
	}
	for _, mean := range []time.Duration{1500 * ms, 2500 * ms, 5 * time.Second} {
		if with, without := p95(IsolationBalanced, mean), p95(IsolationOff, mean); with > without {
			t.Errorf("jobs of %v wait %v with headroom, and %v without", mean, with, without)
		}
	}
}

// The tenant "steady" has two running jobs beside a flood, and then submits more.
func TestOnlyABurstTakesTheSlotsOfQuietTenants(t *testing.T) {
	for name, c := range map[string]struct {
		jobs                      int
		newcomer, strict, stalled bool
		wantStart                 bool
	}{
		"a burst":                   {jobs: 3, wantStart: true},
		"many jobs at once":         {jobs: 8},
		"a backlog":                 {jobs: burstSizeMax},
		"a newcomer":                {jobs: 1, newcomer: true},
		"strict isolation":          {jobs: 1, strict: true},
		"no job has ended recently": {jobs: 1, stalled: true},
	} {
		t.Run(name, func(t *testing.T) {
			sim := newSimulation(t, func(cfg *Config) {
				if c.strict {
					cfg.Isolation = IsolationStrict
				}
			})
			sim.checkEachStep = true
			sim.addWorker(16, "generate", "mail")
			sim.submit(1, batchJob("quiet", "mail"), ms)
			if !c.newcomer {
				sim.submit(1, batchJob("steady", "generate"), 3*time.Second)
			}
			sim.runFor(4 * time.Second)
			sim.submit(quietJobs, batchJob("steady", "generate"), time.Hour)
			for i := range 100 {
				sim.submit(1, batchJob("flood", "generate"), time.Duration(3000+i%7*300)*ms)
			}
			sim.submit(100, batchJob("flood", "generate"), time.Hour)
			sim.runFor(20*time.Second + 50*ms)
			if c.stalled {
				sim.runFor(time.Minute)
			}
			before := sim.startCount("steady")
			sim.submit(c.jobs, batchJob("steady", "generate"), time.Hour)
			sim.runFor(ms)
			if started := sim.startCount("steady") > before; started != c.wantStart {
				t.Errorf("a job started at once: %t, want %t", started, c.wantStart)
			}
			sim.submit(1, batchJob("quiet", "mail"), ms)
			sim.runFor(ms)
			if sim.startCount("mail") != 2 {
				t.Error("no slot was left for a short job")
			}
		})
	}
}

// The target wait is one second. Offer sets 0 and 1 are the workers', set 2 has other workers, and
// set 3 has none left.
func TestFreedSoon(t *testing.T) {
	// Half of the operation's runs are not short.
	cycling := func(sets uint64, borderline bool, gaps ...time.Duration) *operation {
		op := &operation{sets: sets}
		op.turnover = turnover{all: 64, longRuns: 32, cycling: true, borderline: borderline}
		for _, gap := range gaps {
			op.turnover.gaps.observe(gap)
		}
		return op
	}
	const gap = time.Second / 8
	rare := cycling(0b1, false, time.Second)
	for name, c := range map[string]struct {
		operations []*operation
		want       int64
	}{
		"nothing cycles":              {nil, 0},
		"only long runs count":        {[]*operation{cycling(0b1, false, gap)}, 4},
		"all borderline runs count":   {[]*operation{cycling(0b1, true, gap)}, 8},
		"a wave counts once":          {[]*operation{cycling(0b1, true, ms, ms, ms, 400*ms)}, 2},
		"half a slot is none":         {[]*operation{rare}, 0},
		"fractions add up":            {[]*operation{rare, rare}, 1},
		"workers of one class":        {[]*operation{cycling(0b11, false, gap)}, 4},
		"other workers run it too":    {[]*operation{cycling(0b101, false, gap)}, 0},
		"the other workers have left": {[]*operation{cycling(0b1001, false, gap)}, 4},
	} {
		s := &Scheduler{cfg: DefaultConfig()}
		s.offers.live = 0b111
		s.headroom.cycling = c.operations
		if got := s.freedSoon(workers{both: 0b1, one: 0b10}); got != c.want {
			t.Errorf("%s: got %d slots, want %d", name, got, c.want)
		}
	}
}
