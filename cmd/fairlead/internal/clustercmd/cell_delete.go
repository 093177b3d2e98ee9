package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// retireWaitDefault covers the evacuation of a full cell with the default rollback window.
const retireWaitDefault = 24 * time.Hour

func cellDeleteCommand(a *cli.App) *cobra.Command {
	var f waitFlags
	cmd := a.AdminCommand(cli.Spec{
		Use: "delete CELL", Short: "Delete an empty cell",
		Long: `Delete a cell that has no tenants. Its agents no longer belong to it and can be
stopped. The command asks for confirmation.

After an evacuation, the cell keeps a copy of each tenant until that tenant's migration has
finished, which takes about 70 minutes by default. With --wait, the command waits for the
evacuation, for these migrations, and until most control agents have the cell's cost records. It
then deletes the cell. Interrupting the wait leaves the cell in place.`,
		Example: "  fairlead cell delete cell-a\n  fairlead cell delete cell-a --yes --wait",
		Yes:     true,
		Check: func(cmd *cobra.Command, args []string) error {
			if err := errors.Join(cellArguments(cmd, args), f.check()); err != nil {
				return err
			}
			return a.Confirm(cmd.Context(), a.Yes,
				"Delete the cell "+args[0]+"? This cannot be undone.")
		},
		Run: func(ctx context.Context, s *cli.Session) error { return deleteCell(ctx, s, &f) },
	})
	f.addWith(cmd, "the cell's migrations have finished", retireWaitDefault, cellWaitInterval)
	return cmd
}

func deleteCell(ctx context.Context, s *cli.Session, f *waitFlags) error {
	again := display.Command("cell delete", s.Arg, display.Switch("wait"))
	request := func() error {
		_, err := cli.Do(ctx, s, s.Cells.DeleteCell, &pb.DeleteCellRequest{Name: s.Arg})
		return err
	}

	var err error
	if f.wait {
		err = deleteWhenReady(ctx, s, f, again, request)
	} else {
		err = request()
	}
	if rejection.From(err).GetReason() == "IN_USE" {
		evacuate := display.Command("cell evacuate", s.Arg, display.Switch("watch"))
		return failure.Explain(err).Fix("if it has tenants, run " + evacuate + "; then run " + again)
	}
	if err != nil {
		return err
	}
	return s.Out.Resultf(s.Arg, &pb.DeleteCellResponse{}, "Deleted cell %s.", s.Arg)
}

// deleteWhenReady waits until the cell's evacuation is over, and no migration is from or to the
// cell. It then repeats the request until enough control agents have the cell's records.
func deleteWhenReady(
	ctx context.Context, s *cli.Session, f *waitFlags, again string, request func() error,
) error {
	var result error
	_, err := pollCell(ctx, s, f, s.Arg, again, func(c *pb.Cell) cellProgress {
		p := migrationsProgress(ctx, s, c)
		if !p.done || p.err != nil {
			return p
		}

		result = request()
		why := rejection.From(result)
		if why.GetReason() == "RECORDS_NOT_COPIED" && why.GetRetryAfter() != nil {
			return cellProgress{text: output.Safe(why.GetMessage())}
		}
		return p
	})

	if p, ok := errors.AsType[*failure.Problem](err); ok && p.Code == failure.TimedOut {
		p.What = fmt.Sprintf("timed out after %v; %s was not deleted", f.timeout, s.Arg)
	}
	return cmp.Or(err, result)
}

func migrationsProgress(ctx context.Context, s *cli.Session, c *pb.Cell) cellProgress {
	if e := c.GetEvacuation(); e != nil {
		return retirementProgress(e)
	}
	return newestMigration(ctx, s)
}

// retirementProgress describes an evacuation up to the wipe of its last rollback copy.
func retirementProgress(e *pb.Evacuation) cellProgress {
	left, migrations := e.GetTenantsLeft(), e.GetMigrations()
	if left > 0 {
		p := evacuationProgress(e)
		p.done = migrations == 0 && left == e.GetTenantsUnplaceable() // waiting would not help
		return p
	}
	if migrations == 0 {
		return cellProgress{done: true}
	}

	until := cmp.Or(obstacleText(e), ", until about "+cli.UTCText(e.GetDeleteTime().AsTime()))
	return cellProgress{
		text: "waiting for " + display.Plural(migrations, "migration") + until, milestone: "migrations",
	}
}

// newestMigration describes the latest unfinished migration from or to the cell.
func newestMigration(ctx context.Context, s *cli.Session) cellProgress {
	resp, err := cli.CallWithRetry(ctx, s, FollowOutageMax, true, "list the migrations of "+s.Arg,
		s.Migrations.ListMigrations, &pb.ListMigrationsRequest{Live: true, Cell: s.Arg, PageSize: 1})
	if err != nil || len(resp.GetMigrations()) == 0 {
		return cellProgress{done: true, err: err}
	}

	newest := resp.GetMigrations()[0]
	text := fmt.Sprintf("waiting for the migration of %s: %s",
		output.Safe(newest.GetTenant()), moveview.State(newest.GetState()))
	if held := newest.GetHeld(); held != "" {
		text += ", held: " + output.Safe(held)
	}
	return cellProgress{text: text}
}
