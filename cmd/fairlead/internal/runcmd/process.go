package runcmd

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/dump"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/control/consensus"
)

// processSettings are what the sections dev, server and agent have in common.
type processSettings struct {
	section, dir, listen string
	common               agentconfig.Common
	readPolicy           func() (policy.File, []setting.Fault)
}

// config converts validated settings for package agent. level controls the returned logger.
func (s processSettings) config(
	a *cli.App, l *config.Loaded, level *slog.LevelVar,
) (agent.Config, error) {
	cfg := agent.DefaultConfig(s.dir, s.listen)
	p, faults := s.readPolicy()
	cfg.Leader.Sched, cfg.Leader.Costing, cfg.Objects = p.Sched, p.Costing, p.Objects
	cfg.Common, cfg.Version = s.common, a.Version
	cfg.Dump = dump.New(a.Version, s.section, l.Settings())
	level.Set(cli.LevelOf(cfg.LogLevel))
	cfg.Logger = cli.NewLogger(io.MultiWriter(cfg.Dump, a.Err), level, cfg.LogFormat)
	return cfg, l.Check(faults)
}

// addServerFlags adds the flags that agent, server and dev share, and completes --dir and --policy.
func addServerFlags(cmd *cobra.Command, section string) {
	cli.Must(cmd.MarkFlagDirname("dir"))
	cli.CompleteFlag(cmd, "policy", cli.CompleteWordsAndFiles(agentconfig.Policies()...))
	add := cli.SettingFlags(cmd.Flags(), section)
	cli.AddFlags(cmd, "Backup flags", func() {
		add("backup.target",
			"`directory` or s3:// URL to which the control plane writes scheduled backups")
		add("backup.interval", "time between backups")
		add("backup.retention", "how long daily backups are kept")
	})
	cli.AddFlags(cmd, cli.ObservabilityFlags, func() {
		cli.AddLogFlags(cmd, section)
		add("metrics-listen",
			"listen `address` for Prometheus metrics, such as 127.0.0.1:7703, or off")
		add("profile-listen",
			"loopback listen `address` for /debug/pprof/, such as 127.0.0.1:6060, or off")
		cli.AddTracingFlag(cmd)
	})
	add("worker-command",
		"your `command` for scaling cell {cell} to {workers} workers, suggested when more workers "+
			"would help")
}

// hangups subscribes to SIGHUP until stop is called.
func hangups() (signals <-chan os.Signal, stop func()) {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGHUP)
	return c, func() { signal.Stop(c) }
}

// startProblem adds a suggested fix to the startup error of a process that has every role.
func startProblem(what, dir string, err error) error {
	p := failure.New(failure.Failed, what).Because(err.Error())
	fe, unfit := errors.AsType[*cell.FieldError](err)
	switch {
	case unfit:
		p.Code, p.Why, p.Remedy = failure.Usage, strings.TrimSuffix(err.Error(), ": "+fe.Remedy), fe.Remedy
	case errors.Is(err, consensus.ErrLocked):
		p.Remedy = fmt.Sprintf("another process is using %s: stop it, or use another --dir", dir)
	case consensus.Remedy(err) != "":
		p.Remedy = consensus.Remedy(err)
	case errors.Is(err, consensus.ErrCorrupt):
		p.Remedy = fmt.Sprintf("nothing was deleted: keep a copy of %s, then run fairlead "+
			"backup restore with a new --dir, or start empty with another --dir", dir)
	case strings.Contains(err.Error(), "address already in use"):
		p.Remedy = "the port is already in use: choose another with --listen, such as 127.0.0.1:0 " +
			"for a free port"
	}
	return p
}
