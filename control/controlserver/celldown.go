package controlserver

import (
	"context"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	reasonCellDown  = "CELL_DOWN"
	reasonCellAlive = "CELL_ALIVE"

	// probeTimeout is how long a cell may fail to answer before it is reported as down. It is
	// longer than an election.
	probeTimeout = 4 * time.Second
	probeRetry   = 100 * time.Millisecond
)

// answers reports whether a cell's leader answers a read. Registrations would notice a dead cell
// only after several seconds, in which an operator could make matters worse.
func (s *Server) answers(ctx context.Context, lead *leadership, id cell.ID) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	for {
		client := lead.tenancy(id)
		if _, err := client.MeasureDemand(ctx, &pb.MeasureDemandRequest{PageSize: 1}); err == nil {
			return true
		}
		if sleep.For(ctx, probeRetry) != nil {
			return false
		}
	}
}

// cellsDown probes cells concurrently and returns those that should serve but do not answer.
func (s *Server) cellsDown(ctx context.Context, lead *leadership, ids ...cell.ID) []cell.ID {
	return cellsWhere(ids, func(id cell.ID) bool {
		return serves(s.machine.View(), id) && s.topology.hasAgents() && !s.answers(ctx, lead, id)
	})
}

// needCells rejects an operation that could not finish because one of the cells is down.
func (s *Server) needCells(ctx context.Context, operation string, ids ...cell.ID) error {
	lead, err := s.leading()
	if err != nil {
		return err
	}
	down := s.cellsDown(ctx, lead, ids...)
	if len(down) == 0 {
		return nil
	}
	return preconditionf(reasonCellDown, "cell",
		"cell %s does not answer, and %s cannot finish without it, so nothing was changed: %s",
		down[0], operation, downRemedy(down[0]))
}

func downRemedy(id cell.ID) string {
	return "bring it back, or if it is gone for good, run " +
		display.Command("cell abandon", id, display.Switch("dry-run"))
}

// abandonedRemedy says what to do about the tenants that an abandoned cell keeps.
func abandonedRemedy(id cell.ID) string {
	return "restore its tenants from a backup, or start them without their jobs with " +
		display.Command("cell abandon", id)
}
