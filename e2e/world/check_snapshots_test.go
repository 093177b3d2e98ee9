package world

import (
	"flag"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/engine/enginetest"
)

// The check takes time in proportion to the state, so it covers a sample of the entries, and all
// entries of the first seeds.
var snapshotsEvery = flag.Uint64("world.snapshots", 32,
	"apply every `n`th entry of a cell during a snapshot, and replay it on that snapshot")

const fullyCheckedSeeds = 3

// applyChecked applies an entry to the model's replica of a cell.
func (m *model) applyChecked(
	id cell.ID, index uint64, e *engine.Entry, observe engine.Observer,
) engine.Applied {
	s := m.cells[id]
	sampled := (index+m.seed)%max(1, *snapshotsEvery) == 0
	if !sampled && (m.seed > fullyCheckedSeeds || m.plain) {
		return s.ApplyObserved(index, e, observe)
	}

	applied, err := enginetest.Apply(s, index, e, observe)
	if err != nil {
		m.fail("a snapshot holds the state at its index", "%s: %v", id, err)
	}
	return applied
}
