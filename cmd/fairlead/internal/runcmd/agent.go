package runcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/proto/tracing"
)

// AgentCommand returns fairlead agent.
func AgentCommand(a *cli.App, hooks AgentHooks) *cobra.Command {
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
		RunE:  func(cmd *cobra.Command, _ []string) error { return runAgent(a, cmd, hooks) },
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
	cli.AddFlags(cmd, "Identity flags", func() {
		add("name", "agent `name`, unique in the cluster (required)")
		f.Var(cli.NewEnum("", agentconfig.AgentRoles()), "role",
			"agent role: "+strings.Join(agentconfig.AgentRoles(), ", ")+" (required)")
		add("cell", "`cell` that the agent is a replica of (required for the cell role)")
		add("dir", "state `directory`")
		add("tls-dir", "`directory` that contains the agent's certificate (default: tls in --dir)")
		add("tls-cert-file", "PEM `file` with a certificate chain that a gateway serves to clients")
		add("tls-key-file", "PEM `file` with the private key of --tls-cert-file")
		add("join-token-file",
			"`file` that contains a join token, used to obtain a certificate if the agent has none")
		add("hosts",
			"host `name` or address to include in the certificate obtained by joining; "+
				"repeatable or comma-separated")
	})
	cli.AddFlags(cmd, "Network flags", func() {
		add("control", "`host:port` of a control agent's API; repeatable or comma-separated")
		add("listen", "listen `address` and port of the API")
		add("advertise",
			"`host:port` at which other agents reach the API (default: the agent's name and the "+
				"port of --listen)")
		add("raft-listen", "listen `address` and port for Raft; not used by gateways")
		add("raft-advertise",
			"`host:port` at which other replicas reach Raft (default: the agent's name and the "+
				"port of --raft-listen)")
		add("gossip-listen", "listen `address` and port for gossip")
		add("gossip-advertise",
			"`host:port` at which other agents reach gossip (default: the agent's name and the "+
				"port of --gossip-listen)")
		add("gossip-seeds",
			"`host:port` of a gossip seed; repeatable or comma-separated (default: the hosts of "+
				"--control)")
	})
	add("labels",
		"`name=value` that keeps a standby out of cells with another value; repeatable or comma-separated")
	add("replace-after",
		"how long a replica may be dead before a standby replaces it (control role only)")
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

// runAgent runs an agent until the context is done. SIGHUP reads the configuration again.
func runAgent(a *cli.App, cmd *cobra.Command, hooks AgentHooks) error {
	load := func() (*config.Loaded, error) { return loadAgent(a, cmd) }
	l, err := load()
	if err != nil {
		return err
	}

	if l.Config.Agent.HasLog() {
		if err := checkSystem(cmd, nil); err != nil {
			return err
		}
	}

	ctx, g, level := cmd.Context(), l.Config.Agent, new(slog.LevelVar)
	settings := processSettings{"agent", g.Dir, g.Listen, g.Common, g.ReadPolicy}
	cfg, err := settings.config(a, l, level)
	if err != nil {
		return err
	}
	if len(cfg.Objects) > 0 && g.Cell != "" {
		cfg.Logger.WarnContext(ctx,
			"a cell ignores the plans, organizations, tenants and default in a policy file; also "+
				"pass the file to the control plane or to fairlead apply -f",
			"file", g.Policy)
	}

	stopTracing, err := a.StartTracing(ctx, l, g.Role, g.Name, cfg.Logger)
	if err != nil {
		return err
	}
	defer stopTracing()

	cfg.Tracer = tracing.Tracer(a.Traces)
	ctx, cancel := context.WithCancel(ctx)
	reloads := make(chan agentconfig.Agent)
	r := reloader{running: g, reload: load, level: level, log: cfg.Logger, out: reloads}

	// Subscribe before any slow step, because an unhandled SIGHUP kills the process.
	signals, stop := hooks.Hangups()
	defer stop()
	var group sync.WaitGroup
	group.Go(func() { r.run(ctx, signals) })
	err = hooks.ServeAgent(ctx, agent.ClusterConfig{Config: cfg, Agent: g, Reload: reloads})
	cancel()
	group.Wait()
	return agentProblem(g, err)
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
		p.Remedy = cmp.Or(file.Remedy, consensus.Remedy(err), p.Remedy)
	case field:
		p.Code = failure.Usage
	case errors.Is(err, consensus.ErrLocked):
		p.Remedy = fmt.Sprintf("another process is using %s: stop it, or use another --dir", g.Dir)
	case consensus.Remedy(err) != "":
		p.Remedy = consensus.Remedy(err)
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
	ServeAgent func(context.Context, agent.ClusterConfig) error
	// Hangups subscribes to the signal that reloads the configuration.
	Hangups func() (<-chan os.Signal, func())
}

// DefaultHooks returns the hooks that run a real agent.
func DefaultHooks() AgentHooks { return AgentHooks{ServeAgent: agent.Run, Hangups: hangups} }
