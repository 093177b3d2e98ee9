package clustercmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/lib/text/document"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/control/identity"
)

// agentForm is the syntax of --agent.
const agentForm = "NAME=ROLE[/CELL][@HOST,...]"

// prepareFlags are the flags of cluster prepare.
type prepareFlags struct {
	dir, cluster, file string
	agents             []identity.Request
	lifetime           *cli.DurationValue
	renew, dryRun      bool
}

func clusterPrepareCommand(a *cli.App) *cobra.Command {
	f := prepareFlags{lifetime: cli.NewDuration(identity.LifetimeDefault)}
	cmd := a.Command(cli.Spec{
		Use:   "prepare --dir DIR --agent " + agentForm,
		Short: "Generate the keys and certificates of a cluster",
		Long: `Create a directory with the cluster's certificate authority, its id, the first
admin API key and one subdirectory per agent. Pass an agent's subdirectory to "fairlead agent" as
--tls-dir.

The command needs no server and is safe to repeat: it adds what is missing, such as a new agent,
renews certificates in the last third of their lifetime or beyond, and keeps other files. With
--renew, the agents get new keys and certificates.

A certificate is valid for the agent's name and the hosts after the @. Certificates of control
agents and gateways are also valid for localhost.

The targets subdirectory lists the agents for Prometheus (file_sd_configs). Start the agents with
--metrics-listen :7703, or with an address on a network that tenants cannot reach.

-o helm creates only the files of the Helm chart's Secrets, including an API key for workers, and
takes no agents.

-o systemd adds unit files and a configuration file for each agent, and prints each agent's
address. Agents with the same host get different ports, and divide that machine's memory.`,
		Example: `  fairlead cluster prepare --dir ./cluster --agent control-1=control --agent cell-a-1=cell/cell-a --agent gateway-1=gateway@api.example.com
  fairlead cluster prepare --dir ./cluster --file agents.yaml
  fairlead cluster prepare --dir ./cluster -o helm
  fairlead cluster prepare --dir ./cluster --file agents.yaml -o systemd
  fairlead cluster prepare --dir ./cluster --agent gateway-1=gateway@api.example.com --renew`,
		RunE: func(cmd *cobra.Command, _ []string) error { return prepareCluster(a, cmd, &f) },
	})
	flags := cmd.Flags()
	flags.StringVar(&f.dir, "dir", "", "output `directory` (required)")
	flags.Func("agent", "agent to prepare, as `"+agentForm+"`; repeatable", f.addAgent)
	flags.StringVar(&f.file, "file", "",
		"YAML `file` that lists more agents, as agents: [{name: , role: , cell: , hosts: []}]")
	flags.StringVar(&f.cluster, "cluster-id", "", "cluster `id` (default: generated)")
	flags.Var(f.lifetime, "lifetime", "how long the agents' certificates are valid, at least 1m")
	flags.BoolVar(&f.renew, "renew", false, "replace the agents' existing keys and certificates")
	flags.BoolVar(&f.dryRun, "dry-run", false, "show what would be created without creating it")
	cli.OutputFlag(flags, formatHelm, formatSystemd)
	cli.Must(cmd.MarkFlagDirname("dir"))
	cli.Must(cmd.MarkFlagFilename("file", "yaml", "yml"))
	return cmd
}

func prepareCluster(a *cli.App, cmd *cobra.Command, f *prepareFlags) error {
	if f.dir == "" {
		return cli.MissingFlag("dir", "specify the cluster's directory")
	}

	requests := f.agents
	if f.file != "" {
		more, err := ReadAgents(f.file)
		if err != nil {
			return err
		}
		requests = append(requests, more...)
	}

	p, err := offlinePrinter(a, cmd)
	if err != nil {
		return err
	}
	if len(requests) == 0 && p.Format != formatHelm {
		return failure.Usagef("list agents with --agent "+agentForm+" or --file", "no agents specified")
	}
	if p.Format == formatHelm {
		return prepareHelm(a, f, requests)
	}
	if p.Format == formatSystemd {
		return prepareSystemd(a, f, requests)
	}
	if err := prepareFiles(a, p, f, requests, scrapeTargets(requests)); err != nil || f.dryRun {
		return err
	}

	hintBootstrap(a, f.dir, requests)
	return nil
}

// prepareFiles creates the identities, which validates the agents' names, and then writes the
// additional files.
func prepareFiles(
	a *cli.App, p *output.Printer, f *prepareFlags, requests []identity.Request, files map[string][]byte,
) error {
	made, err := prepareIdentities(a, f, requests)
	if err != nil {
		return err
	}
	more, err := writeMissing(f.dir, files, f.dryRun)
	if err != nil {
		return err
	}
	return printPrepared(a, p, f, append(made, more...))
}

func prepareIdentities(
	a *cli.App, f *prepareFlags, requests []identity.Request,
) ([]identity.Made, error) {
	for i := range requests {
		requests[i].Lifetime = f.lifetime.Value
		requests[i].Hosts = certificateHosts(requests[i])
	}

	made, err := identity.Prepare(identity.PrepareConfig{
		Dir: f.dir, ClusterID: f.cluster, Agents: requests, Renew: f.renew, DryRun: f.dryRun,
		AdminSecret: newKeySecret,
	}, a.Now())
	if err != nil {
		return nil, prepareProblem(err)
	}
	return made, nil
}

func newKeySecret() string { return controlserver.NewSecret().Reveal() }

func printPrepared(a *cli.App, p *output.Printer, f *prepareFlags, made []identity.Made) error {
	err := printMade(p, made)
	if f.dryRun {
		a.Notef("Dry run: nothing was created.")
	}
	return err
}

// certificateHosts adds the hosts that a certificate always covers: the agent's name and, for
// agents that users connect to, the local machine.
func certificateHosts(r identity.Request) []string {
	hosts := slices.Clone(r.Hosts)
	more := []string{r.Identity.Name}
	if r.Identity.Role != identity.RoleCell {
		more = append(more, "localhost", "127.0.0.1")
	}
	for _, h := range more {
		if !slices.Contains(hosts, h) && identity.CheckHost("", h) == nil {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// prepareProblem rewrites field errors to name the corresponding flags.
func prepareProblem(err error) error {
	var out []error
	for _, e := range failure.Flatten(err) {
		if fe, ok := errors.AsType[*cell.FieldError](e); ok {
			renamed := *fe
			switch fe.Field {
			case "lifetime":
				renamed.Field = "--lifetime"
			case "cluster":
				renamed.Field = "--cluster-id"
			default:
				renamed.Field, renamed.Problem = "--agent", fe.Field+" "+fe.Problem
			}
			e = &renamed
		}

		if !slices.ContainsFunc(out, func(o error) bool { return o.Error() == e.Error() }) {
			out = append(out, e)
		}
	}
	return errors.Join(out...)
}

func printMade(p *output.Printer, made []identity.Made) error {
	type file struct {
		Path       string `json:"path"`
		State      string `json:"state"`
		ExpireTime string `json:"expireTime,omitempty"`
	}
	var names []string
	files, table := []file{}, output.NewTable("FILE", "STATE", "EXPIRES")
	for _, m := range made {
		f, until := file{Path: m.Path, State: newOrKept(m.New)}, output.None
		if !m.Expires.IsZero() {
			f.ExpireTime, until = cli.UTCText(m.Expires), m.Expires.UTC().Format(time.DateOnly)
		}
		files, names = append(files, f), append(names, m.Path)
		table.Add(f.Path, f.State, until)
	}
	return p.Items(names, files, table)
}

func newOrKept(isNew bool) string {
	if isNew {
		return "new"
	}
	return "kept"
}

// hintBootstrap explains how to start the prepared cluster.
func hintBootstrap(a *cli.App, dir string, requests []identity.Request) {
	for _, r := range requests {
		if r.Identity.Role == identity.RoleControl {
			name := r.Identity.Name
			a.Hintf("start the agents (with --metrics-listen :7703 for Prometheus), then run: %s",
				display.Command("cluster bootstrap", display.Flag("control", name+":7700"),
					display.Flag("voter", name+"="+name+":7701"), display.Flag("tls-dir", dir+"/"+name),
					display.Flag("admin-key-file", dir+"/"+identity.AdminKeyFile), display.Switch("wait")))
			return
		}
	}
}

// addAgent parses one --agent.
func (f *prepareFlags) addAgent(s string) error {
	rest, hosts, hasHosts := strings.Cut(s, "@")
	name, what, ok := strings.Cut(rest, "=")
	role, cellName, hasCell := strings.Cut(what, "/")
	if !ok || name == "" || (hasHosts && hosts == "") || (hasCell && cellName == "") {
		return cli.BadValue("expected the form "+agentForm,
			"use the form control-1=control or cell-a-1=cell/cell-a@10.0.0.7")
	}
	if !slices.Contains(agentconfig.AgentRoles(), role) {
		return cli.NotOneOf(role, agentconfig.AgentRoles())
	}

	r := identity.Request{
		Identity: identity.Identity{Role: identity.Role(role), Name: name, Cell: cell.ID(cellName)},
	}
	if hasHosts {
		r.Hosts = strings.Split(hosts, ",")
	}

	f.agents = append(f.agents, r)
	return nil
}

const agentsFileBytesMax = 1 << 20

// ReadAgents reads a YAML list of agents. It reports an unknown key with its line number.
func ReadAgents(path string) ([]identity.Request, error) {
	const remedy = `use the form
agents:
  - {name: control-1, role: control}
  - {name: cell-a-1, role: cell, cell: cell-a, hosts: [10.0.0.7]}`
	bad := func(why string) error {
		return failure.Usagef(remedy, "cannot use %s", path).Because(why)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, bad(err.Error())
	}
	defer f.Close() //nolint:errcheck // only read

	text, err := io.ReadAll(io.LimitReader(f, agentsFileBytesMax+1))
	if err != nil {
		return nil, bad(err.Error())
	}
	if len(text) > agentsFileBytesMax {
		return nil, bad(fmt.Sprintf("the file is larger than %d bytes", agentsFileBytesMax))
	}

	var requests []identity.Request
	r := document.New(path)
	if root := r.Root(text, agentsFileBytesMax); root != nil {
		r.Mapping(root, "", document.Key{"agents", func(n *yaml.Node, at string) {
			r.Each(n, at, func(n *yaml.Node, at string) { requests = append(requests, readAgent(r, n, at)) })
		}})
	}
	if err := r.Err(); err != nil {
		return nil, bad(err.Error())
	}
	return requests, nil
}

// readAgent reads one entry of the list of agents.
func readAgent(r *document.Reader, n *yaml.Node, at string) identity.Request {
	var request identity.Request
	r.Mapping(n, at,
		r.Text("name", &request.Identity.Name),
		r.Text("role", (*string)(&request.Identity.Role)),
		r.Text("cell", (*string)(&request.Identity.Cell)),
		document.Key{"hosts", func(n *yaml.Node, at string) {
			r.Each(n, at, func(n *yaml.Node, at string) {
				if host, ok := r.Scalar(n, at); ok {
					request.Hosts = append(request.Hosts, host)
				}
			})
		}},
	)
	return request
}
