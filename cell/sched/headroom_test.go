package sched

import (
	"testing"
	"time"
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
