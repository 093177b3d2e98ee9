package reconcile

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
)

// MayBePinned reports whether a pooled cell may have pinned workers, even if none is running.
func (o Observed) MayBePinned(c state.Cell) bool {
	return c.Kind == placement.KindPooled && o.mayHavePinnedWorkers(c)
}

func (o Observed) mayHavePinnedWorkers(c state.Cell) bool {
	seen := o.Staffing[c.ID].PinnedSeen
	if storage := o.Storage[c.ID]; storage != nil {
		seen = max(seen, storage.PinnedPoll)
	}

	return c.UnpinnedSince == 0 || seen > c.UnpinnedSince || o.Staffing[c.ID].Pinned > 0
}

// recordPinnedWorkers stores which cells have had pinned workers, so that later leaders know too.
// Only an operator clears that record, because a worker may be absent for any length of time.
// Leveling needs it for pooled cells, and cost reports for all.
func recordPinnedWorkers(v state.View, o Observed, now cell.Instant) (actions []Action) {
	for c := range v.Cells("") {
		if c.UnpinnedSince != 0 && o.mayHavePinnedWorkers(c) {
			update := command.UpdateCell{Cell: c.ID, PinnedWorkers: new(true), Time: now}
			actions = append(actions, Propose{update})
		}
	}
	return actions
}
