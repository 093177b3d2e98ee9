package clustercmd

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/deploy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/control/identity"
)

// Output formats that only cluster prepare supports.
const (
	formatHelm    = "helm"
	formatSystemd = "systemd"
)

// prepareHelm creates the files of the chart's Secrets.
func prepareHelm(a *cli.App, f *prepareFlags, requests []identity.Request) error {
	if len(requests) > 0 || f.renew {
		return failure.Usagef("omit --agent, --file and --renew",
			"-o helm prepares no agents, because the chart's pods get certificates when they start")
	}

	made, err := identity.Prepare(identity.PrepareConfig{
		Dir: f.dir, ClusterID: f.cluster, DryRun: f.dryRun,
		AdminSecret: newKeySecret, WorkerSecret: newKeySecret,
	}, a.Now())
	if err != nil {
		return prepareProblem(err)
	}
	if err := printPrepared(a, tablePrinter(a), f, made); err != nil || f.dryRun {
		return err
	}

	const create = "kubectl --namespace=fairlead create secret generic"
	from := func(name string) string {
		return "--from-file " + display.ShellWord(filepath.Join(f.dir, name))
	}
	a.Hintf("%s fairlead %s", create, from(""))
	a.Hintf("%s fairlead-workers %s %s", create, from(identity.CAFile), from(identity.WorkerKeyFile))
	return nil
}

func tablePrinter(a *cli.App) *output.Printer {
	return &output.Printer{Out: a.Out, Format: output.FormatTable}
}

func prepareSystemd(a *cli.App, f *prepareFlags, requests []identity.Request) error {
	cluster, err := deploy.OnHosts(requests)
	if err != nil {
		return err
	}

	files, err := cluster.SystemdFiles()
	if err != nil {
		return err
	}

	for _, agent := range cluster {
		addScrapeTarget(files, agent.Name, agent.MetricsAt(agent.Host))
	}

	if err := prepareFiles(a, tablePrinter(a), f, requests, files); err != nil || f.dryRun {
		return err
	}

	if err := noteAgents(a, cluster); err != nil {
		return err
	}
	warnOfKeptConfigs(a, f.dir, cluster, files)

	a.Notef("Copy each agent's directory to /etc/fairlead, start fairlead-agent@NAME, and run:\n%s",
		display.Command(strings.Join(cluster.Bootstrap(), " "),
			display.Flag("tls-dir", filepath.Join(f.dir, cluster.Control()[0].Name)),
			display.Flag("admin-key-file", filepath.Join(f.dir, identity.AdminKeyFile))))
	return nil
}

// writeMissing adds files to dir. It keeps existing files, which may have been edited.
func writeMissing(dir string, files map[string][]byte, dryRun bool) ([]identity.Made, error) {
	var made []identity.Made
	for _, name := range slices.Sorted(maps.Keys(files)) {
		path := filepath.Join(dir, name)
		_, err := os.Stat(path)
		missing := errors.Is(err, fs.ErrNotExist)
		if err != nil && !missing {
			return nil, err
		}

		made = append(made, identity.Made{Path: path, New: missing})
		if !missing || dryRun {
			continue
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return nil, err
		}
		if err := identity.WritePublic(path, files[name]); err != nil {
			return nil, err
		}
	}
	return made, nil
}

// targetsDir holds a file for each agent, in the format of Prometheus's file_sd_configs.
const targetsDir = "targets"

// scrapeTargets returns the target files, keyed by their paths in the cluster's directory.
func scrapeTargets(agents []identity.Request) map[string][]byte {
	files := map[string][]byte{}
	for _, agent := range agents {
		// Prefer a private address or the agent's name. Its other hosts may be public names that
		// tenants use.
		host := agent.Identity.Name
		for _, h := range agent.Hosts {
			if net.ParseIP(h).IsPrivate() {
				host = h
				break
			}
		}
		address := net.JoinHostPort(host, strconv.Itoa(agentconfig.MetricsPort))
		addScrapeTarget(files, agent.Identity.Name, address)
	}
	return files
}

func addScrapeTarget(files map[string][]byte, agent, address string) {
	const form = `[{"labels":{"instance":%q},"targets":[%q]}]` + "\n"
	files[path.Join(targetsDir, agent+".json")] = fmt.Appendf(nil, form, agent, address)
}
