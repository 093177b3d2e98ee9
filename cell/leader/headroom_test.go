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
	before := m.lead.Query().Use(cell.ClassBatch).Used
	for _, mode := range []cell.Mode{cell.ModeFenced, cell.ModeStandby, cell.ModeOpen} {
		m.mode(mode)
	}
	m.runFor(time.Minute)
	if after := m.lead.Query().Use(cell.ClassBatch).Used; before != 7 || after != 7 {
		t.Errorf("the flood holds %d of 8 slots and then %d, want 7", before, after)
	}
}

func TestNewLeaderKeepsTheHeadroom(t *testing.T) {
	m := newManualMigration(t)
	m.cfg.Sched = sched.DefaultConfig()
	m.restart()
	m.worker("first", 12, 0).start()
	m.worker("second", 12, 0).start()
	for range 5 {
		m.submit(job{tenant: "b", class: cell.ClassBatch, run: 5 * time.Second})
	}
	m.runFor(10 * time.Second)
	for range 150 {
		m.one(20 * time.Second)
	}
	m.runFor(10 * time.Second)

	before := m.lead.Query().Use(cell.ClassBatch).Used
	m.restart()
	m.runFor(45 * time.Second)
	if after := m.lead.Query().Use(cell.ClassBatch).Used; before > 19 || after != before {
		t.Errorf("the flood holds %d of 24 slots and then %d, want at most 19 throughout", before, after)
	}
}
