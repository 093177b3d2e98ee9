package sched

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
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
	p := newPlant(t, func(c *Config) { *c = DefaultConfig() })
	p.checks = true
	p.hire(16, "export")
	p.policy(tenancy.TenantPolicy{
		Tenant: "gold", Weight: cell.WeightDefault, Epoch: 1, Reservation: [2]cell.Rate{0, 4 * slotRate},
	})
	p.submitOneByOne(30 * time.Second)
	for _, tenant := range []cell.TenantID{"a", "b", "c", "d"} {
		p.submit(1, work(tenant, "export"), 30*time.Second)
		p.pass(ms)
	}
	p.submit(8, work("gold", "export"), 30*time.Second)
	p.pass(time.Second)
	if got := p.count("gold"); got != 4 {
		t.Errorf("%d jobs started in 4 reserved slots", got)
	}
}
