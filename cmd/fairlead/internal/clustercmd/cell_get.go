package clustercmd

import (
	"context"
	"slices"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func cellGetCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "get CELL", Short: "Show a cell",
		Long: `Show a cell's settings, replicas, load, scheduler, bulkheads and isolation. If the cell
is down, say what to do.`,
		Example: "  fairlead cell get cell-a\n  fairlead cell get cell-a -o json",
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Do(ctx, s, s.Cells.GetCell, &pb.GetCellRequest{Name: s.Arg})
			if err != nil {
				return err
			}

			c := resp.GetCell()
			status := cli.CellStatus{Cell: c}
			if s.Out.Human() {
				// The control plane notices a dead cell late, and agents without logs never.
				statuses, err := s.StatusesOf(ctx, []*pb.Cell{c}, &pb.GetStatusRequest{LanesMax: 1})
				if err != nil {
					return err
				}
				status = statuses[0]
			}

			view := output.NewView((*pb.Cell).GetName, func(c *pb.Cell, f *output.Fields) {
				addCell(a, f, c, phaseOrOutage(status))
				cli.AddScheduling(f, status)
				if connect.CodeOf(status.Err) == connect.CodePermissionDenied {
					f.Line("Scheduler", "shown only to an API key with the operate scope")
				}
			})
			defer noteOutage(a, status)
			return view.Print(s.Out, c)
		},
	})
}

// isSilent reports whether a cell has failed to respond. A rejected request, such as that of an API
// key without the operate scope, says nothing about the cell.
func isSilent(status cli.CellStatus) bool {
	rejected := slices.Contains([]connect.Code{
		connect.CodePermissionDenied, connect.CodeResourceExhausted, connect.CodeUnimplemented,
	}, connect.CodeOf(status.Err))
	return status.Err != nil && !rejected
}

// phaseOrOutage returns a cell's phase, unless the cell has failed to respond.
func phaseOrOutage(status cli.CellStatus) string {
	phase := cli.PhaseText(status.Cell)
	switch {
	case !isSilent(status):
		return phase
	case status.Cell.GetPhase() == pb.CellPhase_CELL_PHASE_OPEN:
		return status.State()
	default:
		return status.State() + " (" + phase + ")"
	}
}

// noteOutage says what to do about a cell that does not serve its tenants.
func noteOutage(a *cli.App, status cli.CellStatus) {
	c := status.Cell
	name := output.Safe(c.GetName())
	restore := display.Command("backup restore", display.Flag("cell", c.GetName()))

	noteMissingAgents(a, c)
	switch {
	case isSilent(status):
		a.Notef("%s does not respond, so its tenants are not served. Start a majority of its agents "+
			"with their disks, which loses no job. If only a minority has its disks, see: %s. If "+
			"all disks are lost, see: %s --dry-run", name,
			display.Command("cluster recover", display.Flag("cell", c.GetName()), display.Switch("dry-run")),
			restore)
	case c.GetAbandonTime() != nil && c.GetTenants() > 0:
		a.Notef("The tenants of %s are not served. Restore them with: %s. Without a backup, start "+
			"them empty with: %s", name, restore, display.Command("cell abandon", c.GetName()))
	}
}
