package measure

import (
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// labels decides which operations of a class have counters of their own. An operation loses them
// only when another needs the place, because Prometheus misses the first increase of a new series.
// Its counts are then dropped: added to Other, they would look like a burst of jobs.
type labels struct {
	places map[cell.Operation]int // in ClassSummary.Operations and in uses
	uses   []labelUse
	// spare gives up its place next, unless it is empty. If that is because one tenant has most of
	// the places, hoarder is that tenant.
	spare   cell.Operation
	hoarder *tenant
}

type labelUse struct {
	last cell.Instant
	only *tenant // nil once a second tenant has used the operation
}

// operation returns the summary of a job's operation. Only operations that the cell's own workers
// offer get their own entry.
func (c *Cell) operation(t *tenant, j Job, offered bool) *OperationSummary {
	class, l := c.class(j.Lane), &c.labels[j.Lane.Class.Index()]
	i, ok := l.places[j.Operation]
	switch {
	case ok:
		if l.hoarder == nil && l.spare == j.Operation {
			l.spare = "" // it is no longer idle
		}
	case offered && len(l.places) < CellOperationsMax:
		i = l.assign(class, len(l.uses), j.Operation, t)
	case offered && l.spare != "" && t != l.hoarder:
		i = l.assign(class, l.places[l.spare], j.Operation, t)
		delete(l.places, l.spare)
		l.spare = ""
	default:
		if i, ok = l.places[Other]; !ok {
			i = l.assign(class, len(l.uses), Other, nil)
		}
	}

	use := &l.uses[i]
	use.last = c.now
	if use.only != t {
		use.only = nil
	}
	return &class.Operations[i]
}

// assign gives a place, which may be a new one at the end, to an operation.
func (l *labels) assign(class *ClassSummary, place int, op cell.Operation, t *tenant) int {
	if place == len(l.uses) {
		class.Operations = append(class.Operations, OperationSummary{})
		l.uses = append(l.uses, labelUse{})
	}

	name := strings.Clone(string(op))
	class.Operations[place], l.uses[place] = OperationSummary{Name: name}, labelUse{only: t}
	l.places[cell.Operation(name)] = place
	return place
}

// chooseSpare picks the least recently used operation that is idle, or else that belongs to a
// tenant with more than half of the places.
func (l *labels) chooseSpare(now cell.Instant, class *ClassSummary, loads []OperationLoad) {
	l.spare, l.hoarder = "", nil
	if len(l.places) < CellOperationsMax {
		return
	}

	choose := func(suits func(labelUse, string) bool) {
		oldest := now + 1
		for i, use := range l.uses {
			if name := class.Operations[i].Name; name != Other && use.last < oldest && suits(use, name) {
				l.spare, oldest = cell.Operation(name), use.last
			}
		}
	}

	choose(func(use labelUse, name string) bool {
		return now.Sub(use.last) > recentLength && loadOf(loads, cell.Operation(name)) == nil
	})
	if l.spare != "" {
		return
	}

	held := map[*tenant]int{}
	for _, use := range l.uses {
		held[use.only]++
		if use.only != nil && held[use.only] > CellOperationsMax/2 {
			l.hoarder = use.only
		}
	}
	choose(func(use labelUse, _ string) bool { return use.only != nil && use.only == l.hoarder })
}

// forget drops the references to a deleted tenant.
func (l *labels) forget(t *tenant) {
	for i := range l.uses {
		if l.uses[i].only == t {
			l.uses[i].only = nil
		}
	}
	if l.hoarder == t {
		l.spare, l.hoarder = "", nil
	}
}
