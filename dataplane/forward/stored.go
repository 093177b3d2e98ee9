package forward

import (
	"slices"

	"github.com/fairlead/fairlead/dataplane/route"
)

// resumeIndex returns the index from which to watch the routes. A routes file that was written
// below feature level 6 lacks fields of its cells, which no delta would bring, so it needs a
// snapshot. The fields matter only among several cells.
func resumeIndex(t *route.Table) uint64 {
	incomplete := func(c route.Cell) bool { return c.Created == 0 }
	if cells := t.Cells(); len(cells) > 1 && slices.ContainsFunc(cells, incomplete) {
		return 0
	}
	return t.Index()
}
