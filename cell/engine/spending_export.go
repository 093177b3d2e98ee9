package engine

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

const (
	// previewKeysMax limits the budget keys in an export before the fence. Such exports are
	// frequent, and the one after the fence replaces them with all keys.
	previewKeysMax = 2000
	// exportedStartsMax limits the window steps of all exported accounts, beyond one for each. With
	// the limits of a [budget.Ledger], it keeps the record within the size of one import.
	exportedStartsMax = 50_000
)

// exportSpending returns the tenant's accounts whose usage still counts. If there are many, their
// oldest starts are merged into a later one, so units may count for longer but never for less.
func (s *State) exportSpending(l *Lane) (all []spent) {
	for a, w := range l.Tenant.Spending {
		wanted := l.Mode == cell.ModeFenced || a.Key == "" || len(all) < previewKeysMax
		if wanted && !s.accountIdle(a, w) {
			all = append(all, spent{a, slices.Clone(w.Starts())})
		}
	}
	for i := range all {
		all[i].starts = mergeOldest(all[i].starts, max(1, exportedStartsMax/len(all)))
	}
	return all
}

func mergeOldest(starts []budget.Start, most int) []budget.Start {
	for len(starts) > most {
		starts[1].Units += starts[0].Units
		starts = starts[1:]
	}
	return starts
}

// accountNeedsChunk reports whether the lane's account is too large to follow other records.
func (l *Lane) accountNeedsChunk() bool {
	spending := l.Tenant.spending
	return l.Mode == cell.ModeFenced && spending != nil && spending.Len() > previewKeysMax
}
