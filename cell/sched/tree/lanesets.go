package tree

import (
	"iter"

	"github.com/fairlead/fairlead/cell/sched/drr"
)

// inlineSets is the number of sets that a laneSets holds without an allocation.
const inlineSets = 64

// laneSets is a compact [drr.Sets]. Every tenant has two, and most never use a set with a high ID.
type laneSets struct {
	low  uint64
	high *drr.Sets // the other sets; nil until there is one
}

func (s *laneSets) Has(set drr.SetID) bool {
	if set < inlineSets {
		return s.low>>set&1 == 1
	}
	return s.high != nil && s.high.Has(set)
}

func (s *laneSets) Add(set drr.SetID) {
	if set < inlineSets {
		s.low |= 1 << set
		return
	}

	if s.high == nil {
		s.high = new(drr.Sets)
	}
	s.high.Add(set)
}

func (s *laneSets) Remove(set drr.SetID) {
	if set < inlineSets {
		s.low &^= 1 << set
	} else if s.high != nil {
		s.high.Remove(set)
	}
}

func (s *laneSets) Empty() bool { return s.low == 0 && (s.high == nil || s.high.Empty()) }

func (s *laneSets) All() iter.Seq[drr.SetID] { return s.snapshot().All() }

func (s *laneSets) snapshot() drr.Sets {
	var all drr.Sets
	if s.high != nil {
		all = *s.high
	}
	all[0] = s.low
	return all
}
