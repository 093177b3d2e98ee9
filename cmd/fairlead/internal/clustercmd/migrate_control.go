package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// control defines a command that acts on a migration.
type control struct {
	action pb.MigrationAction
	doing  string // a phrase such as "pause"
	// question is the confirmation prompt, with %s for the tenant. It is empty for a command that
	// is not destructive.
	question string
	// goal returns the condition for --wait, given the migration's previous state. It is nil for a
	// command that takes effect immediately.
	goal  func(*pb.ControlMigrationRequest, *pb.Migration) goal
	until string // describes the goal in the help of --wait
	check func() error
	fill  func(*pb.ControlMigrationRequest)
}

// controlCommand returns the command that c defines. spec supplies the help texts.
func controlCommand(a *cli.App, spec cli.Spec, c *control) *cobra.Command {
	var w waitFlags
	var why string
	spec.DryRun = "show what would happen without changing anything"
	spec.Yes = c.question != ""
	spec.Flags = func(cmd *cobra.Command) {
		cmd.Flags().StringVar(&why, "why", "", "`reason` to record in the migration's events")
		if c.action == pb.MigrationAction_MIGRATION_ACTION_ABORT {
			// Scripts pass it to every command that ends a migration.
			cmd.Flags().Bool("yes", false, "has no effect, because an abort needs no confirmation")
		}
		if c.goal != nil {
			w.addWith(cmd, c.until, migrationWaitDefault, migrationInterval)
		}
	}
	spec.Check = func(cmd *cobra.Command, _ []string) error {
		errs := []error{cli.Exclusive(cmd, "dry-run", "wait")}
		if c.goal != nil {
			errs = append(errs, w.check())
		}
		if c.check != nil {
			errs = append(errs, c.check())
		}
		return errors.Join(errs...)
	}
	run := func(ctx context.Context, s *cli.Session, m *pb.Migration) error {
		req := &pb.ControlMigrationRequest{
			Id: m.GetId(), Action: c.action, Why: why, DryRun: s.DryRun,
		}
		if c.fill != nil {
			c.fill(req)
		}

		if c.question != "" && !s.Yes && !s.DryRun {
			preview := proto.CloneOf(req)
			preview.DryRun = true
			if _, err := c.send(ctx, s, m, preview); err != nil {
				return err
			}
			question := fmt.Sprintf(c.question, output.Safe(m.GetTenant()))
			if err := s.Confirm(ctx, false, question); err != nil {
				return err
			}
		}
		return runControl(ctx, s, &w, c, m, req)
	}
	return migrationCommand(a, spec, run)
}

// send makes the request and prints its effects, including what would be lost.
func (c *control) send(
	ctx context.Context, s *cli.Session, m *pb.Migration, req *pb.ControlMigrationRequest,
) (*pb.Migration, error) {
	doing := c.doing + " the migration " + m.GetId()
	resp, err := cli.Call(ctx, s, doing, s.Migrations.ControlMigration, req)
	if err != nil {
		return nil, controlProblem(err, c, m)
	}
	s.Notef("%s", resp.GetText())
	return resp.GetMigration(), nil
}

// runControl applies the action, waits for it if requested, and prints the migration.
func runControl(
	ctx context.Context, s *cli.Session, w *waitFlags, c *control, m *pb.Migration,
	req *pb.ControlMigrationRequest,
) error {
	changed, err := c.send(ctx, s, m, req)
	switch {
	case err != nil:
		return err
	case w.wait:
		return waitMigration(ctx, s, w, changed, c.goal(req, m))
	case s.DryRun:
		s.Notef("Dry run: nothing was changed.")
	default:
		s.Hintf("%s", suggestMigrate("status", m, display.Switch("watch")))
	}
	return printMigration(s, changed)
}

// controlProblem suggests the command that fits the migration's state, if the given one came too
// early or too late.
func controlProblem(err error, c *control, m *pb.Migration) error {
	p := failure.Explain(err)
	if p.Code != failure.Refused || p.Remedy != "" || moveview.Ended(m) {
		return err
	}

	switch {
	case c.action == pb.MigrationAction_MIGRATION_ACTION_ABORT && Committed(m):
		p.Remedy = "undo it with: " + suggestMigrate("reverse", m)
	case c.action == pb.MigrationAction_MIGRATION_ACTION_REVERSE && !Committed(m):
		p.Remedy = "stop it with: " + suggestMigrate("abort", m)
	case c.action == pb.MigrationAction_MIGRATION_ACTION_COMPLETE:
		p.Remedy = "check its status with: " + suggestMigrate("status", m)
	default:
		return err
	}
	return p
}

// Committed reports whether any class of the migration has been committed to the target cell.
func Committed(m *pb.Migration) bool {
	return slices.ContainsFunc(m.GetLanes(), func(l *pb.MigrationLane) bool {
		switch l.GetPhase() { //nolint:exhaustive // every other phase is at the source
		case pb.LanePhase_LANE_PHASE_COMMITTED, pb.LanePhase_LANE_PHASE_OBSERVING,
			pb.LanePhase_LANE_PHASE_MOVED:
			return true
		default:
			return false
		}
	})
}

func migratePauseCommand(a *cli.App) *cobra.Command {
	return controlCommand(a, cli.Spec{
		Use: "pause --tenant TENANT", Short: "Pause a migration",
		Long: `Pause a migration, so that no class is switched and nothing is rolled back. Copying
continues, which lets the migration resume without delay. A switch that is already in progress
first completes or is rolled back.`,
		Example: "  fairlead migrate pause --tenant acme --why 'release at noon'",
	}, &control{action: pb.MigrationAction_MIGRATION_ACTION_PAUSE, doing: "pause"})
}

func migrateResumeCommand(a *cli.App) *cobra.Command {
	return controlCommand(a, cli.Spec{
		Use: "resume --tenant TENANT", Short: "Resume a paused or held migration",
		Long: `Resume a migration that was paused or is held for another reason. If the cause
has not been fixed, the migration is held again.`,
		Example: "  fairlead migrate resume --tenant acme",
	}, &control{action: pb.MigrationAction_MIGRATION_ACTION_RESUME, doing: "resume"})
}

func migrateThrottleCommand(a *cli.App) *cobra.Command {
	var rate cli.SizeValue
	c := &control{
		action: pb.MigrationAction_MIGRATION_ACTION_THROTTLE, doing: "throttle",
		check: func() error {
			if rate.Bytes <= 0 {
				return failure.Usagef("use a size such as 8MiB",
					"--bytes-per-second is required and must be greater than 0")
			}
			return nil
		},
		fill: func(req *pb.ControlMigrationRequest) { req.BytesPerSecond = rate.Bytes },
	}
	cmd := controlCommand(a, cli.Spec{
		Use:   "throttle --tenant TENANT --bytes-per-second SIZE",
		Short: "Change a migration's copy rate",
		Long: `Set a migration's maximum copy rate. The migration also slows down automatically
while the source cell's latency is higher than before it started, to no less than 1/16 of the
limit or 384 KiB/s, whichever is higher. Copying is never throttled while a class is paused for
its switch.`,
		Example: "  fairlead migrate throttle --tenant acme --bytes-per-second 4MiB\n" +
			"  fairlead migrate throttle --tenant acme --bytes-per-second 256MiB",
	}, c)
	cmd.Flags().Var(&rate, "bytes-per-second", "maximum copy rate, such as 8MiB (required)")
	return cmd
}

// switched returns the goal of a switch: the target cell serves the named class, or one more class
// than before.
func switched(req *pb.ControlMigrationRequest, before *pb.Migration) goal {
	moved := func(m *pb.Migration) (n int) {
		for _, l := range m.GetLanes() {
			if l.GetPhase() == pb.LanePhase_LANE_PHASE_MOVED &&
				(req.GetClass() == pb.Class_CLASS_UNSPECIFIED || l.GetClass() == req.GetClass()) {
				n++
			}
		}
		return n
	}
	had := moved(before)
	g := served()
	all := g.reached
	g.reached = func(m *pb.Migration) bool { return moved(m) > had || all(m) }
	return g
}

// endsAs returns the goal of a command that ends a migration.
func endsAs(
	state pb.MigrationState, lost string,
) func(*pb.ControlMigrationRequest, *pb.Migration) goal {
	return func(*pb.ControlMigrationRequest, *pb.Migration) goal {
		return goal{reached: func(m *pb.Migration) bool { return m.GetState() == state }, lost: lost}
	}
}

func migrateSwitchCommand(a *cli.App) *cobra.Command {
	class := cli.NewEnum("", config.ClassNames())
	cmd := controlCommand(a, cli.Spec{
		Use: "switch --tenant TENANT", Short: "Switch the next class of a manual migration",
		Long: `Allow a migration that was started with --manual to switch its next class. Once all
gates pass, the class is fenced, drained and cut over to the target cell, which pauses it briefly.`,
		Example: "  fairlead migrate switch --tenant acme\n" +
			"  fairlead migrate switch --tenant acme --class batch --wait",
	}, &control{
		action: pb.MigrationAction_MIGRATION_ACTION_SWITCH, doing: "switch a class of",
		goal: switched, until: "the target cell serves the class",
		fill: func(req *pb.ControlMigrationRequest) { req.Class = cli.ClassOf(class.Value) },
	})
	cmd.Flags().Var(class, "class", "class to switch (default: the next one)")
	return cmd
}

func migrateAbortCommand(a *cli.App) *cobra.Command {
	return controlCommand(a, cli.Spec{
		Use: "abort --tenant TENANT", Short: "Abort a migration before its first switch",
		Long: `Abort a migration. The tenant stays in its source cell without losing data, and the
copy is deleted. If the target cell already serves a class, the request is rejected: use "fairlead
migrate reverse" instead.`,
		Example: "  fairlead migrate abort --tenant acme\n  fairlead migrate abort --tenant acme --dry-run",
	}, &control{
		action: pb.MigrationAction_MIGRATION_ACTION_ABORT, doing: "abort",
		until: "the copy in the target cell is deleted",
		goal: endsAs(pb.MigrationState_MIGRATION_STATE_ABORTED,
			"the migration could not be aborted"),
	})
}

func migrateReverseCommand(a *cli.App) *cobra.Command {
	return controlCommand(a, cli.Spec{
		Use: "reverse --tenant TENANT", Short: "Move a switched tenant back to its source cell",
		Long: `Move each switched class back: pause it briefly, copy its changes back, and serve
it from the source cell again. Nothing that the target cell accepted is lost. You can reverse a
migration until its rollback window ends or it is completed. The command shows what it will do and
asks for confirmation.`,
		Example: "  fairlead migrate reverse --tenant acme --dry-run\n" +
			"  fairlead migrate reverse --tenant acme --yes --wait",
	}, &control{
		action: pb.MigrationAction_MIGRATION_ACTION_REVERSE, doing: "reverse",
		question: "Move %s back?", until: "the source cell serves the tenant again",
		goal: endsAs(pb.MigrationState_MIGRATION_STATE_ROLLED_BACK,
			"the migration could not be reversed"),
	})
}

func migrateCompleteCommand(a *cli.App) *cobra.Command {
	return controlCommand(a, cli.Spec{
		Use: "complete --tenant TENANT", Short: "End a migration's rollback window",
		Long: `Complete a migration before its rollback window ends. The source cell stops
receiving the tenant's changes, and about ten minutes later it starts deleting its copy. After
that, only a new migration can move the tenant back. The command shows the consequences and asks
for confirmation.`,
		Example: "  fairlead migrate complete --tenant acme --dry-run\n" +
			"  fairlead migrate complete --tenant acme --yes",
	}, &control{
		action: pb.MigrationAction_MIGRATION_ACTION_COMPLETE, doing: "complete",
		question: "Complete the migration of %s? It can then no longer be reversed.",
		until:    "the copy in the source cell is deleted",
		goal: endsAs(pb.MigrationState_MIGRATION_STATE_RELEASED,
			"the migration could not be completed"),
	})
}
