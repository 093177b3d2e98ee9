package sched

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// submitOneByOne submits a hundred jobs, and dispatches after each.
func (p *plant) submitOneByOne(run time.Duration) {
	for range 100 {
		p.submit(1, work("loud", "export"), run)
		p.pass(5 * ms)
	}
}

func TestFloodOfSingleJobsLeavesASlot(t *testing.T) {
	p := newPlant(t, func(c *Config) { *c = DefaultConfig() })
	p.checks = true
	p.hire(16, "export", "mail")
	p.Remove(p.submit(1, work("quiet", "mail"), ms)) // creates the tenant
	p.submitOneByOne(30 * time.Second)
	if len(p.running) != 15 {
		t.Errorf("the flood holds %d of 16 slots, want 15", len(p.running))
	}
	for i := range 100 {
		p.submit(1, urgent(work("quiet", "mail")), 100*ms)
		p.pass(ms)
		if p.count("quiet") != i+1 {
			t.Fatalf("quiet job %d did not start at once", i)
		}
		p.pass(time.Second)
	}
}

func TestFloodOfSingleJobsUsesEverySlotIfHarmless(t *testing.T) {
	for name, c := range map[string]struct {
		isolation    Isolation
		alone, short bool
	}{
		"only tenant":      {isolation: IsolationBalanced, alone: true},
		"known short jobs": {isolation: IsolationBalanced, short: true},
		"isolation off":    {isolation: IsolationOff},
	} {
		p := newPlant(t, func(cfg *Config) {
			*cfg = DefaultConfig()
			cfg.Isolation = c.isolation
		})
		p.hire(16, "export")
		if !c.alone {
			p.Remove(p.submit(1, work("quiet", "export"), ms))
		}
		run := 30 * time.Second
		if c.short {
			run = time.Second
			p.submit(1, work("loud", "export"), run)
			p.pass(2 * run)
		}
		p.submitOneByOne(run)
		if len(p.running) != 16 {
			t.Errorf("%s: %d of 16 slots are busy", name, len(p.running))
		}
	}
}

// Another tenant's short job must not take away the slot for a newcomer's long job.
func TestNewcomerStartsAfterAShortJob(t *testing.T) {
	for _, floodFirst := range []bool{true, false} {
		p := newPlant(t, func(c *Config) { *c = DefaultConfig() })
		p.checks = true
		p.hire(16, "export", "mail")
		p.Remove(p.submit(1, work("quiet", "mail"), ms)) // creates the tenant
		if floodFirst {
			p.submitOneByOne(30 * time.Second)
		}
		p.submit(1, urgent(work("quiet", "mail")), 100*ms)
		p.pass(time.Second)
		p.submit(100, work("loud", "export"), 30*time.Second)
		p.pass(time.Second)
		p.submit(1, work("newcomer", "export"), 30*time.Second)
		p.pass(ms)
		if p.count("newcomer") != 1 {
			t.Errorf("flood first %t: the newcomer's job waits", floodFirst)
		}
	}
}

func TestQuietJobsLeaveReservedSlotsFree(t *testing.T) {
	for _, c := range []struct{ slots, reserved, quiet int }{{16, 4, 1}, {16, 8, 1}, {8, 2, 0}} {
		p := newPlant(t, func(c *Config) { *c = DefaultConfig() })
		p.checks = true
		p.hire(c.slots, "export")
		p.policy(reserving("gold", cell.Rate(c.reserved)))
		p.submitOneByOne(30 * time.Second)
		for _, tenant := range []cell.TenantID{"a", "b", "c", "d"} {
			p.submit(1, work(tenant, "export"), 30*time.Second)
			p.pass(ms)
		}
		p.submit(8, work("gold", "export"), 30*time.Second)
		p.pass(time.Second)
		if gold, quiet := p.count("gold"), p.count("a"); gold != c.reserved || quiet < c.quiet {
			t.Errorf("%+v: %d reserved and %d quiet jobs started", c, gold, quiet)
		}
	}
}

// A new leader knows the running jobs before it knows their workers' operations.
func TestFirstWorkerOfANewLeaderKeepsItsSlot(t *testing.T) {
	p := newPlant(t, func(c *Config) { *c = DefaultConfig() })
	p.Remove(p.submit(1, work("quiet", "export"), ms)) // creates the tenant
	p.submit(100, work("loud", "export"), 30*time.Second)
	for n := range uint64(15) {
		p.Hold(Held{Job: id(1000 + n), Lane: laneOf("loud"), Operation: "export", Granted: p.now})
	}
	p.hire(1, "export")
	p.Resize(16, 16)
	p.pass(time.Second)
	p.submit(1, work("quiet", "export"), ms)
	p.pass(ms)
	if loud, quiet := p.count("loud"), p.count("quiet"); loud != 0 || quiet != 1 {
		t.Errorf("the last slot ran %d jobs of the flood and %d of the quiet tenant", loud, quiet)
	}
}

// quietWaits submits jobs of 100 ms for ten quiet tenants, and returns their p95 wait.
func (p *plant) quietWaits(jobs int, gap time.Duration) time.Duration {
	random := rand.New(rand.NewPCG(1, 1))
	for i := range jobs {
		p.submit(1, urgent(work(cell.TenantID(fmt.Sprint("quiet", i%10)), "mail")), 100*ms)
		p.pass(time.Duration(random.ExpFloat64() * float64(gap)))
	}
	p.pass(time.Second)
	var waits []time.Duration
	for _, r := range p.started {
		if r.Operation == "mail" {
			waits = append(waits, r.at.Sub(r.Created))
		}
	}
	slices.Sort(waits)
	return waits[jobs*95/100]
}

// Equal jobs finish together, so a full pool frees no slot for a whole run time.
func TestSlowBacklogsLeaveASlotWhileOthersArrive(t *testing.T) {
	for _, floods := range []int{1, 3} {
		for _, gap := range []time.Duration{100 * ms, 250 * ms, time.Second} {
			p := newPlant(t, func(c *Config) { *c = DefaultConfig() })
			p.hire(16, "export", "mail")
			for i := range floods {
				p.submit(3000/floods,
					work(cell.TenantID(fmt.Sprint("loud", i)), "export"), time.Second)
			}
			p.pass(5500 * ms)
			wait := p.quietWaits(int(time.Minute/gap), gap)
			p.check()
			if wait > 200*ms || len(p.running) != 15 {
				t.Errorf("%d floods, a job every %v: p95 wait %v with %d busy slots, want 200ms and 15",
					floods, gap, wait, len(p.running))
			}
			p.pass(time.Minute)
			if len(p.running) != 16 {
				t.Errorf("%d slots are busy a minute after the last quiet job", len(p.running))
			}
		}
	}
}

// A backlog of fast jobs keeps the pool full, so every slot that is freed is the last.
func TestSlowBacklogKeepsItsShareBesideAFastOne(t *testing.T) {
	p := newPlant(t, func(c *Config) { *c = DefaultConfig() })
	p.hire(16, "export", "mail", "resize")
	p.submit(1000, work("slow", "export"), time.Second)
	for i := range 5000 {
		p.submit(1, work("fast", "resize"), 100*ms+time.Duration(i)*time.Microsecond)
	}
	p.quietWaits(30, time.Second)
	if slow, fast := p.count("slow"), p.count("fast"); 11*slow < fast {
		t.Errorf("%d jobs of 1 s and %d of 0.1 s started, want equal slot time", slow, fast)
	}
}
