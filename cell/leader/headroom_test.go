package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
)

// A restore or a rollback adopts the leases of workers that are already connected. Their slots must
// still count as busy.
func TestReopenedLaneLeavesTheHeldSlotFree(t *testing.T) {
	m := newManualMigration(t)
	m.cfg.Sched = sched.DefaultConfig()
	m.restart()
	for range 20 {
		m.one(time.Hour)
	}
	m.worker("w", 8, 0).start()
	m.runFor(time.Minute)
	before := m.lead.Use(cell.ClassBatch).Used
	for _, mode := range []cell.Mode{cell.ModeFenced, cell.ModeStandby, cell.ModeOpen} {
		m.mode(mode)
	}
	m.runFor(time.Minute)
	if after := m.lead.Use(cell.ClassBatch).Used; before != 7 || after != 7 {
		t.Errorf("the flood holds %d of 8 slots and then %d, want 7", before, after)
	}
}
