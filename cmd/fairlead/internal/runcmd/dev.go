package runcmd

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/proto/tracing"
)

// This file implements fairlead dev, which is a new user's first server.
//
// It runs the same gateway, cell and control plane as a cluster, but in one process and without
// TLS. The command only turns settings into a configuration; agent.Start assembles the server. That
// writes the address and the API keys to the state directory, where the SDKs and the other commands
// find them, so a first job needs no configuration.

// DevCommand returns fairlead dev.
func DevCommand(a *cli.App) *cobra.Command {
	cmd := a.Command(cli.Spec{
		Use: "dev", Short: "Run a local development server",
		Long: `Run the control plane, a cell and the gateway in one process. All state is stored
in a directory and survives restarts. The server is for development only: it has no TLS and
accepts only local connections.

The first start creates sample tenants and API keys: one per tenant, one for an application that
serves all tenants, one for workers and one for operators. Other commands that you run in the same
directory find these keys automatically. Submitting a job for an unknown tenant creates that
tenant, up to dev.first-use.tenants-max in total; 0 disables this.

--policy takes a YAML file with the cell's scheduling and cost settings, and with organizations
and tenants, which are applied at every start. docs/policy.yaml in the source tree shows every
key. "fairlead sim" reads the same format.

--ephemeral starts a throwaway server for a test. It stops on SIGTERM or when its parent process
exits, and deletes its state. With -o json, the server prints its address and API keys on one line
when it is ready.

The memory budget is GOMEMLIMIT if set, otherwise 90% of the cgroup limit, otherwise half of the
machine's memory. Override it with dev.limits.memory in fairlead.yaml or with
FAIRLEAD_DEV_LIMITS_MEMORY=2GiB. The budget determines the backlog's capacity, and each tenant's
share depends on how much of that is free.`,
		Example: `  fairlead dev
  fairlead dev --ephemeral -o json
  fairlead dev --dir /var/tmp/fairlead --listen 127.0.0.1:8800
  fairlead dev --sample-tenant north --sample-tenant south
  fairlead dev --policy ./policy.yaml --sample-tenant alder`,
		Check: checkSystem,
		RunE:  func(cmd *cobra.Command, _ []string) error { return dev(a, cmd) },
	})

	f := cmd.Flags()
	add := cli.SettingFlags(f, "dev")
	add("dir", "state `directory`")
	f.Bool("ephemeral", false, "use a free port and delete the state on exit, for tests")
	add("listen", "loopback `address` and port of the API; port 0 selects a free port")
	add("policy", "scheduling `policy`: "+strings.Join(agentconfig.Policies(), ", ")+
		", or a policy file")
	add("sample-tenant", "sample `tenant` to create; repeatable")
	addServerFlags(cmd, "dev")
	return cmd
}

// dev runs the development server until the context is done. A graceful shutdown is a success,
// whichever signal caused it.
func dev(a *cli.App, cmd *cobra.Command) error {
	loaded, err := a.Load(cmd)
	if err != nil {
		return err
	}
	d := loaded.Config.Dev
	if err := loaded.Check(d.Validate()); err != nil {
		return err
	}

	// This may replace the directory and the port, so it precedes every use of them.
	removeState, err := makeEphemeral(cmd, &d)
	if err != nil {
		return err
	}
	defer removeState()

	settings := processSettings{agent.DevName, d.Dir, d.Listen, d.Common, d.ReadPolicy}
	cfg, err := settings.config(a, loaded, new(slog.LevelVar))
	if err != nil {
		return err
	}
	cfg.SampleTenants = d.SampleTenants

	stopTracing, err := a.StartTracing(cmd.Context(), loaded, "dev", "", cfg.Logger)
	if err != nil {
		return err
	}
	defer stopTracing()
	cfg.Tracer = tracing.Tracer(a.Traces)

	server, err := agent.Start(cmd.Context(), cfg)
	if err != nil {
		return startProblem("fairlead dev could not start", d.Dir, err)
	}
	if err := ignoreInGit(d.Dir); err != nil {
		cfg.Logger.Warn("could not add a .gitignore to the state directory", "error", err)
	}

	// Scripts wait for this output before they connect, so it comes only once the server is ready.
	if a.Printer(loaded).Format == output.FormatJSON {
		welcomeJSON(a, d, server.Credentials(), server.ConsoleLink())
	} else {
		welcome(a, d, server.Credentials(), server.ConsoleLink(), server.MetricsURL())
	}

	err = server.Wait(cmd.Context())
	a.Notef("Stopping: finishing open requests and closing the logs. " +
		"Press Ctrl-C again to end the server at once.")
	return errors.Join(err, server.Close())
}

// ignoreInGit keeps the default state directory, which holds API keys, out of any enclosing git
// repository. A directory with another name may hold the user's own files, and is left alone.
func ignoreInGit(dir string) error {
	if filepath.Base(dir) != filepath.Base(config.Default().Dev.Dir) {
		return nil
	}
	return os.WriteFile(filepath.Join(dir, ".gitignore"), []byte("*\n"), 0o600)
}
