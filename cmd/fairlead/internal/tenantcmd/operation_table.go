package tenantcmd

import (
	"cmp"
	"context"
	"math"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobtable"
)

// listAllOperations prints the table of operations, and then fails if it lacks a cell.
func listAllOperations(
	ctx context.Context, s *cli.Session, pauses []*pb.TenantPause, controlDown bool,
) error {
	req := &pb.GetStatusRequest{LanesMax: 1, Operations: true}
	status, err := cli.Call(ctx, s, "list the operations", s.Status.GetStatus, req)
	cells := []cli.CellStatus{{Status: status}}
	if cli.NeedsCell(err) && controlDown {
		cells, err = statusesWithoutControl(ctx, s, req)
	} else if cli.NeedsCell(err) {
		cells, err = s.CellStatusesFor(ctx, req)
	}
	if err != nil {
		return err
	}

	var statuses []*pb.GetStatusResponse
	var missing []string
	for _, c := range cells {
		statuses = append(statuses, c.Status)
		if c.Err != nil {
			missing = append(missing, cmp.Or(c.Cell.GetName(), c.Status.GetCell()))
		}
	}
	rows := jobtable.Operations(statuses, pauses)
	if err := output.WriteList(s.Out, operationView(s), rows); err != nil || len(missing) == 0 {
		return err
	}

	return failure.New(failure.Unreachable,
		"the table lacks the jobs of "+output.Safe(strings.Join(missing, ", "))).
		Because("a cell does not respond").
		Fix("check the cells with: fairlead cell list")
}

// statusesWithoutControl asks the cells that the gateway knows.
func statusesWithoutControl(
	ctx context.Context, s *cli.Session, req *pb.GetStatusRequest,
) ([]cli.CellStatus, error) {
	o, err := cli.Call(ctx, s, "get the overview", s.Incidents.GetOverview, &pb.GetOverviewRequest{})
	if err != nil {
		return nil, err
	}
	return s.StatusesIn(ctx, o, req)
}

func operationView(s *cli.Session) output.View[*pb.OperationStatus] {
	name := (*pb.OperationStatus).GetOperation
	return output.NewView(name, func(op *pb.OperationStatus, f *output.Fields) {
		f.Column("OPERATION", op.GetOperation())
		f.Column("READY", op.GetReady())
		f.Column("RUNNING", op.GetLeased())
		f.Column("DELAYED", op.GetDelayed())
		f.Column("SUCCEEDED/MIN", cli.NumberText(math.Round(600*op.GetThroughput())/10))
		f.Column("[SUCCEEDED]", op.GetSucceeded())
		f.Column("FAILED", op.GetFailed())
		f.Column("THROTTLED", op.GetThrottled())
		f.Column("RUN TIME", output.ProtoDuration(op.GetRunTime()))
		f.Column("WORKERS", op.GetWorkers())
		f.Column("[SLOTS]", op.GetSlots())
		f.Column("PAUSED", s.Age(op.GetPauseTime()))
	})
}
