package leader

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/sched"
)

// This file describes the operations that are limited so that the others keep their slots.

// LimitedIn returns a lane's waiting jobs of limited operations.
func (q *Query) LimitedIn(id cell.Lane) []sched.LimitedJobs {
	return q.core.sched.Query().LimitedIn(id)
}

// hangs reports whether an operation is limited because its jobs have stopped finishing.
func (q *Query) hangs(name cell.Operation) bool {
	return slices.ContainsFunc(q.core.sched.Query().LimitedOperations(),
		func(op sched.LimitedOperation) bool { return op.Operation == name && op.Hangs })
}

// sampleLimited lists the limited operations for the statistics.
func (q *Query) sampleLimited() (list []measure.LimitedOperation) {
	for _, op := range q.core.sched.Query().LimitedOperations() {
		list = append(list, measure.LimitedOperation{
			Operation: op.Operation, Reason: op.Reason(), Since: op.Since,
		})
	}
	return list
}

// limitedMessage explains why a job waits for an operation's limit. It has no figures of other
// tenants, because the job's owner can read it.
func limitedMessage(j *engine.Job, op sched.LimitedOperation) string {
	why := "it has a backlog for many tenants"
	if op.Hangs {
		why = "its jobs seem to run far longer than usual for several tenants"
	}

	text := fmt.Sprintf("operation %s is limited to the slots that the others do not need, because %s",
		op.Operation, why)
	text += "; an operator can list it under exempt_operations in the cell's policy"
	if op.Operation != j.Spec.Operation {
		return "it shares a concurrency key with an earlier job, and " + text
	}
	return text
}
