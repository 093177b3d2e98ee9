package runcmd

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/metrics"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/outbox"
)

// OutboxCommand returns fairlead outbox.
func OutboxCommand(a *cli.App) *cobra.Command {
	cmd := a.Command(cli.Spec{
		Use: "outbox --database URL", Short: "Relay jobs from a PostgreSQL outbox table",
		Long: `Submit a job for each row that an application inserts into the outbox table, and
write the job's id back to the row. Each committed row gets exactly one job, even if either side
crashes. A transaction that rolls back creates no jobs.

The database must be reachable at startup. The relay then runs until SIGTERM, and waits out
outages of the database or of Fairlead. Run two or more relays for availability. Tenants take
turns, so one tenant's flood or rejections do not delay the others.

Other users of a machine can read command-line flags, so pass the password in PGPASSWORD or the
whole URL in FAIRLEAD_OUTBOX_DATABASE.

Requires an API key with the submit scope that can act for the rows' tenants.`,
		Example: `  fairlead outbox schema | psql postgres://app@localhost/shop
  fairlead outbox --database postgres://app@localhost/shop
  fairlead outbox status --database postgres://app@localhost/shop`,
		Args: outboxArguments,
		RunE: withOutbox(a, true, relayOutbox),
	})
	add := cli.SettingFlags(cmd.Flags(), "outbox")
	add("batch-size", "maximum number of `rows` per tenant and turn")
	add("concurrency", "maximum number of `tenants` with a submission in flight")
	add("poll-interval", "how often to poll for rows while idle")
	add("poll-interval-max", "longest time between polls while they are expensive for the database")
	add("give-up-after",
		"age at which a row fails if its batch or dependency is missing; 0s never gives up")
	add("metrics-listen", "`address` for /metrics and /-/health, or off")
	add("claim-timeout",
		"how long rows claimed by a failed relay wait before another relay takes them")
	add("key-window", "minimum time for which the server keeps a tenant's idempotency keys")
	add("retention", "how long to keep submitted rows; 0s keeps them forever")
	cli.AddLogFlags(cmd, "outbox")
	schema, status := outboxSchemaCommand(a), outboxStatusCommand(a)
	for _, c := range []*cobra.Command{cmd, status} {
		cli.SettingFlags(c.Flags(), "outbox")("database",
			"database `URL`: postgres://USER@HOST/NAME")
	}
	for _, c := range []*cobra.Command{cmd, schema, status} {
		cli.SettingFlags(c.Flags(), "outbox")("table", "table `name`, or SCHEMA.NAME")
	}
	cmd.AddCommand(schema, status)
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if stray := outboxArguments(c, c.Flags().Args()); stray != nil {
			return stray
		}
		return cli.FlagError(c, err)
	})
	return cmd
}

// outboxArguments rejects arguments, without quoting any that may contain a password.
func outboxArguments(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return nil
	case cmd.HasSubCommands() && !strings.ContainsAny(args[0], ":=@"):
		return cli.UnknownCommand(cmd, args[0])
	default:
		return failure.Usagef("specify the database with --database; see --help for the other flags",
			"%s takes no arguments", cmd.CommandPath())
	}
}

func outboxSchemaCommand(a *cli.App) *cobra.Command {
	return a.Command(cli.Spec{
		Use: "schema", Short: "Print the SQL that creates the outbox table",
		Long: `Print the SQL for the outbox table and its indexes, for PostgreSQL 13 or later. Add
it to your application's migrations. It is safe to run more than once.`,
		Example: "  fairlead outbox schema\n  fairlead outbox schema --table billing.outbox",
		Args:    outboxArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := loadOutbox(a, cmd)
			if err != nil {
				return err
			}

			table := l.Config.Outbox.Table
			if p := a.Printer(l); !p.Human() {
				return p.Value(table, map[string]string{"table": table, "sql": outbox.Schema(table)})
			}

			_, err = io.WriteString(a.Out, outbox.Schema(table))
			return err
		},
	})
}

func outboxStatusCommand(a *cli.App) *cobra.Command {
	return a.Command(cli.Spec{
		Use: "status --database URL", Short: "Count unsubmitted rows and show why they are waiting",
		Long: `Count outbox rows by tenant and state. Pending rows are retried automatically.
Failed rows have no job, and unknown rows may have one; both need an operator's attention.`,
		Example: "  fairlead outbox status --database postgres://app@localhost/shop",
		Args:    outboxArguments,
		RunE:    withOutbox(a, false, printOutbox),
	})
}

func loadOutbox(a *cli.App, cmd *cobra.Command) (*config.Loaded, error) {
	l, err := a.Load(cmd)
	if err != nil {
		return nil, err
	}
	return l, l.Check(l.Config.Outbox.Validate())
}

// withOutbox returns a RunE function that opens the table and then calls run.
func withOutbox(
	a *cli.App, writes bool,
	run func(context.Context, *cli.App, *config.Loaded, *outbox.Table) error,
) cli.Handler {
	return func(cmd *cobra.Command, _ []string) error {
		l, err := loadOutbox(a, cmd)
		if err != nil {
			return err
		}

		c := l.Config.Outbox
		if c.Database == "" {
			return cli.MissingFlag("database", "set FAIRLEAD_OUTBOX_DATABASE, or specify the PostgreSQL URL")
		}

		table, err := outbox.Open(cmd.Context(), string(c.Database), c.Table, writes)
		if err != nil {
			return err
		}
		defer table.Close()

		return run(cmd.Context(), a, l, table)
	}
}

func relayOutbox(ctx context.Context, a *cli.App, l *config.Loaded, table *outbox.Table) error {
	s, err := a.Dial(l, cli.RoleApplication)
	if err != nil {
		return err
	}
	if err := table.Check(ctx); err != nil {
		return outboxProblem(l, table, err)
	}
	if s.Target.Token == "" {
		return failure.Usagef("pass one with the submit scope in FAIRLEAD_TOKEN or --token-file",
			"there is no API key")
	}

	c := l.Config.Outbox
	relay := &outbox.Relay{
		Options: outbox.Options{
			BatchSize: c.BatchSize, Concurrency: c.Concurrency, PollInterval: c.PollInterval,
			ClaimTimeout: c.ClaimTimeout, KeyWindow: c.KeyWindow, Retention: c.Retention,
			PollIntervalMax: c.PollIntervalMax, GiveUpAfter: c.GiveUpAfter,
			CountBacklog: true,
		},
		Table: table, Jobs: s.Jobs, Parse: cli.ParseSpec,
		Logger: cli.NewLogger(a.Err, cli.LevelOf(c.LogLevel), c.LogFormat),
	}
	if ignored := table.Ignored(); len(ignored) > 0 {
		relay.Logger.Warn("ignoring connection parameters", "names", strings.Join(ignored, ","))
	}

	if agentconfig.Listens(c.MetricsListen) {
		stop, err := agent.ServeMetrics(ctx, c.MetricsListen, metrics.OutboxHandler(relay.Status),
			relay.Logger)
		if err != nil {
			return err
		}
		defer stop()
	}

	relay.Logger.Info("outbox relay is up", "table", table.String(), "server", s.Target.Addr)
	var reporting sync.WaitGroup
	defer reporting.Wait()

	reporting.Go(func() { outbox.Report(ctx, s.Cluster, table.String(), relay.Status) })
	relay.Run(ctx)
	relay.Logger.Info("outbox relay has stopped", "submitted", relay.Status().Submitted)
	return nil
}

func printOutbox(ctx context.Context, a *cli.App, l *config.Loaded, table *outbox.Table) error {
	backlogs, err := table.Backlogs(ctx)
	if err != nil {
		return outboxProblem(l, table, err)
	}

	var tenants []string
	rows := output.NewTable("TENANT", "STATE", "ROWS", "OLDEST", "ERROR")
	for _, b := range backlogs {
		tenants = append(tenants, output.Safe(b.Tenant))
		rows.Add(b.Tenant, output.Text(b.State), b.Rows,
			output.Duration(max(0, a.Now().Sub(b.Oldest))), output.Message(b.Error))
	}

	p := a.Printer(l)
	if p.Human() && len(backlogs) == 0 {
		a.Notef("All rows have been submitted.")
		return nil
	}

	slices.Sort(tenants)
	return p.Items(slices.Compact(tenants), backlogs, rows)
}

func outboxProblem(l *config.Loaded, table *outbox.Table, err error) error {
	p := failure.New(failure.Unreachable, "cannot use "+table.String()).Wrap(err).
		Fix("check that PostgreSQL is running there, has this database, and is the primary")
	switch {
	case errors.Is(err, outbox.ErrSchema):
		p.Code = failure.Usage
		p.Remedy = "create it: " + display.Command("outbox schema",
			display.Flag("table", l.Config.Outbox.Table)) + " | psql URL"
	case errors.Is(err, outbox.ErrParameter):
		p.Code = failure.Usage
		p.Remedy = "remove the parameter; instead of ?schema=, use --table SCHEMA.NAME"
	case errors.Is(err, outbox.ErrHidden):
		p.Code = failure.Denied
		p.Remedy = "CREATE POLICY relay ON " + l.Config.Outbox.Table + " TO its_user USING (true)"
	case errors.Is(err, outbox.ErrDenied):
		p.Code = failure.Denied
		p.Remedy = "check the user and its password, and grant it SELECT, UPDATE and DELETE"
	case errors.As(err, new(x509.HostnameError)):
		p.Remedy = "use a host name that the certificate has, or set sslmode=verify-ca and " +
			"name its authority with sslrootcert"
	}
	return p
}
