package sched

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell/sched/stall"
	"github.com/fairlead/fairlead/cell/sharing"
)

// This file exchanges stalls with the cells that use the same workers.

// exportStalls lists the operations that hold slots and that this cell has found to be stalled.
func (s *Scheduler) exportStalls() (list []sharing.Stall) {
	for _, op := range s.stalls.operations {
		state := op.stall.Reported()
		if state != stall.Healthy && len(op.stall.leases) > 0 && len(list) < sharing.StallsMax {
			list = append(list, sharing.Stall{Operation: op.name, Hangs: state == stall.Hangs})
		}
	}

	slices.SortFunc(list, func(a, b sharing.Stall) int { return cmp.Compare(a.Operation, b.Operation) })
	return list
}

// importStalls replaces the other cells' stalls, and reviews the operations that they concern. A
// limited one may have no job that starts or ends here.
func (s *Scheduler) importStalls(list []sharing.Stall) {
	old := s.shared.stalls
	if slices.Equal(old, list) {
		return
	}

	s.shared.stalls = list
	for _, x := range slices.Concat(old, list) {
		if op := s.offers.operations[x.Operation]; op != nil && op.stall.demand != nil {
			s.reviewStall(op, op.stall.demand)
		}
	}
}

// stallElsewhere returns the most serious state of an operation in the other cells.
func (s *Scheduler) stallElsewhere(op *operation) stall.State {
	state := stall.Healthy
	for _, x := range s.shared.stalls {
		switch {
		case x.Operation != op.name:
		case x.Hangs:
			return stall.Hangs
		default:
			state = stall.Floods
		}
	}
	return state
}

func (s *Scheduler) hangsElsewhere() bool {
	return slices.ContainsFunc(s.shared.stalls, func(x sharing.Stall) bool { return x.Hangs })
}
