package statuscmd

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// statusOfCells prints a row for each cell, repeatedly if every is positive. It returns an error if
// a cell does not respond.
func statusOfCells(ctx context.Context, s *cli.Session, every time.Duration) error {
	return cli.Poll{Interval: every}.Until(ctx, func() (bool, error) {
		statuses, err := s.CellStatuses(ctx, s)
		if err != nil {
			return false, err
		}
		if every > 0 {
			err = printRefreshHeader(s)
		}
		if err == nil {
			addProblems(statuses, printSummary(ctx, s))
			err = cmp.Or(printCellStatuses(s.Out, statuses, every > 0), printAutopilot(ctx, s))
		}
		if err != nil || every > 0 {
			return false, err
		}
		s.HintCommand("status", display.Flag("cell", busiest(statuses)))
		return true, unreachableCells(statuses)
	})
}

// addProblems copies each cell's problems from the overview, which may be nil.
func addProblems(statuses []cli.CellStatus, o *pb.GetOverviewResponse) {
	for _, c := range o.GetCells() {
		for i := range statuses {
			if statuses[i].Cell.GetName() == c.GetCell() {
				statuses[i].Problems = c.GetProblems()
			}
		}
	}
}

func printCellStatuses(p *output.Printer, statuses []cli.CellStatus, repeating bool) error {
	if p.Human() {
		rows := make([][]string, len(statuses))
		for i, l := range statuses {
			rows[i] = l.Row()
		}
		return p.Section(output.Columns(
			"CELL", "READY", "OLDEST WAIT", "RUNNING", "SLOTS", "WORKERS", "FAILED IN 10M",
			"REJECTED IN 10M", "STATE",
		), rows)
	}
	list := output.NewList(p, output.View[*pb.GetStatusResponse]{
		Name: (*pb.GetStatusResponse).GetCell,
	})
	for _, l := range statuses {
		if l.Status == nil {
			continue
		}
		add := func() error { return list.Add(l.Status) }
		if repeating && p.Format != output.FormatName {
			add = func() error { return p.Line(l.Status) }
		}
		if err := add(); err != nil {
			return err
		}
	}
	if repeating {
		return nil
	}
	return list.Close()
}

// busiest returns the cell to examine next: one that is down, or else the one whose oldest job has
// waited longest.
func busiest(statuses []cli.CellStatus) string {
	name, longest := "CELL", time.Duration(-1)
	for _, l := range statuses {
		if l.Err != nil {
			return l.Cell.GetName()
		}
		wait := time.Duration(0)
		if lanes := l.Status.GetLanes(); len(lanes) > 0 {
			wait = lanes[0].GetOldestWait().AsDuration()
		}
		if wait > longest {
			name, longest = l.Cell.GetName(), wait
		}
	}
	return name
}

// unreachableCells returns an error if any cell did not respond.
func unreachableCells(statuses []cli.CellStatus) error {
	var names []string
	for _, l := range statuses {
		if l.Err != nil {
			names = append(names, output.Safe(l.Cell.GetName()))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return failure.New(failure.Unreachable, "no status from "+strings.Join(names, ", ")).
		Fix("check the replicas with: " + display.Command("cell get", names[0]))
}
