package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/movestep"
)

func migrateStatusCommand(a *cli.App) *cobra.Command {
	var watch bool
	interval, timeout := cli.NewDuration(migrationInterval), cli.NewDuration(0)
	cmd := migrationCommand(a, cli.Spec{
		Use: "status --tenant TENANT", Short: "Show a migration's status",
		Long: `Show a migration's state and attempt, the owner and epoch of each class, the copy's
progress and lag, the latest gate results, the next step, and what "abort" or "reverse" would do
now. A PENDING gate awaits traffic or the migration's own work, and needs no action.

The gate "grants" counts all of a class's starts at the target. The gate "start" counts only those
of a short window, so its number can be far lower.

--watch shows each step's progress, updated in place on a terminal and otherwise as one line per
change. With -o json, it prints one object per line. The exit code is 0 once the target cell
serves the tenant, and 1 if the migration ends in any other way.`,
		Example: `  fairlead migrate status --tenant acme
  fairlead migrate status acme --watch
  fairlead migrate status --tenant acme -o json`,
		Check: func(*cobra.Command, []string) error {
			return cmp.Or(cli.CheckInterval(interval, "1s"),
				cli.InvalidIf(timeout.Value < 0, "--wait-timeout",
					"use a duration such as 1h, or 0s for no limit", "is %v, below 0", timeout))
		},
	}, func(ctx context.Context, s *cli.Session, m *pb.Migration) error {
		if watch {
			return watchMigration(ctx, s, m, interval, timeout)
		}
		return printMigration(s, m)
	})
	cmd.Flags().BoolVar(&watch, "watch", false, "follow the migration until it settles")
	cmd.Flags().Var(interval, "interval", "refresh interval of --watch")
	cmd.Flags().Var(timeout, "wait-timeout", "maximum duration of --watch (default: no limit)")
	return cmd
}

// watchMigration shows a migration until it settles. Its outcome determines the exit code.
func watchMigration(
	ctx context.Context, s *cli.Session, m *pb.Migration, every, timeout *cli.DurationValue,
) error {
	ctx, cancel := cli.WithWaitTimeout(ctx, timeout.Value)
	defer cancel()
	var onChange func(*pb.Migration) error
	if !s.Out.Human() && s.Out.Format != output.FormatName {
		onChange = func(m *pb.Migration) error { return s.Out.Line(m) }
	}

	resting := func(m *pb.Migration) bool {
		return moveview.Ended(m) || m.GetState() == pb.MigrationState_MIGRATION_STATE_CUT_OVER
	}
	m, err := followMigration(ctx, s, every.Value, m, resting, onChange)
	if err != nil {
		return stoppedWaiting(ctx, s.App, err, m, timeout)
	}
	if onChange == nil {
		if err := printMigration(s, m); err != nil {
			return err
		}
	}

	hintNextStep(s.App, m)
	return served().problem(m)
}

// printMigration prints all details of a migration except its events.
func printMigration(s *cli.Session, m *pb.Migration) error {
	var desc output.Fields
	desc.Line("Migration", m.GetId())
	desc.Line("Tenant", m.GetTenant())
	desc.Line("From", m.GetSource())
	desc.Line("To", m.GetTarget())
	desc.Linef("State", "%s, for %s", stateText(m), s.Age(m.GetEnterTime()))
	desc.Line("Held", m.GetHeld())
	desc.Line("Attempt", m.GetAttempt())
	desc.Linef("Reason", "%s, by %s", output.Safe(m.GetReason()), output.Safe(m.GetActor()))
	desc.Line("Started", s.TimeWithAge(m.GetCreateTime()))
	desc.Line("Finished", s.TimeWithAge(m.GetEndTime()))
	desc.Line("Copied", moveview.Copied(m.GetProgress()))
	desc.Line("Lag", lagText(m))
	desc.Line("Throttled", throttleText(m))
	desc.Line("Next step", nextStepText(m))
	desc.Line("To undo", m.GetUndo())
	table := desc.Table("CLASS", "PHASE", "OWNER", "EPOCH", "PAUSE", "[POSITION]", "[FENCED]",
		"[COMMITTED]", "[ACTIVATED]")
	for _, l := range m.GetLanes() {
		table.Add(cli.ClassText(l.GetClass()), moveview.Phase(l.GetPhase()), l.GetOwner(),
			l.GetEpoch(), output.ProtoDuration(l.GetPause()), l.GetPosition(),
			s.Age(l.GetFenceTime()), s.Age(l.GetCommitTime()), s.Age(l.GetActivateTime()))
	}

	addGates(&desc, moveview.Gates(m), func(g *pb.Gate) string {
		if movestep.Pending(m, g) {
			return "PENDING"
		}
		return gateResult(g)
	})
	return s.Out.Result(m.GetId(), m, desc)
}

// stateText keeps the cleanup from being mistaken for the drain of a fenced class.
func stateText(m *pb.Migration) string {
	if m.GetState() == pb.MigrationState_MIGRATION_STATE_DRAINING {
		return moveview.State(m.GetState()) + " (deleting the old copy)"
	}
	return moveview.State(m.GetState())
}

// nextStepText keeps the cleanup after a migration from reading as a task for the operator.
func nextStepText(m *pb.Migration) string {
	if m.GetState() == pb.MigrationState_MIGRATION_STATE_DRAINING && m.GetHeld() == "" {
		return m.GetNextStep() + " (automatic)"
	}
	return m.GetNextStep()
}

// lagText formats how far the copy is behind while the migration is active.
func lagText(m *pb.Migration) string {
	if moveview.Ended(m) {
		return output.None
	}
	return moveview.Lag(m)
}

func throttleText(m *pb.Migration) string {
	switch {
	case moveview.Ended(m):
		return output.None
	case m.GetProgress().GetThrottled():
		return "yes, to protect " + output.Safe(m.GetSource())
	case m.GetOptions().GetBytesPerSecond() > 0:
		return "no, at most " + output.Bytes(m.GetOptions().GetBytesPerSecond()) + "/s"
	default:
		return output.None
	}
}

func migrateListCommand(a *cli.App) *cobra.Command {
	var live bool
	cmd := a.AdminCommand(cli.Spec{
		Use: "list", Short: "List migrations, newest first",
		Long: `List active migrations and the retained finished ones, newest first.

DONE covers all six steps. In the state cut-over it is 83 %: the target already serves the tenant,
and the last step only keeps a copy for rollback.`,
		Example: "  fairlead migrate list --live\n" +
			"  fairlead migrate list --cell cell-a -o wide\n" +
			"  fairlead migrate list -o name",
		Limit: true,
		Cell:  "only migrations from or to this `cell`",
		Check: cli.CheckCell,
		Run: func(ctx context.Context, s *cli.Session) error {
			req := &pb.ListMigrationsRequest{Live: live, Cell: a.Cell}
			return cli.List(ctx, s, "list migrations", s.Migrations.ListMigrations, req,
				(*pb.ListMigrationsResponse).GetMigrations, migrationView(a))
		},
	})
	cmd.Flags().BoolVar(&live, "live", false, "only active migrations")
	cli.CompleteFlag(cmd, "cell", a.Complete(cli.RoleAdmin, cli.CellNames))
	return cmd
}

func migrationView(a *cli.App) output.View[*pb.Migration] {
	return output.NewView((*pb.Migration).GetId, func(m *pb.Migration, f *output.Fields) {
		phases := make([]string, 0, len(m.GetLanes()))
		for _, l := range m.GetLanes() {
			phases = append(phases, cli.ClassText(l.GetClass())+" "+moveview.Phase(l.GetPhase()))
		}

		f.Column("MIGRATION", m.GetId())
		f.Column("TENANT", m.GetTenant())
		f.Column("FROM", m.GetSource())
		f.Column("TO", m.GetTarget())
		f.Column("STATE", moveview.State(m.GetState()))
		f.Column("DONE", doneText(a.Now(), m))
		f.Column("HELD", output.Cut(output.Safe(m.GetHeld()), heldWidth))
		f.Column("AGE", a.Age(m.GetCreateTime()))
		f.Column("[REASON]", m.GetReason())
		f.Column("[ACTOR]", m.GetActor())
		f.Column("[ATTEMPT]", m.GetAttempt())
		f.Column("[CLASSES]", strings.Join(phases, ", "))
	})
}

// doneText formats a migration's progress toward its target. One that was turned back has none.
func doneText(now time.Time, m *pb.Migration) string {
	if m.GetState() >= pb.MigrationState_MIGRATION_STATE_ABORTING {
		return output.None
	}
	return percent(moveview.Done(moveview.Steps(now, m)))
}

// heldWidth is the width at which tables truncate the reason for a hold.
const heldWidth = 40

func migrateEventsCommand(a *cli.App) *cobra.Command {
	return migrationCommand(a, cli.Spec{
		Use: "events --tenant TENANT", Short: "Show a migration's history",
		Long: `List a migration's retained events, oldest first, with the actor, reason,
attempt and resulting epoch of each. In JSON, "drain and cut over" is called "commit". The later
state "draining" is a different step, in which the source deletes its copy.`,
		Example: "  fairlead migrate events --tenant acme\n  fairlead migrate events --tenant acme -o json",
	}, func(_ context.Context, s *cli.Session, m *pb.Migration) error {
		return output.WriteList(s.Out, eventView(), m.GetEvents())
	})
}

func eventView() output.View[*pb.MigrationEvent] {
	name := (*pb.MigrationEvent).GetWhat
	return output.NewView(name, func(e *pb.MigrationEvent, f *output.Fields) {
		epoch := output.None
		if e.GetEpoch() > 0 {
			epoch = fmt.Sprint(e.GetEpoch())
		}

		f.Column("TIME", millisecondTime(e.GetTime()))
		f.Column("WHO", e.GetActor())
		f.Column("WHAT", movestep.EventText(e))
		f.Column("ATTEMPT", e.GetAttempt())
		f.Column("EPOCH", epoch)
		f.Column("WHY", e.GetWhy())
	})
}

// millisecondTime formats a time with milliseconds, because the steps of a switch are that close
// together.
func millisecondTime(t *timestamppb.Timestamp) string {
	if t == nil {
		return output.None
	}
	return t.AsTime().UTC().Format("2006-01-02T15:04:05.000Z")
}
