package console

import (
	"context"
	"sync"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/jobtable"
	"github.com/fairlead/fairlead/proto/problem"
)

// operationRowsMax limits the table of operations. The page names the command that lists the rest.
const operationRowsMax = 200

type operationRow struct {
	*pb.OperationStatus
	Rate, FailedShare string
	// The links are empty in a row that stands for several operations.
	JobsURL, FailuresURL string
	Action               link
	States               []stateCount
}

func operationsPage(ctx context.Context, v *visit) (*page, error) {
	o, err := overview(ctx, v)
	if err != nil {
		return nil, err
	}

	var pauses []*pb.TenantPause
	var errPauses error
	statuses := make([]*pb.GetStatusResponse, len(o.GetCells()))
	errs := make([]error, len(statuses))
	var wg sync.WaitGroup
	wg.Go(func() { pauses, errPauses = operationPauses(ctx, v) })
	for i, c := range o.GetCells() {
		wg.Go(func() { statuses[i], errs[i] = operationsOf(ctx, v, c.GetCell()) })
	}
	wg.Wait()

	p := &page{
		template: "operations", Title: "Operations", Command: "fairlead operation list --all", Live: true,
	}
	p.missing("paused operations", errPauses)
	for i, c := range o.GetCells() {
		p.missing("the operations of "+c.GetCell(), errs[i])
	}

	all := jobtable.Operations(statuses, pauses)
	p.count(int64(len(all)), false)
	p.Lead = "Ready, running and delayed count jobs now. The rate, attempts and run time cover " +
		"the last five minutes."
	if len(all) == 0 {
		p.Lead = "An operation is listed once it has an unfinished job, a recent attempt or a worker."
	}
	if len(all) > operationRowsMax {
		p.Notes = []string{"The table has the first " + display.Number(operationRowsMax) + " of " +
			display.Number(int64(len(all))) + " operations. The command below lists all."}
	}
	p.Data = operationRows(all)
	p.showProblems(v, "", o.GetHealth(), problem.FailingJobs, problem.NoWorker, problem.Throttled,
		problem.OperationHangs, problem.OperationFloods)
	return p, nil
}

func operationsOf(ctx context.Context, v *visit, cell string) (*pb.GetStatusResponse, error) {
	ctx, cancel := context.WithTimeout(forCell(ctx, cell), partTimeout)
	defer cancel()
	return api(v, rpc.NewStatusServiceClient).GetStatus(ctx,
		&pb.GetStatusRequest{LanesMax: 1, Operations: true})
}

// operationRows keeps the order by name, so that a row does not move under the pointer.
func operationRows(all []*pb.OperationStatus) (rows []operationRow) {
	for _, op := range all[:min(len(all), operationRowsMax)] {
		r := operationRow{OperationStatus: op, Rate: amount(60 * op.GetThroughput())}
		r.States = []stateCount{
			operationState(op, "Ready", "ready", op.GetReady()),
			operationState(op, "Running", "leased", op.GetLeased()),
			operationState(op, "Delayed", "delayed", op.GetDelayed()),
		}
		if op.GetFailed() > 0 {
			r.FailedShare = failedShare(op.GetFailed(), op.GetFailed()+op.GetThrottled()+op.GetSucceeded())
		}

		if name := op.GetOperation(); isOneOperation(name) {
			r.JobsURL = href("jobs", "operation", name)
			r.FailuresURL = href("failures", "operation", name, "state", stateFailing)
			r.Action = link{"Pause…", href("do/pause-operation", "operation", name, "back", "table")}
			if op.GetPauseTime() != nil {
				r.Action = link{"Resume…", href("do/resume-operation", "operation", name, "back", "table")}
			}
		}
		rows = append(rows, r)
	}
	return rows
}

// operationState links the number of an operation's jobs in a state to their list.
func operationState(op *pb.OperationStatus, label, state string, jobs int64) stateCount {
	c := stateCount{Label: label, Count: display.Number(jobs)}
	if name := op.GetOperation(); jobs > 0 && isOneOperation(name) {
		c.URL = href("jobs", "operation", name, "state", state)
	}
	return c
}

// isOneOperation reports whether a row's name can be used in a filter or a pause. A worker's prefix
// cannot.
func isOneOperation(name string) bool {
	return name != jobtable.Other && !cell.Operation(name).IsPrefix()
}
