package controlserver

import (
	"context"
	"errors"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/placement"
)

const (
	// newCellFor is how long after its creation a cell that has never responded counts as starting.
	newCellFor = time.Minute
	// newCellWait limits a call's wait for such a cell.
	newCellWait = 15 * time.Second
	newCellPoll = 100 * time.Millisecond
)

// settleNewTenant is like settleTenant, but waits for a new cell. A script creates its first tenant
// before the cell has formed and elected a leader.
func (s *Server) settleNewTenant(ctx context.Context, lead *leadership, id cell.TenantID) error {
	wait := newCellWait
	if deadline, ok := ctx.Deadline(); ok {
		// A caller that timed out would not learn that its tenant is saved.
		wait = min(wait, time.Until(deadline)/2)
	}
	patience, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	for {
		// Ask first, because the cell may become ready just after the attempt has failed.
		starting := s.startingCells(lead)
		err := s.settleTenant(ctx, lead, id)

		home, _ := homeOf(s.machine.View(), id)
		mayGetCell := is[*unplacedError](err) && len(starting) > 0
		cellStarts := errors.Is(err, errCellBehind) && starting[home]
		if (!mayGetCell && !cellStarts) || sleep.For(patience, newCellPoll) != nil {
			return err
		}
	}
}

// startingCells returns the new cells that have not yet accepted anything from this leader.
func (s *Server) startingCells(lead *leadership) map[cell.ID]bool {
	if !s.topology.hasAgents() {
		return nil
	}

	starting, now := map[cell.ID]bool{}, s.instant()
	for c := range s.machine.View().Cells("") {
		isNew := now.Sub(c.Created) < newCellFor && c.Phase != placement.PhaseAbandoned
		if isNew && !lead.link(c.ID).reached.Load() {
			starting[c.ID] = true
		}
	}
	return starting
}
