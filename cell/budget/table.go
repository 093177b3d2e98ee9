package budget

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// Version orders the control plane's updates to cells. Restores is compared first, because a
// restore rolls back the count of changes.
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

// Need is the units that a job takes from the budget at an index of a Table.
type Need struct {
	Index int
	// Units is the larger of Default, the units of the job's operation, and Declared, the units
	// that the job names.
	Units, Default, Declared int64
	// Key is the job's key in a budget that applies per key. Jobs without one share the empty key.
	Key string
}

// NeedsMax limits a job's needs: those of its operation plus its own.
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
			need := Need{Index: i, Units: units, Default: units}
			t.byOperation[op] = append(t.byOperation[op], need)
		}
	}
	return t
}

// Index returns a budget's index, or false if the ID is unknown.
func (t *Table) Index(id string) (int, bool) {
	i, ok := t.byID[id]
	return i, ok
}

// Needs returns the needs of a job, from its operation and the budgets that it names, using buf for
// storage. If both give the same budget, the larger amount counts, so that a submitter cannot
// undercut the operator's setting. Deleted budgets are omitted.
func (t *Table) Needs(buf *[NeedsMax]Need, op cell.Operation, named cell.Units) []Need {
	needs := append(buf[:0], t.byOperation[op]...)
	for name, units := range named.All() {
		id, key := cell.SplitBudgetKey(name)
		i, ok := t.byID[id]
		if !ok {
			continue
		}

		at := slices.IndexFunc(needs, func(n Need) bool { return n.Index == i })
		if at < 0 {
			at, needs = len(needs), append(needs, Need{Index: i})
		}

		n := &needs[at]
		n.Units, n.Declared, n.Key = max(n.Units, units), units, key
	}
	return needs
}

// MeanScale is the number of steps per unit in a learned mean.
const MeanScale = 1000

// MeanName returns the name under which a tenant's mean usage of a resource by an operation is kept
// among its cost estimates. No operation can have that name.
func MeanName(op cell.Operation, r cell.Resource) cell.Operation {
	return op + "/" + cell.Operation(r.String())
}

// OperationOf returns the operation of a [MeanName], and any other name unchanged.
func OperationOf(name cell.Operation) cell.Operation {
	op, _, _ := strings.Cut(string(name), "/")
	return cell.Operation(op)
}

// IsMeanName reports whether name is the [MeanName] of some operation for a resource.
func IsMeanName(name cell.Operation, r cell.Resource) bool {
	return strings.HasSuffix(string(name), string(MeanName("", r)))
}

// UnitsOf converts the usage of a resource to whole units, rounded up. used may be nil.
func UnitsOf(used *cell.Resources, r cell.Resource) int64 {
	if used == nil {
		return 0
	}
	return min((used[r]+cell.Unit-1)/cell.Unit, cell.BudgetUnitsMax)
}
