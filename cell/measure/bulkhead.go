package measure

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
)

// LimitedOperation is an operation that the scheduler limits, so that the others keep their slots.
type LimitedOperation struct {
	Operation cell.Operation
	Reason    cause.Reason
	Since     cell.Instant
}

// limited returns the round's entry for an operation, or the zero value if it is not limited.
func (r *Round) limited(name cell.Operation) LimitedOperation {
	at := slices.IndexFunc(r.cell.Limited, func(o LimitedOperation) bool { return o.Operation == name })
	if at < 0 {
		return LimitedOperation{}
	}
	return r.cell.Limited[at]
}

// bulkheadOf returns a lane's limited operation with the most waiting jobs. The live jobs count
// too, because the lane's late job may just have started.
func (r *Round) bulkheadOf(waiting, live []OperationJobs) (b cause.Bulkhead) {
	if len(r.cell.Limited) == 0 {
		return b
	}

	for _, op := range waiting {
		b.Jobs += op.Jobs
	}
	if len(waiting) == 0 {
		waiting = live
	}

	var most int64
	for _, op := range waiting {
		if reason := r.limited(op.Operation).Reason; reason != cause.Unknown && op.Jobs > most {
			b.Operation, b.Reason, most = op.Operation, reason, op.Jobs
		}
	}
	return b
}

// hungJobs counts the waiting jobs that justify no further workers: those of operations that have
// not had a success since they began to hang. Workers do help a flood, jobs that are only slow, and a
// new operation whose jobs are simply long.
func (r *Round) hungJobs(waiting []OperationJobs) (jobs int64) {
	for _, op := range waiting {
		if r.hasStopped(op.Operation) {
			jobs += op.Jobs
		}
	}
	return jobs
}

func (r *Round) hasStopped(op cell.Operation) bool {
	limit, timed := r.limited(op), r.c.runTimes[op]
	stopped := limit.Reason == cause.OperationHangs && (timed == nil || timed.succeeded <= limit.Since)
	return stopped && r.c.changes.HasSucceeded(op)
}
