// Package root builds the root command of fairlead, with its help and aliases. Package main runs it
// in a process, and the simulated clusters of the tests run it in goroutines.
package root

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/clustercmd"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/jobcmd"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/runcmd"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/simcmd"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/statuscmd"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/tenantcmd"
	"github.com/fairlead/fairlead/proto/rejection"
)

// App builds and executes the root command.
type App struct {
	*cli.App
	runcmd.AgentHooks

	build  Build
	parsed bool // whether the command line was parsed successfully
}

// New returns an App that uses the streams, the environment and the network of this process.
func New(b Build) *App {
	return &App{App: cli.New(b.Version), AgentHooks: runcmd.DefaultHooks(), build: b}
}

// Command returns a new tree of all commands.
func (a *App) Command() *cobra.Command {
	root := cli.Group("fairlead", "Run background jobs fairly across tenants",
		`Fairlead runs background jobs for many tenants and isolates the tenants from each other.
Applications submit jobs, and workers in any language run them. Both use a Connect RPC API, which
also accepts gRPC and plain JSON: see "fairlead job".

Each tenant lives in a cell, which schedules by deficit round robin, with bulkheads between
interactive and batch jobs. A server has one cell, and a cluster has many. Reservations are
hierarchical: see "fairlead organization".

Results go to standard output and all other messages to standard error. Global flags can also be
set in fairlead.yaml or in the environment: --addr is FAIRLEAD_ADDR, for example.

Exit codes: 0 success, 1 failure, 2 usage or configuration error, 3 server unreachable, 4 request
rejected, 5 wait timed out, 6 not found, 7 permission denied, 130 interrupted.`,
		`  fairlead dev
  fairlead worker --operation invoice.export --exec cat
  fairlead job submit invoice.export --payload '{"invoice": 42}' --wait
  fairlead explain
  fairlead demo --whale`)
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	root.SetFlagErrorFunc(cli.FlagError)
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		_, err := io.WriteString(cmd.OutOrStdout(), usage(cmd, briefHelp(cmd), a.helpWidth()))
		return err
	})
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		fmt.Fprint(cmd.OutOrStdout(), help(cmd, briefHelp(cmd), a.helpWidth()))
	})
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		a.parsed = true
		if cmd.Name() == cobra.ShellCompRequestCmd {
			cli.CompleteFlags(root)
		}
		return a.expandPayloadFile(cmd)
	}
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	a.connectionFlags(root)
	a.versionFlag(root)
	addCommands(a.App, root, a.AgentHooks)
	root.AddCommand(runcmd.DemoProcesses(a.App, a.executeNested)...)
	root.AddCommand(a.versionCommand())
	addAliases(root)
	root.SetHelpCommand(a.helpCommand())
	completionCommand(root)
	return root
}

// briefSections is the number of sections of commands that the default help lists.
const briefSections = 3

// addCommands adds the top-level commands in the order of the help, with the most used first.
func addCommands(a *cli.App, root *cobra.Command, hooks runcmd.AgentHooks) {
	cli.AddCommands(root, "Everyday commands",
		runcmd.DevCommand(a), runcmd.ServerCommand(a), runcmd.WorkerCommand(a), jobcmd.JobCommand(a),
		jobcmd.ScheduleCommand(a), tenantcmd.TenantCommand(a), tenantcmd.KeyCommand(a),
		tenantcmd.ApplyCommand(a), statuscmd.ConsoleCommand(a), runcmd.DemoCommand(a))
	cli.AddCommands(root, "Troubleshoot",
		statuscmd.StatusCommand(a), statuscmd.ExplainCommand(a), statuscmd.IncidentCommand(a))
	cli.AddCommands(root, "Operate a cluster",
		clustercmd.ClusterCommand(a), clustercmd.CellCommand(a), clustercmd.PlacementCommand(a),
		clustercmd.MigrateCommand(a))

	cli.AddCommands(root, "Run jobs",
		jobcmd.BatchCommand(a), jobcmd.BulkCommand(a), tenantcmd.OperationCommand(a),
		runcmd.OutboxCommand(a))
	cli.AddCommands(root, "Manage tenants",
		tenantcmd.PlanCommand(a), tenantcmd.OrganizationCommand(a), tenantcmd.BudgetCommand(a),
		tenantcmd.QuotaCommand(a), jobcmd.UsageCommand(a), statuscmd.CostCommand(a))
	cli.AddCommands(root, "Monitor and simulate",
		statuscmd.TopCommand(a), statuscmd.ProblemCommand(a),
		tenantcmd.SLOCommand(a), tenantcmd.AuditCommand(a), statuscmd.HealthCommand(a),
		statuscmd.DebugCommand(a), simcmd.SimCommand(a))
	cli.AddCommands(root, "Deploy and back up",
		runcmd.AgentCommand(a, hooks), clustercmd.BackupCommand(a), clustercmd.TLSCommand(a),
		runcmd.ConfigCommand(a))
	statuscmd.AddSubcommands(a, root)
}

// completionCommand adds cobra's completion command and makes it reject unknown shells.
func completionCommand(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	c := cli.Subcommand(root, "completion")
	like := cli.Group("completion", "Generate shell completion scripts", "", "")
	c.Short, c.Args, c.RunE = like.Short, like.Args, like.RunE
	c.Example = "  source <(fairlead completion bash)\n" +
		"  fairlead completion fish > ~/.config/fish/completions/fairlead.fish"
}

func (a *App) connectionFlags(root *cobra.Command) {
	f := root.PersistentFlags()
	add := cli.SettingFlags(f, "")
	f.StringVar(&a.ConfigFile, "config", "",
		"configuration `file` (default: ./fairlead.yaml, then fairlead/config.yaml in the user's "+
			"configuration directory)")
	add("addr", "server `URL`")
	add("token", "API `key`; prefer FAIRLEAD_TOKEN or --token-file, which other users cannot see")
	add("token-file", "`file` that contains the API key")
	add("ca-file",
		"CA certificate `file` for verifying an HTTPS server (default: the system's certificates)")
	add("ca-fingerprint", "SHA-256 `fingerprint` of the CA to trust, instead of --ca-file")
	add("as", "`name` of the local development server's API key to use, such as admin")
	add("allow-plain", "allow sending the API key to another machine over plain HTTP")
	add("dev.dir", "state `directory` of the local development server, which holds its API keys")
	add("request-timeout", "timeout for each API call, except waits")
	cli.OutputFlag(f)
	cli.Must(root.MarkPersistentFlagDirname("dev-dir"))
	cli.Must(root.MarkPersistentFlagFilename("config", "yaml", "yml"))
	cli.Must(root.MarkPersistentFlagFilename("ca-file", "crt", "pem"))
}

func (a *App) helpCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use: "help [COMMAND]...", Short: "Show help for a command",
		Example: "  fairlead help job submit\n  fairlead help --all",
		ValidArgsFunction: func(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			at, _, err := c.Root().Find(args)
			if err != nil {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return cli.CommandNames(at), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(c *cobra.Command, args []string) error {
			at, rest, err := c.Root().Find(args)
			if err != nil {
				return fmt.Errorf("finding the command: %w", err)
			}
			if len(rest) > 0 {
				return cli.UnknownCommand(at, rest[0])
			}
			at.InitDefaultHelpFlag()

			shown := fullHelp(at)
			if !at.HasParent() && !all {
				shown = briefHelp(at)
			}
			_, err = io.WriteString(c.OutOrStdout(), help(at, shown, a.helpWidth()))
			return err
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list all commands, not only the main ones")
	return cmd
}

// executeNested runs another command line on a copy of a, so that it leaves a's flags unchanged.
func (a *App) executeNested(ctx context.Context, args []string) failure.Code {
	member := *a
	member.App = new(*a.App)
	return member.Execute(ctx, args)
}

// Execute runs the command line args, prints any error and returns the exit code.
func (a *App) Execute(ctx context.Context, args []string) failure.Code {
	root := a.Command()
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return failure.OK
	}

	p := failure.Explain(err)
	if !a.parsed && p.Code == failure.Failed { // cobra's parsing errors are untyped
		p.Code = failure.Usage
		p.Remedy = "see: fairlead --help"
	}

	p.FitFlag(func(flag string) bool { return cmd.Flags().Lookup(flag) != nil })
	if cli.RejectionOf(err).GetReason() == rejection.ReasonTenantMissing &&
		cmd.Flags().Lookup("all-tenants") != nil {
		p.Remedy = "add --all-tenants, or " + p.Remedy
	}

	a.PrintProblem(p)
	return p.Code
}
