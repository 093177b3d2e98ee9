package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// splitPair is two cells, between which tenant a is split by hand. Each one's lane is the class that
// it serves after switchBatch.
type splitPair struct{ source, target *manualMigration }

func newSplitPair(t *testing.T) splitPair {
	source := newManualMigration(t)
	target := *source
	target.simulation = newSimulation(t, testConfig(), engine.DefaultLimits(), 2)
	target.plans, target.names = source.plans, source.names
	target.ids = 1 << 20 // so that job IDs differ from those of the source
	source.lane.Class = cell.ClassInteractive

	for _, m := range []*manualMigration{source, &target} {
		m.worker("w", 4, 0).start()
	}
	return splitPair{source, &target}
}

func (m *manualMigration) mustMove(move *Move) {
	m.t.Helper()
	if err := m.do(&Call{Move: move}).Move.Result.Err; err != nil {
		m.t.Fatal(err)
	}
}

// follow brings this cell's copy of a lane up to date.
func (m *manualMigration) follow(owner *manualMigration, lane cell.Lane) {
	m.t.Helper()
	for {
		begin := m.state.Lane(lane).Cursor
		records, _, end, err := owner.state.Export(lane, begin, 1<<16, 100)
		if err != nil {
			m.t.Fatal(err)
		}
		if end == begin {
			return
		}

		m.mustMove(&Move{Fact: &engine.ImportFact{
			Lane: lane, Move: m.move, Begin: begin, End: end, Records: records.Bytes,
		}})
	}
}

func (p splitPair) switchBatch() {
	source, target := *p.source, p.target
	policy := tenancy.TenantPolicy{Tenant: "a", Weight: 1000, Epoch: 1}
	for _, lane := range []cell.Lane{source.lane, target.lane} {
		stage := &engine.StageFact{Lane: lane, Policy: policy, Move: source.move, Epoch: 1}
		target.mustMove(&Move{Fact: stage})
		source.mustMove(&Move{Fact: &engine.TrackFact{Lane: lane, Move: source.move}})
		target.follow(&source, lane)
	}

	source.lane = target.lane
	source.mode(cell.ModeFenced)
	target.follow(&source, target.lane)
	target.epoch = source.epoch // both cells get the epoch of the commit
	target.mode(cell.ModeOpen)
	source.mode(cell.ModeStandby)
}

// Neither class has used the key before, and neither cell hears of the other's job, because copying
// stops without the control plane.
func TestFirstUseOfAKeyHoldsWithoutCopying(t *testing.T) {
	for _, election := range []bool{false, true} {
		p := newSplitPair(t)
		p.switchBatch()
		if election {
			p.source.restart()
			p.target.restart()
		}

		batch, interactive := p.target.withKey(accountKey()), p.source.withKey(accountKey())
		p.target.runFor(time.Minute)
		p.source.runFor(time.Minute)
		if batch.started != 0 || interactive.started == 0 {
			t.Errorf("election %t: the jobs start at %v and %v, want only the interactive one",
				election, batch.started, interactive.started)
		}
	}
}

func TestInteractiveKeysDoNotWaitInASplit(t *testing.T) {
	p := newSplitPair(t)
	p.switchBatch()
	p.target.withKey(accountKey())
	p.target.runFor(5 * time.Second)
	p.source.follow(p.target, p.target.lane)

	interactive := p.source.withKey(accountKey())
	p.source.runFor(time.Minute)
	if interactive.started == 0 {
		t.Error("the interactive job waits for the second switch")
	}
}

func TestSourceDoesNotWaitForKeysUsedBeforeTheSplit(t *testing.T) {
	p := newSplitPair(t)
	batch := *p.source
	batch.lane = p.target.lane
	batch.withKey(accountKey())
	p.source.runFor(5 * time.Second)
	p.switchBatch()
	p.source.restart()

	interactive := p.source.withKey(accountKey())
	p.source.runFor(time.Minute)
	if interactive.started == 0 {
		t.Error("the interactive job waits, although the target has started nothing")
	}
}
