package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Jobs that run in a lane that has left still hold their units in the target cell. A source that
// restarts must not use those units before the control plane has divided the budget again.
func TestRestartedSourceCountsUnitsOfMovedJobs(t *testing.T) {
	w := budgetSimulation(t, "2", 1)
	m := &manualMigration{
		simulation: w, t: t, lane: cell.Lane{Tenant: "a", Class: cell.ClassBatch},
		move: cell.Move{Migration: "m", Attempt: 1}, epoch: 1,
	}
	w.worker("one", 8, 0).start()
	w.backlog(2, "a", time.Hour)
	w.runFor(time.Second)
	m.mode(cell.ModeFenced)
	m.mode(cell.ModeStandby)
	w.restart()
	w.worker("two", 8, 0).start()
	w.backlog(2, "b", time.Hour)
	w.runFor(time.Second)
	w.share(1, "2") // the division from before the move
	w.runFor(time.Second)
	if len(w.starts) != 2 {
		t.Fatalf("%d jobs run under a limit of 2", len(w.starts))
	}
	w.share(2, "4")
	w.runFor(time.Second)
	if len(w.starts) != 4 {
		t.Errorf("%d jobs run after a new division, want 4", len(w.starts))
	}
}
