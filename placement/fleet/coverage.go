package fleet

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// pinnedMemory is how long pinned workers count after the last one has stopped. A deploy or a
// weekend without them must not make all cells look alike.
const pinnedMemory = 7 * 24 * time.Hour

// uncovered returns Staffing.Uncovered. It does not compare the offers of live workers, which say
// nothing of stopped workers or unstaffed groups.
func (f *Fleet) uncovered(c *cellState) (ids []cell.ID) {
	pinned := func(c *cellState) bool { return within(f.updated, c.pinnedSeen, pinnedMemory) }

	for _, other := range f.cells {
		admitsAll := Eligible(c.Labels, other.Labels, len(f.cells))
		if other != c && (pinned(c) || pinned(other) || !admitsAll) {
			ids = append(ids, other.ID)
		}
	}
	return ids
}
