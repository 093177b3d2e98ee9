package leader

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// The scheduler keeps a queue for each operation of a lane. Pausing a tenant, resuming it or moving
// it visits them all with the cell's lock held, so their number is bounded.

// checkOperation returns a *cell.LimitError when a job would bring one operation too many into its
// lane. It looks at the state and at the entry being sealed.
func (ad *admission) checkOperation(b *laneState, op cell.Operation) error {
	lane := ad.core.state.Lane(b.lane)
	if lane == nil || lane.HasOperation(op) || b.operations[op] {
		return nil
	}
	bound := lane.Tenant.Policy.Terms.Or(tenancy.TermOperationsMax, ad.core.cfg.OperationsMax)
	if n := int64(lane.Operations() + len(b.operations) + 1); n > bound {
		return &cell.LimitError{
			Limit: "operations_max", Scope: cell.ScopeLane, Value: n, Bound: bound,
			RetryAfter: time.Second,
			Remedy: fmt.Sprintf("%q would be one distinct operation too many among the "+
				"unfinished %v jobs: put ids in the payload or a label, let jobs finish or "+
				"cancel them, or have an operator raise the tenant's --operations-max",
				op, b.lane.Class),
		}
	}
	return nil
}

// takeOperation records an operation that the entry being sealed adds to a lane.
func (ad *admission) takeOperation(b *laneState, op cell.Operation) {
	if lane := ad.core.state.Lane(b.lane); lane == nil || lane.HasOperation(op) {
		return
	}
	if b.operations == nil {
		b.operations = map[cell.Operation]bool{}
	}
	b.operations[op] = true
}
