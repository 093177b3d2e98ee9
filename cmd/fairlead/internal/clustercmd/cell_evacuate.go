package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// evacuateFlags are the flags of fairlead cell evacuate.
type evacuateFlags struct {
	waitFlags
	window *cli.DurationValue
}

func cellEvacuateCommand(a *cli.App) *cobra.Command {
	f := evacuateFlags{window: cli.NewDuration(0)}
	cmd := a.AdminCommand(cli.Spec{
		Use: "evacuate CELL", Short: "Move all tenants out of a cell",
		Long: `Cordon a cell and migrate its tenants to other cells while they keep working. Large
tenants move one at a time, and small ones together. The command asks for confirmation; use
--dry-run to see the plan and an estimate of its duration first.

The cell keeps a copy of each tenant for the rollback window. Only a limited number of migrations
can be open, so a shorter --rollback-window speeds up the evacuation of many tenants.

Repeat the command to change the window, also for its moves under way, or to resume held moves. It
does not resume a move that an operator paused, or one whose copies differ.

With --wait, the command returns when every tenant has switched, and says when the cell can be
deleted. --watch also shows some of the moves. Keep the cell running until it is deleted.`,
		Example: `  fairlead cell evacuate cell-a --dry-run
  fairlead cell evacuate cell-a --yes --watch
  fairlead cell evacuate cell-a --yes --wait --rollback-window 1m`,
		Complete: a.CompleteOne(cli.CellNames),
		DryRun:   "show the plan without changing anything", Yes: true,
		Check: func(cmd *cobra.Command, args []string) error {
			err := errors.Join(cellArguments(cmd, args), f.check(), f.checkWindow(cmd),
				cli.Exclusive(cmd, "dry-run", "wait"), cli.Exclusive(cmd, "dry-run", "watch"))
			if err != nil {
				return err
			}
			return a.Confirm(cmd.Context(), a.Yes || a.DryRun,
				"Move all tenants out of "+args[0]+"?")
		},
		Run: func(ctx context.Context, s *cli.Session) error { return evacuate(ctx, s, &f, s.Arg) },
	})

	f.addWith(cmd, "every tenant has switched", retireWaitDefault, cellWaitInterval)
	cmd.Flags().BoolVar(&f.watch, "watch", false, "wait, and show the migrations in progress")
	cmd.Flags().Var(f.window, "rollback-window",
		"how long each move can be reversed; also limits the delay before its old copy is wiped "+
			"(default 1h)")
	return cmd
}

func (f *evacuateFlags) checkWindow(cmd *cobra.Command) error {
	outside := f.window.Value < time.Second || f.window.Value > migrate.RollbackWindowMax
	return cli.InvalidIf(cmd.Flags().Changed("rollback-window") && outside, "--rollback-window",
		"use a duration such as 1m", "is %v, outside 1s to %s",
		f.window, cell.FormatDuration(migrate.RollbackWindowMax))
}

func evacuate(ctx context.Context, s *cli.Session, f *evacuateFlags, name string) error {
	resp, err := cli.Call(ctx, s, "evacuate the cell "+name, s.Cells.EvacuateCell,
		&pb.EvacuateCellRequest{
			Name: name, DryRun: s.DryRun, RollbackWindow: f.window.IfSet(s.Cmd, "rollback-window"),
		})
	if err != nil {
		return err
	}

	if s.Out.Human() {
		if !s.Out.Wide() {
			shortenDeferrals(resp.GetPlan())
		}
		if err := printPlan(s, resp.GetPlan()); err != nil {
			return err
		}
	}

	targets := cli.TextsOf(resp.GetPlan().GetDecisions(), (*pb.PlacementDecision).GetTarget)
	warnAboutTargets(ctx, s, targets)
	warnUntested(s, resp)
	noteUnplaceable(s, resp.GetPlan())
	noteForecast(s, resp)

	if f.wait || f.watch {
		if resp.Cell, err = awaitEvacuation(ctx, s, &f.waitFlags, name); err != nil {
			return err
		}
		resp.Evacuation = resp.GetCell().GetEvacuation()
	}

	if !s.Out.Human() {
		return s.Out.Object(name, resp)
	}
	noteEvacuationSummary(s, resp.GetCell(), resp.GetEvacuation())
	return nil
}

// shortenDeferrals drops most of a plan's deferrals, of which each move under way has one. It keeps
// the last, because the notes about whole cells follow those about single tenants.
func shortenDeferrals(plan *pb.PlacementPlan) {
	const shown = 5

	if more := len(plan.GetHeld()) - shown; more > 1 {
		plan.Held = append(plan.Held[more:],
			"and "+display.Number(int64(more))+" more, which -o wide lists")
	}
}

// warnUntested warns of targets with other workers, because an evacuation's canary is too short to
// notice that they fail.
func warnUntested(s *cli.Session, resp *pb.EvacuateCellResponse) {
	targets := resp.GetUntestedTargets()
	if len(targets) == 0 {
		return
	}

	s.Notef("Warning: %s may have other workers than %s. They are untested, and an evacuation is "+
		"not reversed if they fail its jobs.",
		output.Safe(strings.Join(targets, ", ")), output.Safe(resp.GetCell().GetName()))
	if !s.DryRun {
		return
	}

	// The default window would keep the source for a day.
	for _, target := range targets {
		s.Notef("Move one active tenant first: %s", display.Command("migrate start", "TENANT",
			display.Flag("to-cell", target), display.Flag("rollback-window", "1h"),
			display.Switch("wait")))
	}
}

// noteForecast says what the command has resumed, and how long the evacuation will take.
func noteForecast(s *cli.Session, resp *pb.EvacuateCellResponse) {
	if n := resp.GetResumed(); n > 0 && s.DryRun {
		s.Notef("This would resume %s.", display.Plural(n, "held move"))
	} else if n > 0 {
		s.Notef("Resumed %s.", display.Plural(n, "held move"))
	}

	e := resp.GetEvacuation()
	for _, o := range e.GetObstacles() {
		tenant := display.Flag("tenant", o.GetTenant())
		switch kind := o.GetKind(); {
		case kind == "waiting":
			s.Notef("%s: %s.", output.Safe(o.GetTenant()), output.Safe(o.GetText()))
		case kind == "paused":
			s.Notef("The move of %s stays paused. To continue it, run: %s",
				output.Safe(o.GetTenant()), display.Command("migrate resume", tenant))
		case kind == "held" && !s.DryRun:
			s.Notef("The move of %s stays held (%s). For details, run: %s", output.Safe(o.GetTenant()),
				output.Safe(o.GetText()), display.Command("migrate status", tenant))
		}
	}

	window := output.ProtoDuration(e.GetRollbackWindow())
	if movable := e.GetTenantsLeft() - e.GetTenantsUnplaceable(); movable > 0 {
		s.Notef("Moving %s takes about %s. Each move can be reversed for %s.",
			display.Count(movable, "tenant", "tenants"), timeLeftText(e), window)
	}
	if e.GetLimitedByWindow() {
		s.Notef("Later moves wait for the rollback windows of earlier ones. To finish sooner, "+
			"give a --rollback-window below %s.", window)
	}
}

// noteEvacuationSummary says how far an evacuation is, and when its cell can be deleted.
func noteEvacuationSummary(s *cli.Session, c *pb.Cell, e *pb.Evacuation) {
	name := output.Safe(c.GetName())
	switch {
	case s.DryRun:
		s.Notef("%s Dry run: nothing was changed.", deletionText(s, e))
	case e.GetTenantsLeft() > 0:
		s.Notef("%s is evacuating: %s. %s", name, countsText(e), deletionText(s, e))
		s.HintCommand("cell get", c.GetName())
	default:
		s.Notef("%s is evacuated: %s moved. %s", name,
			display.Count(e.GetTenantsMoved(), "tenant", "tenants"), deletionText(s, e))
		s.HintCommand("cell delete", c.GetName(), display.Switch("wait"))
	}
}

func deletionText(s *cli.Session, e *pb.Evacuation) string {
	switch {
	case e.GetTenantsLeft() == 0 && e.GetMigrations() == 0:
		return "The cell can be deleted now."
	case e.GetTenantsUnplaceable() > 0:
		return "The cell cannot be deleted until every tenant has a target."
	case len(e.GetObstacles()) > 0 && e.GetObstacles()[0].GetKind() != "waiting":
		first := e.GetObstacles()[0]
		return fmt.Sprintf("The cell cannot be deleted until the %s move of %s has finished.",
			output.Safe(first.GetKind()), output.Safe(first.GetTenant()))
	default:
		return "The cell can be deleted at about " + s.TimeWithAge(e.GetDeleteTime()) +
			", and must run until then."
	}
}

// Limits on the explanation of a blocked evacuation. The JSON output has all tenants.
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
