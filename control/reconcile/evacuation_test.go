package reconcile

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement"
)

// twoCells returns the cells x and y, of 100 slots each. Their tenants each need the given compute.
func twoCells(t *testing.T, inX, inY int, need cell.Rate) *cluster {
	t.Helper()
	return twoCellsAt(t, cell.LevelMin, inX, inY, need)
}

func twoCellsAt(t *testing.T, level, inX, inY int, need cell.Rate) *cluster {
	t.Helper()
	c := newClusterAt(t, level)
	for _, line := range []string{"cell x", "cell y", "agents x1 of=x", "agents y1 of=y", "do", "do"} {
		c.command(t, line)
	}

	for i := range inX + inY {
		home, _ := c.view().Cell("x")
		if i >= inX {
			home, _ = c.view().Cell("y")
		}
		id := cell.TenantID(fmt.Sprintf("t%04d", i))
		c.apply(command.CreateTenant{Tenant: id, Rules: placement.Rules{ComputeMin: need}, Time: c.now})
		d := placement.Decision{Tenant: id, Target: home.ID, Generation: home.Generation}
		c.apply(Assign(c.view(), d, c.now))
	}
	return c
}

// second lets a second pass, and carries out a step.
func (c *cluster) second() {
	c.advanceTime(time.Second)
	for _, a := range c.step() {
		c.do(a)
	}
}

func (c *cluster) hold(tenant cell.TenantID, kind migrate.HoldKind) {
	m, _ := c.view().MigrationOf(tenant)
	c.apply(command.AdvanceMigration{ID: m.ID, Expect: m.Generation, Event: migrate.Event{
		Kind: migrate.EventHold, Attempt: m.Attempt, Why: kind.Text("test"), Time: c.now,
	}})
}

func TestPlannedMovesPassTheCapacityGate(t *testing.T) {
	for _, test := range []struct {
		tenants int
		slots   cell.Rate
	}{{1, 38}, {2, 19}, {1, 45}, {5, 9}} {
		c := twoCells(t, test.tenants, test.tenants, test.slots*cell.Unit)
		c.command(t, "evacuate x")
		c.second()
		if n := c.view().LiveMigrationsCount(); n != test.tenants {
			t.Fatalf("%+v: %d moves were planned", test, n)
		}

		snapshot := Snapshot(c.view(), c.seen, c.now, c.cfg)
		for m := range c.view().LiveMigrations() {
			for _, m.Lanes[0].Phase = range []migrate.Phase{migrate.AtSource, migrate.Observing} {
				for _, m.Reason = range []string{"evacuate", "rebalance", "return", "whale"} {
					if g := CapacityGate(c.view(), snapshot, &m.Record); g.Verdict != migrate.Pass {
						t.Errorf("%+v, %s: %s", test, m.Reason, g.Evidence)
					}
				}
			}
		}

		c.command(t, "update y compute=80")
		m, _ := c.view().MigrationOf("t0000")
		if g := CapacityGate(c.view(), snapshot, &m.Record); g.Verdict != migrate.Fail {
			t.Errorf("%+v: the gate passes although the target has shrunk: %s", test, g.Evidence)
		}
	}
}

// A move that is held midway can leave its tenant in two cells, with half of its limits in each.
func TestHeldMovesCountOnceTheyHaveCopied(t *testing.T) {
	const tenants = 2 * EvacuationsMax
	for reached, want := range map[string]int{"admitted": tenants, "ramping": EvacuationsMax} {
		c := twoCells(t, tenants, 0, 0)
		c.command(t, "evacuate x")
		for range 30 {
			c.second()
			for _, m := range Underway(c.view()) {
				c.advance(m.Tenant, reached)
				c.hold(m.Tenant, migrate.HoldGate)
			}
		}

		if n := c.view().LiveMigrationsCount(); n != want {
			t.Errorf("held while %s: %d moves have started, want %d", reached, n, want)
		}
	}
}

func TestPausedMoveStopsAnEvacuation(t *testing.T) {
	c := twoCells(t, EvacuationsMax, 0, 0)
	c.command(t, "evacuate x")
	c.second()
	c.advance("t0000", "ramping")
	c.hold("t0000", migrate.HoldOperator)

	if starts := Evacuations(c.view(), c.seen, c.now, c.cfg, "x"); len(starts) > 0 {
		t.Errorf("%d further moves start", len(starts))
	}
}
