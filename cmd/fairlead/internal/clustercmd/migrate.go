package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// MigrateCommand returns fairlead migrate.
func MigrateCommand(a *cli.App) *cobra.Command {
	return cli.Group("migrate", "Move a live tenant: shadow, fence, drain and cut over",
		`A migration moves a tenant to another cell, with its waiting, delayed and running jobs,
its idempotency keys and its scheduling balances. Applications and workers keep their address and
API keys.

It has four stages. The last three are called a switch, and briefly pause one class at a time:

  Shadow     The target copies the tenant and follows its changes.
  Fence      The source stops accepting changes to the class.
  Drain      The last changes reach the target.
  Cut over   The target starts to serve the class.

Use "abort" to undo a migration before the first cutover, and "reverse" afterwards. Neither loses
data. To watch a migration without a cluster of your own, run "fairlead demo --whale".

These commands require an API key with the operate scope.`,
		`  fairlead migrate plan --tenant acme --to-cell cell-b
  fairlead migrate start --tenant acme --to-cell cell-b --wait
  fairlead migrate status --tenant acme --watch`,
		migratePlanCommand(a), migrateStartCommand(a), migrateStatusCommand(a), migrateListCommand(a),
		migratePauseCommand(a), migrateResumeCommand(a),
		migrateThrottleCommand(a), migrateDiffCommand(a), migrateSwitchCommand(a),
		migrateAbortCommand(a), migrateReverseCommand(a),
		migrateCompleteCommand(a), migrateEventsCommand(a))
}

// moveFlags name the tenant to migrate and its target cell.
type moveFlags struct{ tenant, to string }

func (f *moveFlags) add(a *cli.App, cmd *cobra.Command) {
	cmd.Args = cli.OptionalArgument("TENANT")
	cmd.ValidArgsFunction = a.CompleteOne(cli.TenantNames)
	cmd.Flags().StringVar(&f.tenant, "tenant", "",
		"`tenant` to move; can also be given as an argument")
	cmd.Flags().StringVar(&f.to, "to-cell", "", "target `cell` (default: chosen by placement)")
	cli.CompleteFlag(cmd, "tenant", a.Complete(cli.RoleAdmin, cli.TenantNames))
	cli.CompleteFlag(cmd, "to-cell", a.Complete(cli.RoleAdmin, cli.CellNames))
}

// check takes the tenant from the arguments, and returns all errors that can be found without a
// server.
func (f *moveFlags) check(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		if f.tenant != "" {
			return failure.Usagef("specify the tenant only once",
				"the tenant is given both as an argument and with --tenant")
		}
		f.tenant = args[0]
	}

	if f.tenant == "" {
		return failure.Usagef("usage: "+cmd.CommandPath()+" --tenant acme", "%s requires a tenant",
			cmd.CommandPath())
	}

	return errors.Join(cli.CheckTenant("TENANT", f.tenant),
		cli.CheckGiven(cmd, "to-cell", cli.CheckCellName))
}

// migrationOptions are the flags that tune a migration. The server has a default for each.
type migrationOptions struct {
	manual                       bool
	pauseMax, canaryTime, window *cli.DurationValue
	canaryJobs                   int64
	rate                         cli.SizeValue
	priority                     int32
}

func (o *migrationOptions) add(cmd *cobra.Command) {
	o.pauseMax, o.canaryTime, o.window = cli.NewDuration(0), cli.NewDuration(0), cli.NewDuration(0)
	flags := cmd.Flags()
	flags.BoolVar(&o.manual, "manual", false,
		"wait for fairlead migrate switch before switching each class")
	flags.Var(o.pauseMax, "pause-max",
		"maximum pause of a class; a slower switch is rolled back and retried (default 2s)")
	flags.Int64Var(&o.canaryJobs, "canary-jobs", 0,
		"number of `jobs` that each busy class must start in the target cell before the "+
			"migration cuts over; any but the default also delays the second switch (default 100)")
	flags.Var(o.canaryTime, "canary-time",
		"time to observe the first class in the target cell, with the tenant's limits halved, and "+
			"then at least as long for both; a job that waits for the second class's concurrency "+
			"keys ends the first period (default 30s)")
	flags.Var(o.window, "rollback-window",
		"how long the migration can be reversed before it completes automatically (default 24h)")
	flags.Var(&o.rate, "bytes-per-second", "maximum copy rate, such as 8MiB (default 16MiB)")
	flags.Int32Var(&o.priority, "migration-priority", 0,
		"among migrations that wait for the same cell, the one with the highest `number` goes first")
}

// check returns all errors that can be found without a server.
func (o *migrationOptions) check(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	notNegative := func(flag string, d *cli.DurationValue) error {
		return cli.InvalidIf(d.Value < 0, flag, "use a duration such as 30s", "is %v, below 0", d)
	}
	return errors.Join(
		notNegative("--pause-max", o.pauseMax),
		cli.InvalidIf(given("pause-max") && o.pauseMax.Value == 0, "--pause-max",
			"use a duration such as 2s", "is 0s, but must be greater than 0"),
		notNegative("--canary-time", o.canaryTime),
		notNegative("--rollback-window", o.window),
		cli.NotNegative("--canary-jobs", o.canaryJobs, "use a number of jobs"),
		cli.InvalidIf(given("bytes-per-second") && o.rate.Bytes <= 0, "--bytes-per-second",
			"use a size such as 8MiB", "is %d, but must be greater than 0", o.rate.Bytes))
}

func (o *migrationOptions) message(cmd *cobra.Command) *pb.MigrationOptions {
	return &pb.MigrationOptions{
		Manual: o.manual, BytesPerSecond: o.rate.Bytes, Priority: o.priority,
		PauseMax:       o.pauseMax.IfSet(cmd, "pause-max"),
		CanaryTime:     o.canaryTime.IfSet(cmd, "canary-time"),
		CanaryJobs:     cli.IfSet(cmd, "canary-jobs", o.canaryJobs),
		RollbackWindow: o.window.IfSet(cmd, "rollback-window"),
	}
}

// migrationFlags select a migration by its id, or a tenant's latest migration.
type migrationFlags struct{ tenant, id, given string }

// migrationAction is the part of a command that follows the lookup of its migration.
type migrationAction func(context.Context, *cli.Session, *pb.Migration) error

// migrationCommand returns a command that acts on one migration.
func migrationCommand(a *cli.App, spec cli.Spec, run migrationAction) *cobra.Command {
	var f migrationFlags
	spec.Run = func(ctx context.Context, s *cli.Session) error {
		m, err := f.find(ctx, s)
		if err != nil {
			return err
		}
		return run(ctx, s, m)
	}
	cmd := a.AdminCommand(spec)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if spec.Check == nil {
			return f.check(cmd, args)
		}
		return errors.Join(f.check(cmd, args), spec.Check(cmd, args))
	}
	cmd.Args = cli.OptionalArgument("TENANT")
	cmd.ValidArgsFunction = a.CompleteOne(cli.MovingTenants)
	cmd.Flags().StringVar(&f.tenant, "tenant", "",
		"`tenant` whose latest migration to use; a tenant or migration id can also be given as an "+
			"argument")
	cmd.Flags().StringVar(&f.id, "id", "", "migration `id`, as shown by fairlead migrate list")
	cli.CompleteFlag(cmd, "tenant", a.Complete(cli.RoleAdmin, cli.MovingTenants))
	return cmd
}

// check takes the tenant or id from the arguments, and returns all errors that can be found without
// a server.
func (f *migrationFlags) check(cmd *cobra.Command, args []string) error {
	f.given = cmp.Or(args...)
	switch name := cmp.Or(f.tenant, f.id, f.given); {
	case name == "":
		return failure.Usagef("usage: "+cmd.CommandPath()+" --tenant acme",
			"%s requires a tenant or a migration id", cmd.CommandPath())
	case name != f.tenant+f.id+f.given:
		return failure.Usagef("specify only one of them",
			"the migration is named by more than one of --tenant, --id and an argument")
	case f.id != "":
		return cell.CheckID("--id", f.id)
	case f.tenant != "":
		return cli.CheckTenant("--tenant", f.tenant)
	default:
		return cli.CheckTenant("TENANT", f.given)
	}
}

// find returns the migration. It tries an argument first as a tenant and then as a migration id.
func (f *migrationFlags) find(ctx context.Context, s *cli.Session) (*pb.Migration, error) {
	name := f.tenant + f.id + f.given
	doing := "look up the migration of " + name
	resp, err := cli.Call(ctx, s, doing, s.Migrations.GetMigration,
		&pb.GetMigrationRequest{Tenant: f.tenant + f.given, Id: f.id})
	if f.given != "" && connect.CodeOf(err) == connect.CodeNotFound {
		req := &pb.GetMigrationRequest{Id: f.given}
		resp, err = cli.Call(ctx, s, doing, s.Migrations.GetMigration, req)
	}

	if connect.CodeOf(err) == connect.CodeNotFound {
		return nil, &failure.Problem{
			Code: failure.NotFound, What: fmt.Sprintf("no migration found for %.60q", name), Err: err,
			Remedy: "list migrations with: fairlead migrate list; plan one with: fairlead migrate plan " +
				"--tenant TENANT",
		}
	}
	return resp.GetMigration(), err
}

func migrateStartCommand(a *cli.App) *cobra.Command {
	var f moveFlags
	var o migrationOptions
	var w waitFlags
	cmd := a.AdminCommand(cli.Spec{
		Use: "start --tenant TENANT --to-cell CELL", Short: "Start moving a tenant",
		Long: `Start a tenant's migration and return. The control plane carries it out, even
across leader changes. Repeating the command returns the migration that is in progress. --dry-run
is the same as "fairlead migrate plan". If the target is dedicated to another tenant or
organization, or has fewer replicas than the source or the pool, the command warns, but still
starts the migration.

With --wait, the command shows each step and returns when the target cell serves the tenant. The
exit code is then 0, or 1 if the migration was rolled back. Interrupting the wait does not stop
the migration.`,
		Example: `  fairlead migrate start --tenant acme --to-cell cell-b --dry-run
  fairlead migrate start --tenant acme --to-cell cell-b --wait
  fairlead migrate start acme --to-cell cell-b --manual --bytes-per-second 4MiB`,
		DryRun: "show the plan without changing anything",
		Check: func(cmd *cobra.Command, args []string) error {
			return errors.Join(f.check(cmd, args), o.check(cmd), w.check(), cli.Exclusive(cmd, "dry-run", "wait"))
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			if s.DryRun {
				return planMigration(ctx, s, &pb.PlanMigrationRequest{
					Tenant: f.tenant, Target: f.to, Options: o.message(s.Cmd),
				})
			}
			return startMigration(ctx, s, &w, &pb.StartMigrationRequest{
				Tenant: f.tenant, Target: f.to, Options: o.message(s.Cmd),
			})
		},
	})
	f.add(a, cmd)
	o.add(cmd)
	w.addWith(cmd, "the target cell serves the tenant", migrationWaitDefault, migrationInterval)
	return cmd
}

// The default timeout and polling interval of a wait for a migration.
const (
	migrationWaitDefault = 24 * time.Hour // a large tenant takes hours to copy
	migrationInterval    = 500 * time.Millisecond
)

func startMigration(
	ctx context.Context, s *cli.Session, w *waitFlags, req *pb.StartMigrationRequest,
) error {
	resp, err := cli.Call(ctx, s, "start the migration of "+req.GetTenant(), s.Migrations.StartMigration, req)
	if err != nil {
		return err
	}
	m := resp.GetMigration()
	if resp.GetCreated() {
		s.Notef("Migration %s is moving %s from %s to %s.", output.Safe(m.GetId()),
			output.Safe(m.GetTenant()), output.Safe(m.GetSource()), output.Safe(m.GetTarget()))
	} else {
		s.Notef("Migration %s is already in progress. Nothing was changed.", output.Safe(m.GetId()))
	}
	repeatWarnings(s, m.GetGates())

	if w.wait {
		return waitMigration(ctx, s, w, m, served())
	}
	s.Hintf("%s", suggestMigrate("status", m, display.Switch("watch")))
	return printMigration(s, m)
}

// suggestMigrate returns a suggested command for the migration of m's tenant.
func suggestMigrate(verb string, m *pb.Migration, options ...display.Option) string {
	return display.Command("migrate "+verb, display.Flag("tenant", m.GetTenant()), options)
}
