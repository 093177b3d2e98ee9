package clustercmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func migrateStatusCommand(a *cli.App) *cobra.Command {
	var f migrationFlags
	var watch bool
	interval, timeout := cli.NewDuration(migrationInterval), cli.NewDuration(0)
	cmd := &cobra.Command{
		Use: "status --tenant TENANT", Short: "Show a migration's status",
		Long: `Show a migration's state and attempt, the owner and epoch of each class, the copy's
progress and lag, the latest gate results, the next step, and what "abort" or "reverse" would do
now.

--watch shows each step's progress, updated in place on a terminal and otherwise as one line per
change. With -o json, it prints one object per line. The exit code is 0 once the target cell
serves the tenant, and 1 if the migration ends in any other way.`,
		Example: `  fairlead migrate status --tenant acme
  fairlead migrate status acme --watch
  fairlead migrate status --tenant acme -o json`,
		PreRunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(cmd, args); err != nil {
				return err
			}
			if interval.Value < cli.WatchMin {
				return failure.Usagef("use a duration such as 1s", "--interval is %v, below %v", interval,
					cli.WatchMin)
			}
			if timeout.Value < 0 {
				return failure.Usagef("use a duration such as 1h, or 0s for no limit",
					"--wait-timeout is %v, below 0", timeout)
			}
			return nil
		},
		RunE: withMigration(a, &f, func(ctx context.Context, s *cli.Session, m *fairleadv1.Migration) error {
			if watch {
				return watchMigration(ctx, a, s, s.Out, m, interval, timeout)
			}
			return printMigration(a, s.Out, m)
		}),
	}
	f.add(a, cmd)
	cmd.Flags().BoolVar(&watch, "watch", false, "follow the migration until it settles")
	cmd.Flags().Var(interval, "interval", "refresh interval of --watch")
	cmd.Flags().Var(timeout, "wait-timeout", "maximum duration of --watch (default: no limit)")
	return cmd
}

// watchMigration shows a migration until it settles. Its outcome determines the exit code.
func watchMigration(
	ctx context.Context, a *cli.App, s *cli.Session, p *output.Printer, m *fairleadv1.Migration,
	every, timeout *cli.DurationValue,
) error {
	if timeout.Value > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout.Value, errWaitTimeout)
		defer cancel()
	}
	var onChange func(*fairleadv1.Migration) error
	if !p.Human() && p.Format != output.FormatName {
		onChange = func(m *fairleadv1.Migration) error { return p.Line(m) }
	}
	resting := func(m *fairleadv1.Migration) bool {
		return moveview.Ended(m) || m.GetState() == fairleadv1.MigrationState_MIGRATION_STATE_CUT_OVER
	}
	m, err := followMigration(ctx, a, s, every.Value, m, resting, onChange)
	if err != nil {
		return stoppedWaiting(ctx, a, err, m, timeout)
	}
	if onChange == nil {
		if err := printMigration(a, p, m); err != nil {
			return err
		}
	}
	hintNextStep(a, m)
	return served().problem(m)
}

// printMigration prints all details of a migration except its events.
func printMigration(a *cli.App, p *output.Printer, m *fairleadv1.Migration) error {
	if !p.Human() {
		return p.Object(m.GetId(), m)
	}
	err := p.Describe([]output.Pair{
		{Key: "Migration", Value: output.Safe(m.GetId())},
		{Key: "Tenant", Value: output.Safe(m.GetTenant())},
		{Key: "From", Value: output.Safe(m.GetSource())},
		{Key: "To", Value: output.Safe(m.GetTarget())},
		{
			Key: "State", Value: fmt.Sprintf("%s, for %s", moveview.State(m.GetState()),
				output.Age(a.Now(), m.GetEnterTime())),
		},
		{Key: "Held", Value: output.Safe(m.GetHeld())},
		{Key: "Attempt", Value: fmt.Sprint(m.GetAttempt())},
		{Key: "Reason", Value: fmt.Sprintf("%s, by %s", output.Safe(m.GetReason()), output.Safe(m.GetActor()))},
		{Key: "Started", Value: a.TimeWithAge(m.GetCreateTime())},
		{Key: "Finished", Value: a.TimeWithAge(m.GetEndTime())},
		{Key: "Copied", Value: moveview.Copied(m.GetProgress())},
		{Key: "Lag", Value: lagText(m)},
		{Key: "Throttled", Value: throttleText(m)},
		{Key: "Next step", Value: output.Safe(m.GetNextStep())},
		{Key: "To undo", Value: output.Safe(m.GetUndo())},
	})
	if err != nil {
		return err
	}
	rows := make([][]string, 0, len(m.GetLanes()))
	for _, l := range m.GetLanes() {
		rows = append(rows, []string{
			cli.ClassText(l.GetClass()), moveview.Phase(l.GetPhase()), output.Safe(l.GetOwner()),
			fmt.Sprint(l.GetEpoch()), output.ProtoDuration(l.GetPause()),
			fmt.Sprint(l.GetPosition()), output.Age(a.Now(), l.GetFenceTime()),
			output.Age(a.Now(), l.GetCommitTime()), output.Age(a.Now(), l.GetActivateTime()),
		})
	}
	err = cli.Section(p, output.Columns(
		"CLASS", "PHASE", "OWNER", "EPOCH", "PAUSE", "[POSITION]", "[FENCED]", "[COMMITTED]",
		"[ACTIVATED]",
	), rows)
	if err != nil {
		return err
	}
	return cli.Section(p, gateColumns(), gateRows(m.GetGates()))
}

// lagText formats how far the copy is behind while the migration is active.
func lagText(m *fairleadv1.Migration) string {
	if moveview.Ended(m) {
		return output.None
	}
	return moveview.Lag(m)
}

func throttleText(m *fairleadv1.Migration) string {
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
	var cellName string
	var limit int
	cmd := &cobra.Command{
		Use: "list", Short: "List migrations, newest first",
		Long: "List active migrations and the retained finished ones, newest first.",
		Example: "  fairlead migrate list --live\n" +
			"  fairlead migrate list --cell cell-a -o wide\n" +
			"  fairlead migrate list -o name",
		Args:    cli.Arguments(false),
		PreRunE: func(cmd *cobra.Command, _ []string) error { return cli.CheckCell(cmd, cellName) },
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			return cli.WritePages(s.Out, migrationView(a), limit,
				func(size int32, token string) ([]*fairleadv1.Migration, string, error) {
					req := &fairleadv1.ListMigrationsRequest{Live: live, Cell: cellName, PageSize: size, PageToken: token}
					resp, err := cli.Call(cmd.Context(), s, "list migrations", s.Migrations.ListMigrations, req)
					return resp.GetMigrations(), resp.GetNextPageToken(), err
				})
		}),
	}
	cmd.Flags().BoolVar(&live, "live", false, "only active migrations")
	cmd.Flags().StringVar(&cellName, "cell", "", "only migrations from or to this `cell`")
	cli.CompleteFlag(cmd, "cell", a.Complete(cli.RoleAdmin, cli.CellNames))
	cli.LimitFlag(cmd, &limit)
	return cmd
}

func migrationView(a *cli.App) output.View[*fairleadv1.Migration] {
	return output.View[*fairleadv1.Migration]{
		Columns: output.Columns(
			"MIGRATION", "TENANT", "FROM", "TO", "STATE", "DONE", "HELD", "AGE", "[REASON]",
			"[ACTOR]", "[ATTEMPT]", "[CLASSES]",
		),
		Row: func(m *fairleadv1.Migration) []string {
			phases := make([]string, 0, len(m.GetLanes()))
			for _, l := range m.GetLanes() {
				phases = append(phases, cli.ClassText(l.GetClass())+" "+moveview.Phase(l.GetPhase()))
			}
			return []string{
				output.Safe(m.GetId()), output.Safe(m.GetTenant()), output.Safe(m.GetSource()),
				output.Safe(m.GetTarget()), moveview.State(m.GetState()),
				percent(moveview.Done(moveview.Steps(a.Now(), m))),
				output.Cut(output.Safe(m.GetHeld()), heldWidth), output.Age(a.Now(), m.GetCreateTime()),
				output.Safe(m.GetReason()), output.Safe(m.GetActor()), fmt.Sprint(m.GetAttempt()),
				output.Safe(strings.Join(phases, ", ")),
			}
		},
		Name: (*fairleadv1.Migration).GetId,
	}
}

// heldWidth is the width at which tables truncate the reason for a hold.
const heldWidth = 40

func migrateEventsCommand(a *cli.App) *cobra.Command {
	var f migrationFlags
	cmd := &cobra.Command{
		Use: "events --tenant TENANT", Short: "Show a migration's history",
		Long: `List a migration's retained events, oldest first, with the actor, reason,
attempt and resulting epoch of each.`,
		Example: "  fairlead migrate events --tenant acme\n  fairlead migrate events --tenant acme -o json",
		PreRunE: f.check,
		RunE: withMigration(a, &f, func(_ context.Context, s *cli.Session, m *fairleadv1.Migration) error {
			return output.WriteList(s.Out, eventView(), m.GetEvents())
		}),
	}
	f.add(a, cmd)
	return cmd
}

func eventView() output.View[*fairleadv1.MigrationEvent] {
	return output.View[*fairleadv1.MigrationEvent]{
		Columns: output.Columns("TIME", "WHO", "WHAT", "ATTEMPT", "EPOCH", "WHY"),
		Row: func(e *fairleadv1.MigrationEvent) []string {
			epoch := output.None
			if e.GetEpoch() > 0 {
				epoch = fmt.Sprint(e.GetEpoch())
			}
			return []string{
				millisecondTime(e.GetTime()), output.Safe(e.GetActor()), output.Safe(e.GetWhat()),
				fmt.Sprint(e.GetAttempt()), epoch, output.Safe(e.GetWhy()),
			}
		},
		Name: (*fairleadv1.MigrationEvent).GetWhat,
	}
}

// millisecondTime formats a time with milliseconds, because the steps of a switch are that close
// together.
func millisecondTime(t *timestamppb.Timestamp) string {
	if t == nil {
		return output.None
	}
	return t.AsTime().UTC().Format("2006-01-02T15:04:05.000Z")
}
