package sched

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func (p *plant) startsOf(tenant cell.TenantID) (n int) {
	for _, r := range p.started {
		if r.Lane.Tenant == tenant {
			n++
		}
	}
	return n
}

// reservedPlant has a budget of 10 units, of which tenant b has reserved 3.
func reservedPlant(t *testing.T, limit string) *plant {
	p := newPlant(t, nil)
	p.checks = true
	for _, id := range []cell.TenantID{"a", "b"} {
		err := p.SetTenant(tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault, Epoch: 1})
		if err != nil {
			t.Fatal(err)
		}
	}
	p.hire(64, "op")
	p.fund("db", limit, nil, map[string]int32{"b": 3})
	return p
}

func TestReservedUnitsStayWithTheirTenant(t *testing.T) {
	for name, c := range map[string]struct {
		limit   string
		jobs    int
		units   cell.Units
		started int
	}{
		"one job names all units":        {"10", 1, "db=10", 0},
		"many jobs name one each":        {"10", 20, "db=1", 7},
		"one job names a day's units":    {"10/d", 1, "db=10", 0},
		"one job uses up the day's pace": {"10/d", 1, "db=7", 1},
	} {
		t.Run(name, func(t *testing.T) {
			p := reservedPlant(t, c.limit)
			p.submit(c.jobs, work("a", "op", c.units), 24*time.Hour)
			p.pass(time.Minute)
			p.submit(5, work("b", "op", "db=1"), 24*time.Hour)
			p.pass(time.Second)
			if p.startsOf("a") != c.started || p.startsOf("b") < 3 {
				t.Errorf("a started %d jobs and b %d, want %d and 3",
					p.startsOf("a"), p.startsOf("b"), c.started)
			}
		})
	}
}

// Units that a tenant frees go back to its reservation, although others have waited longer.
func TestReservedUnitsReturnToTheirTenant(t *testing.T) {
	for limit, d := range map[string]time.Duration{"10": time.Minute, "10/h": time.Hour} {
		p := reservedPlant(t, limit)
		p.submit(100, work("a", "op", "db=1"), 24*time.Hour)
		p.pass(2 * d)
		p.submit(100, work("b", "op", "db=1"), d)
		p.pass(3*d + time.Second)
		if p.startsOf("b") < 12 {
			t.Errorf("%s: b started %d jobs, want 3 in each of 4 rounds", limit, p.startsOf("b"))
		}
	}
}

func TestATenantsOwnReservationIsNotInItsWay(t *testing.T) {
	p := reservedPlant(t, "10")
	p.submit(1, work("a", "op", "db=2"), time.Minute)
	p.pass(time.Second)
	p.submit(1, work("b", "op", "db=10"), time.Minute)
	p.pass(time.Minute)
	if p.startsOf("b") != 1 {
		t.Error("a job that takes its tenant's reservation and all other units did not start")
	}
}

func TestReservationFollowsItsTenant(t *testing.T) {
	p := reservedPlant(t, "10")
	for _, class := range cell.Classes() {
		p.Suspend(cell.Lane{Tenant: "b", Class: class})
	}
	p.submit(20, work("a", "op", "db=1"), time.Hour)
	p.pass(time.Second)
	if p.startsOf("a") != 10 {
		t.Errorf("%d jobs run on a share of 10, and b is in another cell", p.startsOf("a"))
	}
}
