package budget

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// Version orders what control tells cells. Restores comes first, because a restore takes control's
// count of changes back.
type Version struct{ Restores, Changes uint64 }

// After reports whether v is later than o.
func (v Version) After(o Version) bool {
	return cmp.Or(cmp.Compare(v.Restores, o.Restores), cmp.Compare(v.Changes, o.Changes)) > 0
}

// Share is a budget, and the units of its limit that one cell may use.
type Share struct {
	cell.Budget
	Units int64
}

// Need is what a job takes of the budget at an index of a Table.
type Need struct {
	Index int
	Units int64
}

// NeedsMax bounds a job's needs: its operation's and its own.
const NeedsMax = 2 * cell.BudgetsPerJobMax

// Table finds the budgets that a job takes units of. The zero value has none.
type Table struct {
	byID        map[string]int
	byOperation map[cell.Operation][]Need
}

// NewTable returns the table of some shares, whose indexes it uses.
func NewTable(shares []Share) Table {
	t := Table{byID: map[string]int{}, byOperation: map[cell.Operation][]Need{}}
	for i, s := range shares {
		t.byID[string(s.ID)] = i
		for name, units := range s.Operations.All() {
			op := cell.Operation(name)
			t.byOperation[op] = append(t.byOperation[op], Need{i, units})
		}
	}
	return t
}

// Index returns where a budget is; false when there is none of that id.
func (t *Table) Index(id string) (int, bool) {
	i, ok := t.byID[id]
	return i, ok
}

// Needs returns what a job of an operation takes that names some budgets itself, using the room of
// buf. Where both have a budget the larger counts, so that a sender cannot declare its way around
// the operator. Budgets that do not exist any more are left out.
func (t *Table) Needs(buf *[NeedsMax]Need, op cell.Operation, named cell.Units) []Need {
	needs := append(buf[:0], t.byOperation[op]...)
	for id, units := range named.All() {
		i, ok := t.byID[id]
		if !ok {
			continue
		}
		if at := slices.IndexFunc(needs, func(n Need) bool { return n.Index == i }); at >= 0 {
			needs[at].Units = max(needs[at].Units, units)
		} else {
			needs = append(needs, Need{i, units})
		}
	}
	return needs
}
