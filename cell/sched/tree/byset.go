package tree

import (
	"slices"

	"github.com/fairlead/fairlead/cell/sched/drr"
)

// bySet maps offer sets to values. The first value is inline, because most nodes are in only one
// set and a dispatch then reads contiguous memory. Returned pointers stay valid as long as the
// bySet does not move.
type bySet[E any] struct {
	sets  drr.Sets
	first drr.SetID // the set of the inline value
	one   E
	more  []*E // the other values, in set order
}

// get returns the value for a set, or nil.
func (m *bySet[E]) get(set drr.SetID) *E {
	switch {
	case !m.sets.Has(set):
		return nil
	case m.first == set:
		return &m.one
	default:
		return m.more[m.index(set)]
	}
}

// open returns the value for a set, creating it if needed, and reports whether it did.
func (m *bySet[E]) open(set drr.SetID) (e *E, made bool) {
	e = m.get(set)
	if e != nil {
		return e, false
	}
	if m.sets.Empty() {
		m.sets.Add(set)
		m.first = set
		return &m.one, true
	}
	e = new(E)
	m.more = slices.Insert(m.more, m.index(set), e)
	m.sets.Add(set)
	return e, true
}

func (m *bySet[E]) index(set drr.SetID) int {
	i := m.sets.Before(set)
	if m.first < set {
		i--
	}
	return i
}
