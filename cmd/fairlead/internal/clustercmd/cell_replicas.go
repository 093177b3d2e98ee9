package clustercmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// warnFewerReplicas warns if a cell keeps fewer copies of its tenants' jobs than the pool does.
func warnFewerReplicas(a *cli.App, c *pb.Cell) {
	if c.GetPoolReplicas() == 0 {
		return
	}
	a.Notef("Warning: %s has %s, but the pool has %d, so a tenant there has fewer copies of its "+
		"jobs. To avoid that, use a cell that was created with --replicas %[3]d.",
		output.Safe(c.GetName()), display.Plural(c.GetReplicas(), "replica"), c.GetPoolReplicas())
}

// warnAboutTargets calls warnFewerReplicas for the named cells. It ignores errors, because a warning
// must not stop the operation.
func warnAboutTargets(ctx context.Context, s *cli.Session, names []string) {
	list, _ := cli.Call(ctx, s, "list cells", s.Cells.ListCells, &pb.ListCellsRequest{})
	for _, c := range list.GetCells() {
		if slices.Contains(names, c.GetName()) {
			warnFewerReplicas(s.App, c)
		}
	}
}

// confirmDefaultReplicas asks before the default gives a cell fewer replicas than the pool has.
// Scripts rely on that default, so it asks only at a terminal.
func confirmDefaultReplicas(ctx context.Context, s *cli.Session, req *pb.CreateCellRequest) error {
	forPerson := s.AtTerminal() && s.Out.Human()
	if s.Given("replicas") || !forPerson {
		return nil
	}

	// The API key may be allowed to create cells but not to list them. The creation reports any
	// other failure.
	list, _ := cli.Call(ctx, s, "list cells", s.Cells.ListCells, &pb.ListCellsRequest{})

	var pool int32
	for _, c := range list.GetCells() {
		if c.GetName() == req.GetName() {
			return nil // nothing will be created
		}
		abandoned := c.GetPhase() == pb.CellPhase_CELL_PHASE_ABANDONED
		if c.GetKind() == pb.CellKind_CELL_KIND_POOLED && !abandoned {
			pool = max(pool, c.GetReplicas())
		}
	}
	if pool <= req.GetReplicas() {
		return nil
	}

	s.Notef("The pool has %d replicas, and a cell's number of replicas cannot be changed later.\n"+
		"To match the pool, answer no and add --replicas %[1]d. If nobody answers within %s, the "+
		"cell is created.", pool, display.Duration(s.AnswerWithin))
	return s.ConfirmIfWatched(ctx, fmt.Sprintf("Create %s with only %s?", req.GetName(),
		display.Plural(req.GetReplicas(), "replica")))
}
