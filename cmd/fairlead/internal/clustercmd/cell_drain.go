package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func cellCordonCommand(a *cli.App, undo bool) *cobra.Command {
	spec := cli.Spec{
		Use: "cordon CELL...", Short: "Stop placing new tenants in cells",
		Long: `Stop placing new tenants in the named cells. Their existing tenants are not
affected.`,
		Example: "  fairlead cell cordon cell-a",
		Check:   cellArguments,
	}
	doing := "cordon"
	if undo {
		doing = "uncordon"
		spec.Use, spec.Short = "uncordon CELL...", "Resume placing new tenants in cells"
		spec.Long, spec.Example = "Remove the cordon from the named cells, so that new tenants "+
			"can be placed in them.", "  fairlead cell uncordon cell-a"
	}
	spec.Run = func(ctx context.Context, s *cli.Session) error {
		return cli.ForEach(s, cellView(a), func(name string) (*pb.Cell, error) {
			resp, err := cli.Call(ctx, s, doing+" "+name, s.Cells.CordonCell,
				&pb.CordonCellRequest{Name: name, Undo: undo})
			return resp.GetCell(), err
		})
	}
	return a.AdminCommand(spec)
}

func cellDrainCommand(a *cli.App) *cobra.Command {
	var f waitFlags
	cmd := a.AdminCommand(cli.Spec{
		Use: "drain CELL", Short: "Reject new jobs in a cell and let existing jobs finish",
		Long: `Cordon a cell and reject new jobs in it. Workers keep running its existing jobs.

With --wait, the command returns when all of the cell's jobs have finished. Interrupting the wait
does not stop the drain.`,
		Example: `  fairlead cell drain cell-a
  fairlead cell drain cell-a --wait --wait-timeout 10m`,
		Check: func(cmd *cobra.Command, args []string) error {
			return errors.Join(cellArguments(cmd, args), f.check())
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Do(ctx, s, s.Cells.DrainCell, &pb.DrainCellRequest{Name: s.Arg})
			if err != nil {
				return err
			}
			c := resp.GetCell()
			if f.wait {
				resume := display.Command("cell drain", s.Arg, display.Switch("wait"))
				c, err = pollCell(ctx, s, &f, s.Arg, resume, func(c *pb.Cell) cellProgress {
					jobs := c.GetLoad().GetJobs()
					text := fmt.Sprintf("%s, %.0f jobs left", cli.PhaseText(c), jobs)
					return cellProgress{done: jobs == 0, text: text}
				})
				if err != nil {
					return err
				}
			}
			s.Hintf("%s, or %s", display.Command("cell evacuate", s.Arg, display.Switch("dry-run")),
				display.Command("cell undrain", s.Arg))
			return cellView(a).Print(s.Out, c)
		},
	})
	f.add(cmd, "all of the cell's jobs have finished")
	return cmd
}

func cellUndrainCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "undrain CELL", Short: "Accept new jobs in a drained cell again",
		Long: `Stop draining a cell, so that it accepts new jobs from its tenants. The cell
stays cordoned until you run "fairlead cell uncordon".`,
		Example: "  fairlead cell undrain cell-a",
		Check:   cellArguments,
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Do(ctx, s, s.Cells.DrainCell,
				&pb.DrainCellRequest{Name: s.Arg, Undo: true})
			if err != nil {
				return err
			}
			s.HintCommand("cell uncordon", s.Arg)
			return cellView(a).Print(s.Out, resp.GetCell())
		},
	})
}

func cellEvacuateCommand(a *cli.App) *cobra.Command {
	var f waitFlags
	cmd := a.AdminCommand(cli.Spec{
		Use: "evacuate CELL", Short: "Move all tenants out of a cell",
		Long: `Cordon a cell and move each of its tenants to another cell. Tenants move by
migration, a few at a time, in priority order. The command asks for confirmation; use --dry-run to
see the plan first.

With --wait, the command returns when every class of every tenant has switched. --watch also shows
the migrations in progress. Keep the cell running until it is deleted.`,
		Example: "  fairlead cell evacuate cell-a --dry-run\n" +
			"  fairlead cell evacuate cell-a --yes --watch",
		Complete: a.CompleteOne(cli.CellNames),
		DryRun:   "show the plan without changing anything", Yes: true,
		Check: func(cmd *cobra.Command, args []string) error {
			err := errors.Join(cellArguments(cmd, args), f.check(),
				cli.Exclusive(cmd, "dry-run", "wait"), cli.Exclusive(cmd, "dry-run", "watch"))
			if err != nil {
				return err
			}
			return a.Confirm(cmd.Context(), a.Yes || a.DryRun,
				"Move all tenants out of "+args[0]+"?")
		},
		Run: func(ctx context.Context, s *cli.Session) error { return evacuate(ctx, s, &f, s.Arg) },
	})
	f.add(cmd, "every tenant has switched")
	cmd.Flags().BoolVar(&f.watch, "watch", false, "wait, and show the migrations in progress")
	return cmd
}

func evacuate(ctx context.Context, s *cli.Session, f *waitFlags, name string) error {
	resp, err := cli.Call(ctx, s, "evacuate the cell "+name, s.Cells.EvacuateCell,
		&pb.EvacuateCellRequest{Name: name, DryRun: s.DryRun})
	if err != nil {
		return err
	}
	noteUnplaceable(s, resp.GetPlan())

	if f.wait || f.watch {
		how := display.Switch("wait")
		if f.watch {
			how = display.Switch("watch")
		}
		resume := display.Command("cell evacuate", name, display.Switch("yes"), how)
		resp.Cell, err = pollCell(ctx, s, f, name, resume, func(c *pb.Cell) cellProgress {
			if !f.watch && c.GetTenants() > 0 {
				return evacuationProgress(s.Now(), c, nil)
			}

			moving, err := migrationsFrom(ctx, s, name)
			if err != nil && c.GetTenants() == 0 { // until then, the migrations are only shown
				return cellProgress{err: err}
			}
			if !f.watch {
				moving = slices.DeleteFunc(moving, moveview.Served)
			}
			return evacuationProgress(s.Now(), c, moving)
		})
		if err != nil {
			return err
		}
	}
	if !s.Out.Human() {
		return s.Out.Object(name, resp)
	}
	if err := printPlan(s, resp.GetPlan()); err != nil {
		return err
	}
	if s.DryRun {
		s.Notef("Dry run: nothing was changed.")
	} else {
		s.Notef("%s is %s and has %d tenants.", output.Safe(name), cli.PhaseText(resp.GetCell()),
			resp.GetCell().GetTenants())
		s.HintCommand("placement show", display.Flag("cell", name))
	}
	return nil
}

// Limits on the explanation of a blocked evacuation. The JSON output has all tenants and cells.
const unplaceableShown, rejectionsShown = 10, 3

// noteUnplaceable says why no other cell can take some tenants. The evacuation cannot finish until
// an operator acts, so the note precedes any wait.
func noteUnplaceable(s *cli.Session, plan *pb.PlacementPlan) {
	count := 0
	for _, d := range plan.GetDecisions() {
		if d.GetTarget() != "" {
			continue
		}
		count++
		if count <= unplaceableShown {
			s.Notef("%s cannot leave %s%s.", output.Safe(d.GetTenant()), output.Safe(d.GetSource()),
				output.Safe(rejectionsText(d)))
		}
	}

	if more := count - unplaceableShown; more > 0 {
		s.Notef("Neither can %s.", display.Count(more, "other tenant", "other tenants"))
	}
	if count > 0 {
		s.Notef("The evacuation waits until a cell can take them. To change a tenant's pin or " +
			"other placement rules, use fairlead tenant update.")
	}
}

// rejectionsText lists the different reasons why cells cannot take a tenant, each with its first
// cell.
func rejectionsText(d *pb.PlacementDecision) string {
	var text strings.Builder
	var reasons []string
	for _, c := range d.GetCandidates() {
		if len(reasons) == rejectionsShown || slices.Contains(reasons, c.GetRejected()) {
			continue
		}
		reasons = append(reasons, c.GetRejected())
		fmt.Fprintf(&text, "; %s: %s", c.GetCell(), c.GetRejected())
	}
	return text.String()
}

// migrationsFrom returns the active migrations out of a cell.
func migrationsFrom(ctx context.Context, s *cli.Session, name string) ([]*pb.Migration, error) {
	req := &pb.ListMigrationsRequest{Live: true, Cell: name, PageSize: cli.PageSizeMax}
	pages := cli.CallPages(ctx, s, "list the migrations of "+name, s.Migrations.ListMigrations, req)

	var all []*pb.Migration
	for page, err := range pages {
		if err != nil {
			return nil, err
		}
		all = append(all, page.GetMigrations()...)
	}
	return slices.DeleteFunc(all, func(m *pb.Migration) bool { return m.GetSource() != name }), nil
}

// switching reports whether a migration still needs its source cell, although the tenant may no
// longer count there. A class that has just switched returns if its first jobs fail.
func switching(m *pb.Migration) bool {
	return m.GetState() == pb.MigrationState_MIGRATION_STATE_RAMPING ||
		m.GetState() == pb.MigrationState_MIGRATION_STATE_REVERSING
}

func evacuationProgress(now time.Time, c *pb.Cell, moving []*pb.Migration) cellProgress {
	p := cellProgress{done: c.GetTenants() == 0 && !slices.ContainsFunc(moving, switching)}
	p.text = fmt.Sprintf("%s, %d tenants left", cli.PhaseText(c), c.GetTenants())
	separator := "; migrating: "
	for _, m := range moving {
		tenant := output.Safe(m.GetTenant())
		p.text += separator + tenant + " " + moveview.State(m.GetState())
		separator = "; "
		if m.GetHeld() != "" {
			p.text += ", held: " + output.Safe(m.GetHeld())
		}
		p.bars = append(p.bars, fmt.Sprintf("  %-*s %s  to %s, %s",
			moveview.NameWidth, output.Cut(tenant, moveview.NameWidth),
			moveview.Bar(moveview.Done(moveview.Steps(now, m))),
			output.Safe(m.GetTarget()), moveview.Line(m)))
	}
	return p
}
