package sched

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/stall"
)

// LimitedOperation describes an operation whose jobs wait, so that the others keep their slots.
type LimitedOperation struct {
	Operation cell.Operation
	// Hangs is set if its jobs have stopped finishing. Otherwise it floods the pool.
	Hangs bool
	Since cell.Instant
	// Running counts its leases in this cell.
	Running int64
	// UsualRun is 0 if none of its jobs has finished under this leader.
	UsualRun time.Duration
}

// LimitedOperations returns the limited operations, sorted by name.
func (qy Query) LimitedOperations() (list []LimitedOperation) {
	for _, op := range qy.s.stalls.operations {
		if x := &op.stall; x.limited {
			list = append(list, LimitedOperation{
				Operation: op.name, Hangs: x.state == stall.Hangs, Since: x.Since(),
				Running: int64(len(x.leases)), UsualRun: x.UsualRun(),
			})
		}
	}

	slices.SortFunc(list, func(a, b LimitedOperation) int { return cmp.Compare(a.Operation, b.Operation) })
	return list
}

// LiftLimit lets a limited operation use all slots until its stall and its backlog are over. It
// reports whether the operation was limited.
func (s *Scheduler) LiftLimit(name cell.Operation) bool {
	op := s.offers.operations[name]
	if op == nil || !op.stall.limited {
		return false
	}

	s.beginCall()
	op.stall.Lift()
	s.applyStall(op)
	return true
}
