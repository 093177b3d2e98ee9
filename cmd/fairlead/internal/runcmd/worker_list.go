package runcmd

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

func workerListCommand(a *cli.App) *cobra.Command {
	return a.CellCommand(cli.Spec{
		Use: "list", Short: "List connected workers",
		Long: `List the workers of every cell, with their slots and operations. A worker that has stopped
is marked as gone until the cell forgets it. A worker that holds jobs but has stopped reporting on
them is marked as silent. If a cell does not respond, the workers of the other cells are listed and
the exit code is 3.

The attempts and their mean run time cover five minutes. A worker has a fault if it is failing,
slow or stuck, unlike the other workers that run the same jobs. Stop such a worker, unless it is
stuck on jobs that also hang elsewhere.

A worker that serves several cells is listed once, as shared. With --cell, only its jobs from that
cell count as running.

Requires an API key with the operate scope.`,
		Example: "  fairlead worker list\n  fairlead worker list --cell cell-a -o wide",
		Cell:    "list only the workers of this `cell`",
		Run:     listWorkers,
	})
}

func listWorkers(ctx context.Context, s *cli.Session) error {
	req := &pb.GetStatusRequest{LanesMax: 1}
	status, err := cli.Call(ctx, s, "list workers", s.Status.GetStatus, req)
	cells := []cli.CellStatus{{Status: status}}
	switch {
	case s.Target.Cell == "" && cli.NeedsCell(err):
		cells, err = s.CellStatuses(ctx)
	case err == nil:
		err = cli.CheckResponseCell(s, status.GetCell())
	}

	if err != nil {
		return err
	}

	var workers []*pb.WorkerStatus
	var shared wire.SharedWorkers
	var unreachable []string
	statusOf := map[*pb.WorkerStatus]*pb.GetStatusResponse{}
	for _, c := range cells {
		if c.Err != nil {
			unreachable, err = append(unreachable, c.Cell.GetName()), cmp.Or(err, c.Err)
		}

		for _, w := range c.Status.GetWorkers() {
			first := true
			if w.GetShared() {
				w, first = shared.Add(w)
			}
			if first {
				workers, statusOf[w] = append(workers, w), c.Status
			}
		}
	}

	if err := output.WriteList(s.Out, workerView(s.App, statusOf), workers); err != nil {
		return err
	}
	if err != nil {
		return failure.New(failure.Unreachable,
			"the list is incomplete: no response from "+strings.Join(unreachable, ", ")).
			Wrap(err).Fix("check the cells with: fairlead cell list")
	}
	return nil
}

func workerView(
	a *cli.App, statusOf map[*pb.WorkerStatus]*pb.GetStatusResponse,
) output.View[*pb.WorkerStatus] {
	return output.NewView((*pb.WorkerStatus).GetWorker, func(w *pb.WorkerStatus, f *output.Fields) {
		fault := cmp.Or(w.GetFault(), "-")
		if len(w.GetSlowedOperations()) > 0 {
			fault += ", slowed"
		}
		serves := statusOf[w].GetCell()
		if w.GetShared() {
			serves = "(shared)"
		}

		f.Column("WORKER", w.GetWorker())
		f.Column("CELL", serves)
		f.Column("RUNNING", w.GetRunning())
		f.Column("SLOTS", w.GetSlots())
		f.Column("[PREFETCH]", w.GetPrefetch())
		f.Column("OPERATIONS", strings.Join(w.GetOperations(), ","))
		f.Column("SEEN", a.LastSeen(w))
		f.Column("[SESSION]", w.GetSession())
		f.Column("SUCCEEDED", w.GetSucceeded())
		f.Column("FAILED", w.GetFailed())
		f.Column("RUN TIME", output.ProtoDuration(w.GetRunTime()))
		f.Column("FAULT", fault)
	})
}
