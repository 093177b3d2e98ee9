package statuscmd

import (
	"context"
	"slices"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// This file adds what a late lane's account cannot know about the workers.

// noteWorkersKey replaces the advice to start workers if their API key is rejected. Only operators
// may see the overview, so other callers keep that advice.
func (e *explainer) noteWorkersKey(ctx context.Context) {
	lacksWorkers := func(f finding) bool {
		return slices.Contains([]cause.Reason{
			cause.NoWorker, cause.UnknownOperation, cause.WorkersLost, cause.Fault,
		}, cause.Named(f.Reason))
	}
	if e.s.Target.Tenant != "" || !slices.ContainsFunc(e.Findings, lacksWorkers) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, cli.CellTimeout)
	defer cancel()
	o, _ := e.s.Incidents.GetOverview(ctx, &pb.GetOverviewRequest{})
	key := problem.WorkersKey(o.GetHealth())

	for i := range e.Findings {
		if f := &e.Findings[i]; key != nil && lacksWorkers(*f) {
			f.Evidence = slices.Insert(f.Evidence, 0, key.GetSummary())
			f.Next, f.Command, f.Then = key.GetDetail(), key.GetCommand(), ""
		}
	}
}

// heldSlotsText returns further sentences for the summary if jobs that are not late wait beside
// slots that are held free. It examines the cell with the largest such backlog.
func (e *explainer) heldSlotsText(ctx context.Context, o *pb.GetOverviewResponse) string {
	var busiest *pb.CellOverview
	for _, c := range o.GetCells() {
		hasFreeSlots := problem.UsedSlots(c) < c.GetSlots()
		if hasFreeSlots && c.GetWaiting() > busiest.GetWaiting() {
			busiest = c
		}
	}
	if busiest == nil {
		return ""
	}

	ctx, cancel := context.WithTimeout(cli.ForCell(ctx, busiest.GetCell()), cli.CellTimeout)
	defer cancel()
	status, _ := e.s.Status.GetStatus(ctx, &pb.GetStatusRequest{LanesMax: 1}) // nil holds none

	free := busiest.GetSlots() - busiest.GetUsedInteractive() - busiest.GetUsedBatch()
	for _, h := range status.GetHeadroom() {
		held := cause.Held{
			Short: int32(h.GetShort()), Quiet: int32(h.GetQuiet()), Reserved: int32(h.GetReserved()),
		}
		if held.Explains(float64(free)) {
			return " Free slots are held in " + busiest.GetCell() + ": " + held.Text() +
				". More slots would drain the backlog sooner."
		}
	}
	return ""
}
