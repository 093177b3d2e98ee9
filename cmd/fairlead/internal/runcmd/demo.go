package runcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/demo"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
)

const demoHelp = `Run the same jobs twice on this machine, first in FIFO order and then with
Fairlead's scheduler. One bulk tenant submits hundreds of jobs at once, the quiet tenants submit
occasional jobs, and all share the same slots. Each run uses a real server with a durable log,
worker processes and one API key per tenant. The report shows how long the quiet tenants waited
from submission to the start of the handler. -o json prints the figures as one object.

With --agents, the jobs are AI agent runs of one operation, which vary fifty-fold in duration and
tokens. Fairlead has a budget with the provider's token limit, and settles it by the tokens that
the runs report. The report adds the tokens that the provider saw. It takes about 25 seconds.

With --dir, the jobs are your own files: each subdirectory is a tenant, and each file in it, at
any depth, is a job. Symbolic links and names that start with a dot are skipped. By default the
worker counts lines and bytes. With --exec, it runs your shell command for each file in both runs,
with the file on standard input, its path in FAIRLEAD_FILE and its tenant in FAIRLEAD_TENANT. The
command may print up to 64 KiB, and a nonzero exit code fails the job. The payload is the file's
path, so files can have any size.

With --cluster, the demo starts a local cluster with TLS: three control agents, a cell with three
replicas, a cell with one, a gateway and one worker per cell. Two tenants submit steadily while
the leaders of the control plane and of a cell are killed and restarted. The report shows the
accepted, completed and lost jobs and the duration of each failover.

With --whale, three tenants submit steadily while a very large tenant (a whale) floods their cell.
The autopilot detects the whale and migrates it live to a spare cell with the same workers: the
spare shadows the old cell, and then each class of jobs is fenced, drained and cut over. When
the whale shrinks, it returns and the spare is free again. The report shows all tenants' rates and
waits before, during and after the first migration, how long each of the whale's classes was
paused, and the number of lost, duplicated and rejected jobs. It takes about two minutes,
because an hour of demand is compressed to a second.

With --cluster or --whale, --keep leaves the cluster running until Ctrl-C, and --dir names a state
directory that is kept and can be reused. Otherwise the state is in a temporary directory, which
is removed at the end unless you pass --keep.`

// DemoCommand returns fairlead demo.
func DemoCommand(a *cli.App) *cobra.Command {
	c := demo.DefaultConfig()
	service := &serviceValue{d: c.Service}
	cmd := &cobra.Command{
		Use: "demo", Short: "Watch a noisy neighbor, a failover or a live migration",
		Long: demoHelp,
		Example: `  fairlead demo
  fairlead demo --bulk-jobs 2000 --slots 16 -o json
  fairlead demo --agents
  fairlead demo --dir ./customers
  fairlead demo --dir ./customers --exec 'gzip -c | wc -c'
  fairlead demo --cluster
  fairlead demo --cluster --dir ./my-cluster --keep
  fairlead demo --whale
  fairlead demo --whale -o json`,
		Args:    cli.Arguments(false),
		PreRunE: checkSystem,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c.Service = service.d
			if c.Agents {
				setAgentDefaults(cmd, &c)
			}
			return runDemo(a, cmd, c)
		},
	}
	f := cmd.Flags()
	f.IntVar(&c.BulkJobs, "bulk-jobs", c.BulkJobs,
		"number of `jobs` that the bulk tenant submits at once")
	f.IntVar(&c.QuietTenants, "quiet-tenants", c.QuietTenants,
		fmt.Sprintf("number of quiet `tenants`, which submit %d jobs each", demo.QuietJobsEach))
	f.Var(service, "service", "job duration, varied by up to 25%; a plain number is milliseconds")
	f.IntVar(&c.Slots, "slots", c.Slots,
		"number of `jobs` to run at once, across two worker processes")
	f.Uint64Var(&c.Seed, "seed", c.Seed, "random `seed` for job durations and arrival times")
	f.StringVar(&c.Folder, "dir", "",
		"`directory` with one subdirectory of files per tenant; with --cluster or --whale, the "+
			"cluster's state directory")
	f.StringVar(&c.Program, "exec", "", "shell `command` to run for each file of --dir")
	f.BoolVar(&c.Agents, "agents", false, "run AI agents that vary widely in duration and token use")
	f.BoolVar(&c.Cluster, "cluster", false, "demonstrate leader failover in a cluster")
	f.BoolVar(&c.Whale, "whale", false,
		"demonstrate the live migration of a tenant that floods its cell")
	f.BoolVar(&c.Keep, "keep", false,
		"keep the state directory; with --cluster or --whale, keep the cluster running")
	cli.Must(cmd.MarkFlagDirname("dir"))
	cmd.AddCommand(demoFloodCommand(a))
	return cmd
}

// demoWidth is the width of the text if there is no terminal.
const demoWidth = 100

// runDemo runs the demo and prints its report.
func runDemo(a *cli.App, cmd *cobra.Command, c demo.Config) error {
	if err := checkDemoFlags(cmd, c); err != nil {
		return err
	}

	l, err := a.Load(cmd)
	if err != nil {
		return err
	}

	p := a.Printer(l)
	if p.Format == output.FormatName {
		return failure.Usagef("use table, json or yaml", "fairlead demo does not support -o name")
	}

	return demo.Run(cmd.Context(), c, a.LiveScreen(p), func(r demo.Report) error {
		return printDemo(a, p, r, c.Keep)
	})
}

func setAgentDefaults(cmd *cobra.Command, c *demo.Config) {
	usual := demo.AgentsConfig()
	c.BulkJobs = cli.SetOr(cmd, "bulk-jobs", c.BulkJobs, usual.BulkJobs)
	c.QuietTenants = cli.SetOr(cmd, "quiet-tenants", c.QuietTenants, usual.QuietTenants)
	c.Service = cli.SetOr(cmd, "service", c.Service, usual.Service)
	c.Slots = cli.SetOr(cmd, "slots", c.Slots, usual.Slots)
}

// checkDemoFlags rejects invalid values, and flags that the selected demo would ignore.
func checkDemoFlags(cmd *cobra.Command, c demo.Config) error {
	flag, ignored := "dir", []string{"bulk-jobs", "quiet-tenants", "service", "seed"}
	switch {
	case c.Agents:
		flag, ignored = "agents", []string{"cluster", "whale", "dir"}
	case c.Cluster && c.Whale:
		flag, ignored = "cluster", []string{"whale"}
	case c.Cluster:
		flag, ignored = "cluster", append(ignored, "slots", "exec")
	case c.Whale:
		flag, ignored = "whale", append(ignored, "slots", "exec")
	}

	for _, other := range ignored {
		if err := cli.Exclusive(cmd, flag, other); err != nil {
			return err
		}
	}
	return c.Validate()
}

func printDemo(a *cli.App, p *output.Printer, r demo.Report, kept bool) error {
	var err error
	if p.Human() {
		_, err = io.WriteString(a.Out, "\n"+r.Text(cmp.Or(a.Width(), demoWidth)))
	} else {
		err = p.Value("", r)
		if kept {
			a.Notef("%s", r.Usage())
		}
	}

	if err != nil {
		return fmt.Errorf("writing the report: %w", err)
	}
	return nil
}

// DemoProcesses returns the hidden commands that the demo starts. The agents of its cluster call
// execute to run another command line.
func DemoProcesses(
	a *cli.App, execute func(context.Context, []string) failure.Code,
) []*cobra.Command {
	run := func(ctx context.Context, args []string, _, _ io.Writer) error {
		if code := execute(ctx, args); code != failure.OK {
			return &failure.Problem{Code: code} // the error has already been printed
		}
		return nil
	}
	return []*cobra.Command{
		demoProcess(a, demo.ServerCommand, "Run the server for fairlead demo", demo.Serve),
		demoProcess(a, demo.WorkerCommand, "Run a worker for fairlead demo", demo.Work),
		demoProcess(a, demo.MemberCommand, "Run an agent for fairlead demo --cluster", run),
	}
}

func demoProcess[T any](
	a *cli.App, name, short string, run func(ctx context.Context, ins T, out, log io.Writer) error,
) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: short, Hidden: true,
		Long: short + ". The demo starts this process, controls it through standard input, and " +
			"stops it by closing that input.",
		Example: "  fairlead demo",
		Args:    cli.Arguments(false),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return launch.RunChild(cmd.Context(), a.In, func(ctx context.Context, ins T) error {
				return run(ctx, ins, a.Out, a.Err)
			})
		},
	}
}

// serviceValue is a duration flag that treats a plain number as milliseconds.
type serviceValue struct{ d time.Duration }

func (v *serviceValue) String() string { return cell.FormatDuration(v.d) }
func (v *serviceValue) Type() string   { return "duration" }

func (v *serviceValue) Set(s string) error {
	if ms, err := strconv.ParseInt(s, 10, 32); err == nil {
		v.d = time.Duration(ms) * time.Millisecond
		return nil
	}
	d, err := cell.ParseDuration(s)
	if err != nil {
		return &cli.ValueError{Problem: "expected a duration", Remedy: "use the form 100ms or 2s"}
	}
	v.d = d
	return nil
}
