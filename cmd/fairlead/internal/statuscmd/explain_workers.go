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
			cause.NoWorker, cause.UnknownOperation, cause.Fault,
		}, cause.Named(f.Reason))
	}
	if e.s.Target.Tenant != "" || !slices.ContainsFunc(e.Findings, lacksWorkers) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, cli.CellTimeout)
	defer cancel()
	o, _ := e.s.Incidents.GetOverview(ctx, &pb.GetOverviewRequest{})
	key := problem.WorkersKey(o.GetHealth())
	if key == nil {
		return
	}

	for i := range e.Findings {
		f := &e.Findings[i]
		mayBeTypo := cause.Named(f.Reason) == cause.UnknownOperation &&
			key.GetSeverity() != problem.Critical
		if lacksWorkers(*f) && !mayBeTypo {
			f.Evidence = slices.Insert(f.Evidence, 0, key.GetSummary())
			f.Next, f.Command = key.GetDetail(), key.GetCommand()
		}
	}
	for i := range e.Problems {
		if p := &e.Problems[i]; p.kind == problem.NoWorker {
			p.Command = key.GetCommand()
		}
	}
}
