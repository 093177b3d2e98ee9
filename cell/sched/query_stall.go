package sched

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/sched/stall"
)

// LimitedOperation describes an operation whose jobs wait, so that the others keep their slots.
type LimitedOperation struct {
	Operation cell.Operation
	// Hangs is set if its jobs have stopped finishing. Otherwise it floods the pool.
	Hangs bool
	Since cell.Instant
	// HangConfirmed is the time until which a hang is only suspected.
	HangConfirmed cell.Instant
}

// Reason returns why the operation's jobs wait.
func (o LimitedOperation) Reason() cause.Reason {
	if o.Hangs {
		return cause.OperationHangs
	}
	return cause.OperationFloods
}

func describeLimited(op *operation) LimitedOperation {
	x := &op.stall
	return LimitedOperation{
		Operation: op.name, Hangs: x.state == stall.Hangs, Since: x.Since(),
		HangConfirmed: x.HangConfirmed(),
	}
}

// LimitedJobs counts one lane's waiting jobs of a limited operation.
type LimitedJobs struct {
	LimitedOperation

	Jobs int64
}

// LimitedIn returns a lane's waiting jobs of limited operations. It is cheap if there are none.
func (qy Query) LimitedIn(id cell.Lane) (list []LimitedJobs) {
	if qy.s.stalls.limited == 0 {
		return nil
	}
	l := qy.s.findLane(id)
	if l == nil || l.limited == 0 {
		return nil
	}

	for _, q := range l.queues {
		if q.limited == 0 || !q.operation.stall.limited {
			continue
		}
		op := q.operation
		at := slices.IndexFunc(list, func(limited LimitedJobs) bool {
			return limited.Operation == op.name
		})
		if at < 0 {
			at = len(list)
			list = append(list, LimitedJobs{LimitedOperation: describeLimited(op)})
		}
		list[at].Jobs += int64(q.limited)
	}
	return list
}

// explainLimited reports whether a job waits for the bulkhead. The job may belong to another
// operation, if it follows a limited job with the same concurrency key.
func (qy Query) explainLimited(w *Why, j *job) bool {
	q := j.group.queue
	if q.rank != rankLimited {
		return false
	}

	own := cell.Lane{Tenant: j.owner.node.ID(), Class: j.class}
	if q.operation.stall.limited {
		w.Limited = describeLimited(q.operation)
	} else if list := qy.LimitedIn(own); len(list) > 0 {
		w.Limited = list[0].LimitedOperation
	} else {
		return false // the limit has just ended
	}
	w.Reason = w.Limited.Reason()
	return true
}

// LimitedOperations returns the limited operations, sorted by name.
func (qy Query) LimitedOperations() (list []LimitedOperation) {
	for _, op := range qy.s.stalls.operations {
		if op.stall.limited {
			list = append(list, describeLimited(op))
		}
	}

	slices.SortFunc(list, func(a, b LimitedOperation) int { return cmp.Compare(a.Operation, b.Operation) })
	return list
}
