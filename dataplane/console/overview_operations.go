package console

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobtable"
)

// overviewOperations is the number of operations on the overview.
const overviewOperations = 5

// operationSlots is an operation's part of the slots.
type operationSlots struct {
	*pb.OperationStatus
	Name  link
	Share bar
}

// busyOperations holds the operations that run the most jobs. Counting them visits every lane, so
// the updates of an open page share the result.
type busyOperations struct {
	time    time.Time
	rows    []operationSlots
	missing []string // cells
}

// refresh asks the cells that have just responded to the overview.
func (b *busyOperations) refresh(ctx context.Context, v *visit, o *pb.GetOverviewResponse) {
	if v.now.Sub(b.time) < scanRefresh {
		return
	}
	*b = busyOperations{time: v.now}

	var calls sync.WaitGroup
	statuses := make([]*pb.GetStatusResponse, len(o.GetCells()))
	for i, c := range o.GetCells() {
		if c.GetProblem() == "" {
			calls.Go(func() { statuses[i], _ = operationsOf(ctx, v, c.GetCell()) })
		}
	}
	calls.Wait()
	for i, c := range o.GetCells() {
		if statuses[i] == nil {
			b.missing = append(b.missing, c.GetCell())
		}
	}

	all := slices.DeleteFunc(jobtable.Operations(statuses, nil), func(op *pb.OperationStatus) bool {
		return op.GetLeased()+op.GetReady() == 0
	})
	slices.SortStableFunc(all, func(x, y *pb.OperationStatus) int {
		return cmp.Or(cmp.Compare(y.GetLeased(), x.GetLeased()), cmp.Compare(y.GetReady(), x.GetReady()))
	})

	slots := o.GetWorkers().GetSlots()
	for _, op := range all[:min(len(all), overviewOperations)] {
		row := operationSlots{OperationStatus: op, Name: link{Text: op.GetOperation()}}
		row.Share = bar{whole: float64(slots)}.fill(fillOwn, 0, float64(op.GetLeased()))
		if op.GetOperation() != jobtable.Other {
			row.Name.URL = href("jobs", "operation", op.GetOperation())
		}
		b.rows = append(b.rows, row)
	}
}
