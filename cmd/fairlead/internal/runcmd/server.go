package runcmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/proto/tracing"
)

// ServerCommand returns fairlead server.
func ServerCommand(a *cli.App) *cobra.Command {
	cmd := a.Command(cli.Spec{
		Use: "server", Short: "Run a production server on one machine",
		Long: `Run the control plane, one cell and a gateway in one process, with all state in
--dir. The server needs no preparation.

The first start prints an admin API key, which is not shown again. With --admin-key-file, the key
is kept in that file instead. If you lose every admin key, restart with that flag to add one.
In Compose or CI, give a new server its API key in FAIRLEAD_SERVER_FIRST_ADMIN_KEY.

The server creates its own certificate authority and renews its certificate by itself. Clients
trust it with --ca-fingerprint, or with a copy of tls/ca.crt from the state directory. Add public
names with --hosts. To serve another certificate, pass --tls-cert-file and --tls-key-file. Behind
a proxy that terminates TLS, pass --plain-http and --trusted-proxies.

Submitting a job for an unknown tenant creates that tenant, up to server.first-use.tenants-max.

Every flag can also be set in the server section of the configuration file or in the environment:
--hosts is FAIRLEAD_SERVER_HOSTS, for example.`,
		Example: `  fairlead server
  fairlead server --dir /var/lib/fairlead/server --hosts jobs.example.com
  fairlead server --tls-cert-file fullchain.pem --tls-key-file privkey.pem
  fairlead server --plain-http --listen 127.0.0.1:7700 --trusted-proxies 127.0.0.1/32`,
		Check: checkSystem,
		RunE:  func(cmd *cobra.Command, _ []string) error { return server(a, cmd) },
	})
	f := cmd.Flags()
	add := cli.SettingFlags(f, "server")
	add("dir", "state `directory`")
	cli.AddFlags(cmd, "Network flags", func() {
		add("listen", "listen `address` and port of the API and the console")
		add("hosts",
			"`name` or address to add to the server's own certificate; repeatable or "+
				"comma-separated")
		add("tls-cert-file", "PEM `file` with a certificate chain to serve; reread when it changes")
		add("tls-key-file", "PEM `file` with the private key of --tls-cert-file")
		add("plain-http", "serve HTTP without TLS, behind a proxy")
		f.StringSlice("trusted-proxies", nil,
			"`network` of proxies whose X-Forwarded-For header is trusted; repeatable or "+
				"comma-separated")
	})
	add("admin-key-file", "`file` with an admin API key to add; created if it is missing")
	add("policy",
		"scheduling `policy`: "+strings.Join(agentconfig.Policies(), ", ")+", or a policy file")
	cli.BindSection(f, "server.limits", "trusted-proxies")
	addServerFlags(cmd, "server")
	cmd.AddCommand(serverGrowCommand(a))
	return cmd
}

// server runs the production server until the context is done.
func server(a *cli.App, cmd *cobra.Command) error {
	l, cfg, err := serverConfig(a, cmd)
	if err != nil {
		return err
	}

	_, stopIgnoring := hangups() // an unhandled SIGHUP would kill the process
	defer stopIgnoring()
	stopTracing, err := a.StartTracing(cmd.Context(), l, agent.ServerName, "", cfg.Logger)
	if err != nil {
		return err
	}
	defer stopTracing()

	cfg.Tracer = tracing.Tracer(a.Traces)
	running, err := agent.StartServer(cmd.Context(), cfg, l.Config.Server)
	if err != nil {
		return startProblem("fairlead server could not start", cfg.Dir, err)
	}

	if a.Printer(l).Format == output.FormatJSON {
		serverWelcomeJSON(a, running)
	} else {
		serverWelcome(a, l.Config.Server, running)
	}

	err = running.Wait(cmd.Context())
	cfg.Logger.Info("server is stopping", "hint", "a second Ctrl-C or SIGTERM ends it at once")
	return errors.Join(err, running.Close())
}

// serverConfig loads and validates the server's settings, and converts them for package agent.
func serverConfig(a *cli.App, cmd *cobra.Command) (*config.Loaded, agent.Config, error) {
	l, err := a.Load(cmd)
	if err != nil {
		return nil, agent.Config{}, err
	}
	s := l.Config.Server
	if err := l.Check(s.Validate()); err != nil {
		return nil, agent.Config{}, err
	}
	settings := processSettings{agent.ServerName, s.Dir, s.Listen, s.Common, s.ReadPolicy}
	cfg, err := settings.config(a, l, new(slog.LevelVar))
	return l, cfg, err
}

// serverWelcome prints the server's addresses and, on the first start, the admin key with the
// commands that run a first job.
func serverWelcome(a *cli.App, settings agentconfig.Server, s *agent.Server) {
	var b strings.Builder
	fmt.Fprintf(&b, "Fairlead is ready at %s. Its state is in %s.\n", s.URL, settings.Dir)
	for _, row := range []output.Pair{
		{Key: "Metrics", Value: s.MetricsURL()},
		{Key: "CA file", Value: s.CAFile},
		{Key: "CA fingerprint", Value: s.CAFingerprint},
		{Key: "Admin key file", Value: settings.AdminKeyFile},
	} {
		if row.Value != "" {
			fmt.Fprintf(&b, "  %-16s%s\n", row.Key, row.Value)
		}
	}

	if s.AdminKey != "" {
		addr := display.Flag("addr", cmp.Or(settings.Console.URL, s.URL))
		trust, key := display.Flag("ca-fingerprint", s.CAFingerprint), display.Flag("token", s.AdminKey)
		fmt.Fprintf(&b, "\nSave the admin API key now. It is not shown again:\n\n  %s\n", s.AdminKey)
		fmt.Fprintf(&b, "\nRun a first job from any machine:\n\n  %s\n  %s\n",
			display.Command("worker --operation echo --echo", addr, trust, key),
			display.Command("job submit echo --tenant acme --payload 42 --wait", addr, trust, key))
	}
	fmt.Fprint(a.Out, b.String())
}

// serverWelcomeJSON prints the connection details for a program, as one line of JSON.
func serverWelcomeJSON(a *cli.App, s *agent.Server) {
	line, err := json.Marshal(struct {
		Addr          string `json:"addr"`
		CAFile        string `json:"caFile,omitempty"`
		CAFingerprint string `json:"caFingerprint,omitempty"`
		AdminKey      string `json:"adminKey,omitempty"`
		Metrics       string `json:"metrics,omitempty"`
	}{s.URL, s.CAFile, s.CAFingerprint, s.AdminKey, s.MetricsURL()})
	cli.Must(err)
	fmt.Fprintf(a.Out, "%s\n", line)
}
