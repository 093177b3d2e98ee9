package reconcile

import (
	"bytes"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement"
)

func (c *cluster) evacuateWithin(window time.Duration) {
	c.apply(command.SetCellPhase{
		Cell: "x", Phase: placement.PhaseCordoned, Evacuate: true, RollbackWindow: window, Time: c.now,
	})
}

func (c *cluster) progress() Evacuation { return EvacuationOf(c.view(), c.now, c.cfg, "x", 0) }

// drive advances the migrations as if each took the given time until its cutover.
func (c *cluster) drive(takes time.Duration) {
	for m := range c.view().LiveMigrations() {
		switch age := c.now.Sub(m.Entered); {
		case m.State == migrate.Declared && age >= takes:
			c.advance(m.Tenant, "cut_over")
		case m.State == migrate.CutOver && age >= m.Options.RollbackWindow:
			c.advance(m.Tenant, "draining")
		case m.State == migrate.Draining && age >= m.Options.WipeDelay(c.cfg.WipeDelay):
			c.advance(m.Tenant, "released")
		}
	}
}

func TestEvacuationMeetsItsEstimate(t *testing.T) {
	for _, test := range []struct {
		tenants           int
		window, takes, at time.Duration
		limited           bool
	}{
		{tenants: 1100, window: 2 * time.Minute, takes: 6 * time.Second, limited: true},
		{tenants: 300, window: 10 * time.Second, takes: 6 * time.Second},
		{tenants: 500, window: 10 * time.Second, takes: 19 * time.Second, at: time.Minute},
	} {
		c := twoCells(t, test.tenants, 0, 0)
		began, estimate := c.now, EvacuationOf(c.view(), c.now, c.cfg, "x", test.window)
		c.evacuateWithin(test.window)

		for c.second(); c.view().LiveMigrationsCount() > 0; c.second() {
			if n := c.view().LiveMigrationsCount(); n > state.MigrationsLiveMax-100 {
				t.Fatalf("%d live migrations leave too few for an operator", n)
			}
			c.drive(test.takes)
			if c.now.Sub(began) == test.at {
				estimate = c.progress()
			}
		}

		took, promised := c.now.Sub(began), estimate.DeletableAt.Sub(began)
		if (took-promised).Abs() > took/5 || estimate.WindowLimited != test.limited {
			t.Errorf("%+v: took %v instead of %v: %+v", test, took, promised, estimate)
		}
		if p := c.progress(); p.Moved != test.tenants || p.Left != 0 || p.DeletableAt != c.now {
			t.Errorf("%+v: the evacuation ends with %+v", test, p)
		}
		c.command(t, "delete x")
	}
}

func TestEstimateCopiesLargeTenantsInTurn(t *testing.T) {
	c := twoCells(t, 3, 0, 0)
	e := EvacuationOf(c.view(), c.now, c.cfg, "x", 0,
		placement.Decision{Tenant: "t0000", Bytes: 1 << 30},
		placement.Decision{Tenant: "t0001", Bytes: 1 << 30})

	kept := e.DeletableAt.Sub(c.now) - e.Remaining
	if e.Remaining < 128*time.Second || e.Remaining > 3*time.Minute || kept != 70*time.Minute {
		t.Errorf("2 GiB at 16 MiB/s take %v, and are kept for %v", e.Remaining, kept)
	}
}

func TestProgressAndResuming(t *testing.T) {
	t.Run("today", func(t *testing.T) { checkProgressAndResuming(t, cell.LevelMin) })
	t.Run("stored without its beginning", func(t *testing.T) { checkProgressAndResuming(t, 11) })
}

// checkProgressAndResuming evacuates a cell from a time at which the cluster had the level.
func checkProgressAndResuming(t *testing.T, level int) {
	c := twoCellsAt(t, level, 5, 0, 0)
	c.command(t, "evacuate x")
	c.apply(command.SetFeatureLevel{Level: cell.LevelMin, Time: c.now})
	c.second()
	c.advance("t0000", "cut_over")
	c.hold("t0001", migrate.HoldFences)
	c.hold("t0002", migrate.HoldOperator)
	c.hold("t0003", migrate.HoldDigest)

	if p := c.progress(); p.Moved != 1 || p.Left != 4 || p.Moving != 1 || p.Held != 3 {
		t.Errorf("the progress is %+v", p)
	}
	if held := Resumable(c.view(), "x"); len(held) != 1 || held[0].Tenant != "t0001" {
		t.Errorf("%d moves would be resumed, but only that of t0001 may be", len(held))
	}
	if home, _ := c.view().Cell("x"); (home.Evacuation.Since != 0) != (level == cell.LevelMin) {
		t.Errorf("the cell's row has %+v", home.Evacuation)
	}
}

func TestWindowAppliesToTheEvacuationsMoves(t *testing.T) {
	c := twoCells(t, 2, 0, 0)
	check := func(tenant cell.TenantID, window, wipe time.Duration) {
		t.Helper()
		m, _ := c.view().MigrationOf(tenant)
		if o := m.Options; o.RollbackWindow != window || o.WipeDelay(c.cfg.WipeDelay) != wipe {
			t.Errorf("%s has %+v, want a window of %v and a wipe after %v", tenant, o, window, wipe)
		}
	}
	c.command(t, "migrate t0000 to=y")
	c.evacuateWithin(0)
	c.second()
	c.advance("t0001", "cut_over")
	check("t0001", time.Hour, 10*time.Minute)

	c.evacuateWithin(time.Minute)
	c.evacuateWithin(0)
	var snapshot bytes.Buffer
	_, err := c.view().WriteTo(&snapshot)
	if err == nil {
		c.state, err = state.RestoreWith(&snapshot, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	check("t0001", time.Minute, time.Minute)
	check("t0000", 24*time.Hour, 10*time.Minute)
	if p := c.progress(); p.RollbackWindow != time.Minute || p.Moved != 1 || p.Since == 0 {
		t.Errorf("after a snapshot, the progress is %+v", p)
	}

	c.command(t, "phase x open")
	if p := c.progress(); p.RollbackWindow != time.Hour || p.Moved != 0 {
		t.Errorf("the next evacuation would inherit %+v", p)
	}
}

// A tenant cannot leave until the migration that brought it has ended.
func TestEstimateWaitsForMovesIntoTheCell(t *testing.T) {
	for reached, want := range map[string]time.Duration{
		"ready":    0, // the evacuation aborts it
		"cut_over": 24*time.Hour + 10*time.Minute,
		"draining": 10 * time.Minute,
	} {
		c := twoCells(t, 1, 1, 0)
		c.command(t, "migrate t0001 to=x")
		c.advance("t0001", reached)

		e := c.progress()
		kept := e.DeletableAt.Sub(c.now) - e.Remaining
		if e.Remaining.Truncate(time.Minute) != want || kept != 70*time.Minute {
			t.Errorf("%s: the moves take %v instead of %v, and are kept for %v",
				reached, e.Remaining, want, kept)
		}
	}
}

func TestEstimateWaitsAfterAnAbortedMove(t *testing.T) {
	c := twoCells(t, 1, 0, 0)
	c.command(t, "evacuate x")
	c.second()
	c.advance("t0000", "aborted")
	c.advanceTime(time.Minute)

	if e := c.progress(); e.Remaining.Truncate(time.Minute) != retryAfter-time.Minute {
		t.Errorf("the move takes %v, but is repeated only after %v", e.Remaining, retryAfter)
	}
}
