package clustercmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/lib/text/textfile"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/deploy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/control/identity"
)

// Output formats that only cluster prepare supports.
const (
	formatHelm       = "helm"
	formatKubernetes = "kubernetes"
	formatSystemd    = "systemd"
)

// The files that -o kubernetes adds to the cluster's directory.
const (
	manifestsFile = "kubernetes.yaml"
	podsFile      = "pods.json"
	flagsFile     = "kubernetes-flags.json"
)

func kubernetesFlags() []string {
	return []string{"namespace", "monitoring-namespace", "image", "worker-image", "storage-class"}
}

func addDeployFlags(cmd *cobra.Command, k *deploy.Kubernetes) {
	f := cmd.Flags()
	cli.OutputFlag(f, formatHelm, formatKubernetes, formatSystemd)
	f.StringVar(&k.Namespace, "namespace", "fairlead", "Kubernetes `namespace` of the cluster")
	f.StringVar(&k.MonitoringNamespace, "monitoring-namespace", "monitoring",
		"Kubernetes `namespace` whose pods may read metrics")
	f.StringVar(&k.Image, "image", "fairlead:dev", "container `image` of Fairlead")
	f.StringVar(&k.WorkerImage, "worker-image", "",
		"container `image` of your workers (default: echo workers)")
	f.StringVar(&k.StorageClass, "storage-class", "", "Kubernetes storage `class` for the volumes")
}

// prepareHelm creates the files of the chart's Secret.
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

	a.Hintf("kubectl --namespace=fairlead create secret generic fairlead --from-file %s",
		display.ShellWord(f.dir))
	return nil
}

func prepareKubernetes(
	a *cli.App, flags *pflag.FlagSet, f *prepareFlags, requests []identity.Request,
) error {
	manifestsPath, podsPath := filepath.Join(f.dir, manifestsFile), filepath.Join(f.dir, podsFile)
	flagsPath := filepath.Join(f.dir, flagsFile)
	values, err := recallFlags(flags, flagsPath)
	if err != nil {
		return err
	}

	var before []deploy.Pod
	err = readRecord(podsPath, &before, "restore the file, which maps agents to the pods' volumes")
	if err != nil {
		return err
	}

	cluster, err := f.kubernetes.Place(requests, before)
	if err != nil {
		return err
	}

	for i, r := range requests {
		if r.Identity.Role == identity.RoleGateway {
			requests[i].Hosts = slices.Concat(r.Hosts, f.kubernetes.ServiceHosts())
		}
	}

	requests = withReservedGateways(requests, cluster)
	made, err := prepareIdentities(a, f, requests)
	if err != nil {
		return err
	}

	made = slices.DeleteFunc(made, func(m identity.Made) bool {
		return strings.HasPrefix(m.Path, filepath.Join(f.dir, deploy.ReservedPrefix))
	})
	made = append(made, identity.Made{Path: podsPath, New: true},
		identity.Made{Path: flagsPath, New: true}, identity.Made{Path: manifestsPath, New: true})
	if f.dryRun {
		return printPrepared(a, tablePrinter(a), f, made)
	}
	if err := checkGatewayHosts(f.dir, requests); err != nil {
		return err
	}

	manifests, err := f.kubernetes.Manifests(cluster, os.DirFS(f.dir))
	if err != nil {
		return err
	}
	if err := writeRecord(podsPath, cluster.Pods()); err != nil {
		return err
	}
	if err := writeRecord(flagsPath, values); err != nil {
		return err
	}
	if err := identity.WriteSecret(manifestsPath, []byte(manifests)); err != nil {
		return err
	}

	if a.OutIsTerminal { // keep private keys out of the terminal's history
		err = printPrepared(a, tablePrinter(a), f, made)
	} else {
		_, err = io.WriteString(a.Out, manifests)
	}

	a.Notef("Warning: -o kubernetes is deprecated. Use the Helm chart and -o helm instead.")
	next := "give the workers a key"
	if len(before) > 0 {
		next = "restart the replicas if their image changed"
	}

	a.Hintf("kubectl apply -f %s, then %s: see docs/operate/kubernetes-manifests.md",
		display.ShellWord(manifestsPath), next)
	return err
}

// withReservedGateways adds the gateways that kubectl scale may start. They get the host names of
// the cluster's oldest gateway.
func withReservedGateways(requests []identity.Request, cluster deploy.Cluster) []identity.Request {
	var hosts []string
	for _, agent := range cluster {
		listed := slices.IndexFunc(requests, func(r identity.Request) bool {
			return r.Identity == agent.Identity
		})
		switch {
		case agent.Reserved:
			requests = append(requests, identity.Request{Identity: agent.Identity, Hosts: hosts})
		case agent.Role == identity.RoleGateway && hosts == nil:
			hosts = requests[listed].Hosts
		}
	}
	return requests
}

func tablePrinter(a *cli.App) *output.Printer {
	return &output.Printer{Out: a.Out, Format: output.FormatTable}
}

// recallFlags sets omitted Kubernetes flags to their values from the previous run, and returns all
// values. Otherwise a run that renews certificates would replace real workers with echo workers.
func recallFlags(flags *pflag.FlagSet, path string) (map[string]string, error) {
	var last map[string]string
	if err := readRecord(path, &last,
		"restore the file, or delete it and pass all flags again"); err != nil {
		return nil, err
	}

	values := map[string]string{}
	for _, name := range kubernetesFlags() {
		flag := flags.Lookup(name)
		if value, ok := last[name]; ok && !flag.Changed {
			if err := flag.Value.Set(value); err != nil {
				return nil, err
			}
		}
		values[name] = flag.Value.String()
	}
	return values, nil
}

// readRecord reads a file that an earlier run wrote, if it exists.
func readRecord(path string, record any, remedy string) error {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(textfile.Decode(text), record)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return &identity.FileError{
			Path: path, Problem: "cannot be read: " + err.Error(), Err: err, Remedy: remedy,
		}
	}
	return nil
}

func writeRecord(path string, record any) error {
	text, err := json.MarshalIndent(record, "", "  ")
	if err != nil {
		return err
	}
	return identity.WritePublic(path, append(text, '\n'))
}

// checkGatewayHosts rejects certificates that an earlier run issued for other names, because no
// worker would accept them.
func checkGatewayHosts(dir string, requests []identity.Request) error {
	for _, r := range requests {
		if r.Identity.Role != identity.RoleGateway {
			continue
		}

		store, err := identity.Load(filepath.Join(dir, r.Identity.Name))
		if err != nil {
			return err
		}

		for _, host := range r.Hosts {
			if !store.Covers(host) {
				return failure.Usagef("add --renew",
					"the certificate of %s is not valid for %s", r.Identity.Name, host)
			}
		}
	}
	return nil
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
