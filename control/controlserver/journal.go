package controlserver

import (
	"slices"
	"sort"
)

// touchKind is the kind of route that a command may have changed.
type touchKind uint8

const (
	touchKey touchKind = iota + 1
	touchTenant
	touchCell
	touchControl // the control agents, or the feature level
)

// journalEntry names a route that the log entry at index may have changed.
type journalEntry struct {
	index uint64
	kind  touchKind
	id    string
}

// journalMax limits the journal to a few megabytes, which covers the time a gateway needs to switch
// agents. A watcher that is further behind is sent all routes.
const journalMax = 1 << 16

// journal records which routes the latest log entries touched, so that the difference between two
// generations is found without scanning either. Only the log's goroutine writes to it, and
// [journal.since] returns a part that no longer changes.
type journal struct {
	// floor is the index up to which nothing is recorded.
	floor   uint64
	entries []journalEntry // sorted by index
}

// add records that the log entry at index touched a route.
func (j journal) add(index uint64, kind touchKind, id string) journal {
	if len(j.entries) >= 2*journalMax {
		cut := len(j.entries) - journalMax
		// Never split a log entry
		for cut < len(j.entries) && j.entries[cut].index == j.entries[cut-1].index {
			cut++
		}
		// The entries are copied because published generations share the old slice.
		j.floor, j.entries = j.entries[cut-1].index, slices.Clone(j.entries[cut:])
	}
	j.entries = append(j.entries, journalEntry{index, kind, id})
	return j
}

// since returns the routes touched after index, or false if the journal does not reach back that
// far.
func (j journal) since(index uint64) ([]journalEntry, bool) {
	if index < j.floor {
		return nil, false
	}
	at := sort.Search(len(j.entries), func(i int) bool { return j.entries[i].index > index })
	return j.entries[at:], true
}
