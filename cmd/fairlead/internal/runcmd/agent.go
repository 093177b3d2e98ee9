package runcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
	"go.opentelemetry.io/otel/trace"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/dump"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/proto/tracing"
)

// serveAgent runs an agent until ctx is done. It is this command's only call into package agent.
func serveAgent(ctx context.Context, run AgentOptions) error {
	cfg := agent.ClusterConfig{
		Agent: run.Config, Version: run.version, Leader: leader.DefaultConfig(), Logger: run.Logger,
		Reload: run.Reload,
		Tracer: run.tracer, Dump: run.dump, Objects: run.policy.Objects,
	}
	if run.Config.Cell != "" || run.Config.Role == string(identity.RoleStandby) {
		cfg.Leader.Sched, cfg.Leader.Costing = run.policy.Sched, run.policy.Costing
		if len(cfg.Objects) > 0 && run.Config.Cell != "" {
			run.Logger.WarnContext(ctx,
				"a cell ignores the plans, organizations, tenants and default in a policy file; also "+
					"pass the file to the control plane or to fairlead apply -f",
				"file", run.Config.Policy)
		}
	}
	return agent.Run(ctx, cfg)
}

func agentCommand(a *cli.App, hooks AgentHooks) *cobra.Command {
	return a.Command(cli.Spec{
		Use: "agent --name NAME --role ROLE", Short: "Run a cluster agent",
		Long: `Run one agent of a cluster. Its role is control (places tenants in cells), cell
(stores and schedules jobs), gateway (accepts connections from applications and workers) or standby
(waits to replace a dead control or cell agent). All durable state is kept in --dir.

The agent needs a certificate in --tls-dir, created by "fairlead cluster prepare", or a join token
from "fairlead cluster token".

SIGTERM shuts the agent down gracefully. SIGHUP reloads the certificate, the gossip keys and these
settings: the control agents, the gossip seeds and the log level.

Every flag can also be set in the agent section of the configuration file or in the environment:
--raft-listen is FAIRLEAD_AGENT_RAFT_LISTEN, for example.`,
		Example: `  fairlead agent --name control-1 --role control --tls-dir ./cluster/control-1
  fairlead agent --name cell-a-1 --role cell --cell cell-a --control control-1:7700 --tls-dir ./cluster/cell-a-1 --dir /var/lib/fairlead
  fairlead agent --name gateway-2 --role gateway --control control-1:7700 --join-token-file token.txt
  fairlead agent --config /etc/fairlead/agent.yaml`,
		Flags: addAgentFlags,
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := loadAgent(a, cmd)
			if err != nil {
				return err
			}
			return runAgent(cmd.Context(), a, hooks, l, func() (*config.Loaded, error) { return loadAgent(a, cmd) })
		},
	})
}

// loadAgent reads and validates an agent's configuration.
func loadAgent(a *cli.App, cmd *cobra.Command) (*config.Loaded, error) {
	l, err := a.ReadConfig(cmd, a.ConfigFile)
	if err != nil {
		return nil, err
	}
	return l, l.Check(l.Config.Agent.Validate())
}

func addAgentFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	add := cli.SettingFlags(f, "agent")
	add("name", "agent `name`, unique in the cluster (required)")
	f.Var(cli.NewEnum("", agentconfig.AgentRoles()), "role",
		"agent role: "+strings.Join(agentconfig.AgentRoles(), ", ")+" (required)")
	add("cell", "`cell` that the agent is a replica of (required for the cell role)")
	add("labels",
		"`name=value` that keeps a standby out of cells with another value; repeatable or comma-separated")
	add("replace-after",
		"how long a replica may be dead before a standby replaces it (control role only)")
	add("dir", "state `directory`")
	add("listen", "listen `address` and port of the API")
	add("advertise",
		"`host:port` at which other agents reach the API (default: the agent's name and the port of "+
			"--listen)")
	add("raft-listen", "listen `address` and port for Raft; not used by gateways")
	add("raft-advertise",
		"`host:port` at which other replicas reach Raft (default: the agent's name and the port of "+
			"--raft-listen)")
	add("gossip-listen", "listen `address` and port for gossip")
	add("gossip-advertise",
		"`host:port` at which other agents reach gossip (default: the agent's name and the port of "+
			"--gossip-listen)")
	add("control", "`host:port` of a control agent's API; repeatable or comma-separated")
	add("gossip-seeds",
		"`host:port` of a gossip seed; repeatable or comma-separated (default: the hosts of --control)")
	add("tls-dir", "`directory` that contains the agent's certificate (default: tls in --dir)")
	add("join-token-file",
		"`file` that contains a join token, used to obtain a certificate if the agent has none")
	add("hosts",
		"host `name` or address to include in the certificate obtained by joining; repeatable or "+
			"comma-separated")
	add("policy",
		"scheduling `policy` of a cell: "+strings.Join(agentconfig.Policies(),
			", ")+", or a policy file; a control agent applies the file's plans, organizations and "+
			"tenants")
	add("keys-stale-max",
		"how long cached API keys stay valid while the control plane is unreachable")
	add("park-max", "how long a request waits for a cell to elect a leader")
	add("whales.auto",
		"automatically migrate a tenant that outgrows a pooled cell to a dedicated cell (control "+
			"role only)")
	add("demand-hour",
		"length of one demand measurement period (control role only); shorten it only for demos and "+
			"tests, and equally on all control agents of a new cluster")
	cli.BindSection(f, "agent", "role")
	addServerFlags(cmd, "agent")
	cli.Must(cmd.MarkFlagDirname("tls-dir"))
}

// runAgent runs the agent that l describes until ctx is done. It calls reload on SIGHUP to read the
// configuration again.
func runAgent(
	ctx context.Context, a *cli.App, hooks AgentHooks, l *config.Loaded, reload func() (*config.Loaded, error),
) error {
	g := l.Config.Agent
	var level slog.LevelVar
	level.Set(cli.LevelOf(g.LogLevel))
	run := AgentOptions{Config: g, version: a.Version, Reload: make(chan agentconfig.Agent)}
	run.dump = dump.New(a.Version, "agent", l.Settings())
	run.Logger = cli.NewLevelLogger(io.MultiWriter(run.dump, a.Err), &level, g.LogFormat)
	if g.Role != string(identity.RoleGateway) {
		p, faults := g.ReadPolicy()
		if err := l.Check(faults); err != nil {
			return err
		}
		run.policy = p
	}
	stopTracing, err := a.StartTracing(ctx, l, g.Role, g.Name, run.Logger)
	if err != nil {
		return err
	}
	defer stopTracing()
	run.tracer = tracing.Tracer(a.Traces)
	ctx, cancel := context.WithCancel(ctx)
	r := reloader{running: g, reload: reload, level: &level, log: run.Logger, out: run.Reload}
	// Subscribe before any slow step, because an unhandled SIGHUP kills the process.
	signals, stop := hooks.Hangups()
	defer stop()
	var group sync.WaitGroup
	group.Go(func() { r.run(ctx, signals) })
	err = hooks.ServeAgent(ctx, run)
	cancel()
	group.Wait()
	return agentProblem(g, err)
}

// AgentOptions holds the inputs for running an agent.
type AgentOptions struct {
	version string
	Config  agentconfig.Agent
	policy  policy.File // for the cell and control roles
	Logger  *slog.Logger
	dump    *dump.Process
	tracer  trace.Tracer
	Reload  chan agentconfig.Agent
}

// hangups subscribes to SIGHUP until stop is called.
func hangups() (signals <-chan os.Signal, stop func()) {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGHUP)
	return c, func() { signal.Stop(c) }
}

// reloader reloads the configuration on each signal.
type reloader struct {
	running agentconfig.Agent
	reload  func() (*config.Loaded, error)
	level   *slog.LevelVar
	log     *slog.Logger
	out     chan<- agentconfig.Agent
}

// run handles signals until ctx is done. An invalid configuration changes nothing. From a valid
// one, it applies the reloadable keys and logs the other changes.
func (r *reloader) run(ctx context.Context, signals <-chan os.Signal) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
		}
		l, err := r.reload()
		if err != nil {
			r.log.Error("configuration reload failed; the old configuration stays", "error", err.Error())
			continue
		}
		next, faults := r.running.Reload(l.Config.Agent)
		for _, f := range faults {
			r.log.Warn("configuration key cannot change while the agent runs",
				"key", f.Key, "problem", f.Problem, "remedy", f.Remedy)
		}
		r.running = next
		r.level.Set(cli.LevelOf(next.LogLevel))
		select {
		case r.out <- next:
			r.log.Info("configuration reloaded", "file", l.File)
		case <-ctx.Done():
			return
		}
	}
}

// agentProblem adds a suggested fix to the error that stopped an agent.
func agentProblem(g agentconfig.Agent, err error) error {
	if err == nil {
		return nil
	}
	p := failure.New(failure.Failed, "the agent "+g.Name+" stopped").Wrap(err)
	_, field := errors.AsType[*cell.FieldError](err)
	file, isFile := errors.AsType[*identity.FileError](err)
	switch {
	case isFile:
		p.Code, p.Remedy = failure.Usage, "create the certificate with fairlead cluster prepare or "+
			"fairlead tls cert, or join with --join-token-file"
		if file.Remedy != "" {
			p.Remedy = file.Remedy
		}
	case field:
		p.Code = failure.Usage
	case errors.Is(err, consensus.ErrLocked):
		p.Remedy = fmt.Sprintf("another process is using %s: stop it, or use another --dir", g.Dir)
	case errors.Is(err, consensus.ErrCorrupt):
		p.Remedy = fmt.Sprintf("nothing was deleted: keep a copy of %s, then start the agent with an "+
			"empty --dir so that it copies the log from the other replicas", g.Dir)
	case strings.Contains(err.Error(), "address already in use"):
		p.Remedy = "a port is already in use: choose others with --listen, --raft-listen and " +
			"--gossip-listen"
	}
	return p
}

// AgentHooks holds the parts of the agent command that tests replace.
type AgentHooks struct {
	// ServeAgent runs an agent until its context ends.
	ServeAgent func(context.Context, AgentOptions) error
	// Hangups subscribes to the signal that reloads the configuration.
	Hangups func() (<-chan os.Signal, func())
}

// DefaultHooks returns the hooks that run a real agent.
func DefaultHooks() AgentHooks { return AgentHooks{ServeAgent: serveAgent, Hangups: hangups} }

// addServerFlags adds the flags that agent, server and dev share, and completes --dir and --policy.
func addServerFlags(cmd *cobra.Command, section string) {
	cli.Must(cmd.MarkFlagDirname("dir"))
	cli.CompleteFlag(cmd, "policy", cli.CompleteWordsAndFiles(agentconfig.Policies()...))
	cli.AddLogFlags(cmd, section)
	add := cli.SettingFlags(cmd.Flags(), section)
	add("backup.target",
		"`directory` or s3:// URL to which the control plane writes scheduled backups")
	add("backup.interval", "time between backups")
	add("backup.retention", "how long daily backups are kept")
	add("metrics-listen", "listen `address` for Prometheus metrics, such as 127.0.0.1:7703, or off")
	add("profile-listen",
		"loopback listen `address` for /debug/pprof/, such as 127.0.0.1:6060, or off")
	add("worker-command",
		"your `command` for scaling cell {cell} to {workers} workers, suggested when more workers "+
			"would help")
	cli.AddTracingFlag(cmd)
}
