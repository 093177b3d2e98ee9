package controlserver

import (
	"context"
	"time"

	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/placement"
)

// A new leader has heard from no cell, and a silent cell takes no tenants. Deciding at once would
// reject a sign-up, and build a snapshot that the next registration makes obsolete. That takes
// seconds with a million tenants.

// cellsReportWithin is how far into a term placement waits for the cells' first registrations.
// After that, it decides without the missing cells.
const cellsReportWithin = 3 * time.Second

// awaitCells waits until every open cell has registered, but only at the beginning of a term.
func (p *placer) awaitCells(ctx context.Context) {
	left := cellsReportWithin - p.server.instant().Sub(p.leadership.began)
	if left <= 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, min(left, cellsReportWithin)) // the clock may step back
	defer cancel()
	for p.unheardCells() > 0 {
		if sleep.For(ctx, coalesceDelay) != nil {
			return
		}
	}
}

// unheardCells counts the open cells that have agents, none of which has registered in this term.
func (p *placer) unheardCells() (n int) {
	for c := range p.server.machine.View().Cells("") {
		_, heard := p.leadership.cellSeen(c.ID)
		if !heard && c.Phase == placement.PhaseOpen && len(p.leadership.agentsOf(c.ID)) > 0 {
			n++
		}
	}
	return n
}
