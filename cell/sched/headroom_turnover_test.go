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
		p := newPlant(t, func(c *Config) {
			*c = DefaultConfig()
			c.Isolation = isolation
		})
		p.hire(16, "generate")
		random := rand.New(rand.NewPCG(1, 1))
		zipf := rand.NewZipf(random, 1.1, 2, 9)
		submit := func(tenant cell.TenantID) {
			p.submit(1, work(tenant, "generate"), time.Duration(2*random.Float64()*float64(mean)))
		}
		for range 1200 {
			submit("flood")
		}
		for range 1000 {
			submit(cell.TenantID(fmt.Sprint("steady", zipf.Uint64())))
			p.pass(time.Duration(random.ExpFloat64() * float64(mean) / 8))
		}
		p.check()
		var waits []time.Duration
		for _, r := range p.started {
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
		"a burst":                   {jobs: burstSizeMax - quietJobs, wantStart: true},
		"a backlog":                 {jobs: burstSizeMax},
		"a newcomer":                {jobs: 1, newcomer: true},
		"strict isolation":          {jobs: 1, strict: true},
		"no job has ended recently": {jobs: 1, stalled: true},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlant(t, func(cfg *Config) {
				*cfg = DefaultConfig()
				if c.strict {
					cfg.Isolation = IsolationStrict
				}
			})
			p.checks = true
			p.hire(16, "generate", "mail")
			p.submit(1, work("quiet", "mail"), ms)
			if !c.newcomer {
				p.submit(1, work("steady", "generate"), 3*time.Second)
			}
			p.pass(4 * time.Second)
			p.submit(quietJobs, work("steady", "generate"), time.Hour)
			for i := range time.Duration(100) {
				p.submit(1, work("flood", "generate"), 3*time.Second+i%7*300*ms)
			}
			p.submit(100, work("flood", "generate"), time.Hour)
			p.pass(20*time.Second + 50*ms)
			if c.stalled {
				p.pass(time.Minute)
			}
			before := p.count("steady")
			p.submit(c.jobs, work("steady", "generate"), time.Hour)
			p.pass(ms)
			if started := p.count("steady") > before; started != c.wantStart {
				t.Errorf("a job started at once: %t, want %t", started, c.wantStart)
			}
			p.submit(1, work("quiet", "mail"), ms)
			p.pass(ms)
			if p.count("mail") != 2 {
				t.Error("no slot was left for a short job")
			}
		})
	}
}
