package statuscmd

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"io"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/dump"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// Each part of a bundle is requested once, with a timeout of bundleTimeout plus the profile's
// duration.
const bundleTimeout, bundleConcurrency = 15 * time.Second, 32

// bundle is a debug bundle.
type bundle struct {
	File  string        `json:"file,omitempty"`
	Parts []*bundlePart `json:"items"`

	name string
	made time.Time
	cpu  time.Duration
}

// bundlePart is a file, or an agent's directory.
type bundlePart struct {
	Path    string `json:"path"`
	Holds   string `json:"holds"`
	Problem string `json:"problem,omitempty"`

	fetch bundleFetch
	files map[string][]byte // keyed by name, relative to Path
}

type bundleFetch func(context.Context) (map[string][]byte, error)

// fetchResponse returns a fetcher for the response of one call. If cell is set, the call goes to
// that cell.
func fetchResponse[Req any, Resp proto.Message](
	cell string, method func(context.Context, Req) (Resp, error), req Req,
) bundleFetch {
	return func(ctx context.Context) (map[string][]byte, error) {
		resp, err := method(cli.ForCell(ctx, cell), req)
		if err != nil {
			return nil, err
		}
		if err := redact(resp); err != nil {
			return nil, err
		}

		text, err := output.AppendMessage(nil, resp, "", false)
		return map[string][]byte{"": dump.Mask(append(text, '\n'))}, err
	}
}

func (b *bundle) add(path, holds string, fetch bundleFetch) {
	b.Parts = append(b.Parts, &bundlePart{Path: path, Holds: holds, fetch: fetch})
}

// plan decides what the bundle contains. It makes only calls that a gateway can serve without the
// control plane.
func (b *bundle) plan(ctx context.Context, s *cli.Session) error {
	debug := rpc.NewDebugServiceClient(s.Conn.HTTP, s.Conn.URL, s.Conn.Options...)
	agents, err := cli.Call(ctx, s, "list the agents", debug.ListAgents, &pb.ListAgentsRequest{})
	if err != nil {
		return err
	}

	overview, err := getOverview(ctx, s, "")
	if err != nil {
		return err
	}

	b.planCluster(s)
	for _, c := range overview.GetCells() {
		name, dir := c.GetCell(), "cells/"+c.GetCell()
		b.add(dir+"/status.json", "jobs, workers, patterns of errors and rejections",
			fetchResponse(name, s.Status.GetStatus, &pb.GetStatusRequest{LanesMax: cli.LanesMax}))
		b.add(dir+"/measures.json", "wait times and slot usage in the last hour", fetchResponse(name,
			s.Measures.GetCellMeasures, &pb.GetCellMeasuresRequest{Window: durationpb.New(time.Hour)}))
		b.add(dir+"/objectives.json", "the 500 lanes with the worst SLO results",
			fetchResponse(name, s.Measures.ListObjectives, &pb.ListObjectivesRequest{PageSize: admit.PageMax}))
		b.add(dir+"/peers.json", "the cell's replicas",
			fetchResponse("", s.Cluster.ListPeers, &pb.ListPeersRequest{Cell: name}))
	}

	// A single process has no replicas.
	if names := agents.GetAgents(); len(names) == 1 &&
		(names[0] == agent.DevName || names[0] == agent.ServerName) {
		b.Parts = slices.DeleteFunc(b.Parts, func(p *bundlePart) bool {
			return path.Base(p.Path) == "peers.json"
		})
	}

	for _, name := range agents.GetAgents() {
		b.add("agents/"+name+"/", "configuration with secrets masked, recent log lines, profiles",
			func(ctx context.Context) (map[string][]byte, error) {
				resp, err := debug.GetDump(ctx, &pb.GetDumpRequest{Agent: name, Cpu: durationpb.New(b.cpu)})
				return resp.GetFiles(), err
			})
	}
	return nil
}

func (b *bundle) planCluster(s *cli.Session) {
	const most = admit.PageMax
	b.add("overview.json", "SLO status and recent incidents",
		fetchResponse("", s.Incidents.GetOverview, &pb.GetOverviewRequest{}))
	b.add("events/audit.json", "the latest 500 audit records",
		fetchResponse("", s.Audit.ListAudit, &pb.ListAuditRequest{PageSize: most}))
	b.add("events/migrations.json", "up to 500 migrations",
		fetchResponse("", s.Migrations.ListMigrations, &pb.ListMigrationsRequest{PageSize: most}))
	b.add("control/cluster.json", "the cluster and its feature level",
		fetchResponse("", s.Cluster.GetCluster, &pb.GetClusterRequest{}))
	b.add("control/members.json", "agents and their addresses",
		fetchResponse("", s.Cluster.ListMembers, &pb.ListMembersRequest{}))
	b.add("control/peers.json", "the control plane's replicas",
		fetchResponse("", s.Cluster.ListPeers, &pb.ListPeersRequest{}))
	b.add("control/cells.json", "cells", fetchResponse("", s.Cells.ListCells, &pb.ListCellsRequest{}))
	b.add("control/placement.json", "load and capacity",
		fetchResponse("", s.Placement.ShowPlacement, &pb.ShowPlacementRequest{}))
	b.add("control/tenants.json", "the first 500 tenants, with their policies",
		fetchResponse("", s.Tenants.ListTenants, &pb.ListTenantsRequest{PageSize: most}))
}

func (b *bundle) list(to io.Writer) error {
	table := output.NewTable("PATH", "HOLDS")
	for _, p := range b.Parts {
		holds := p.Holds
		if p.Problem != "" {
			holds = "MISSING: " + output.Safe(p.Problem)
		}
		table.Add(p.Path, holds)
	}
	return (&output.Printer{Out: to}).Print(table)
}

func (b *bundle) collect(ctx context.Context) error {
	var calls errgroup.Group
	calls.SetLimit(bundleConcurrency)
	for _, p := range b.Parts {
		calls.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, bundleTimeout+b.cpu)
			defer cancel()
			var err error
			if p.files, err = p.fetch(ctx); err != nil {
				p.Problem = err.Error()
			}
			return nil
		})
	}
	return cmp.Or(calls.Wait(), context.Cause(ctx))
}

// write collects the parts and archives them, starting with the table of contents.
func (b *bundle) write(ctx context.Context, to io.Writer) error {
	var contents bytes.Buffer
	err := cmp.Or(b.collect(ctx), b.list(&contents))
	packed := gzip.NewWriter(to)
	archive := tar.NewWriter(packed)
	add := func(name string, data []byte) {
		header := &tar.Header{
			// A name from the server must not escape the directory.
			Name: b.name + path.Clean("/"+name),
			Mode: 0o600, Size: int64(len(data)), ModTime: b.made.Truncate(time.Second),
		}
		if err = cmp.Or(err, archive.WriteHeader(header)); err == nil {
			_, err = archive.Write(data)
		}
	}
	add("CONTENTS.txt", contents.Bytes())

	for _, p := range b.Parts {
		for _, name := range slices.Sorted(maps.Keys(p.files)) {
			add(p.Path+name, p.files[name])
		}
	}
	return cmp.Or(err, archive.Close(), packed.Close())
}

// DebugCommand returns fairlead debug.
func DebugCommand(a *cli.App) *cobra.Command {
	return cli.Group("debug", "Collect diagnostics",
		"Collect the information needed to investigate a problem without access to the cluster.",
		"  fairlead debug bundle", debugBundleCommand(a))
}

func debugBundleCommand(a *cli.App) *cobra.Command {
	var path string
	cpu := cli.NewDuration(5 * time.Second)
	cmd := a.AdminCommand(cli.Spec{
		Use: "bundle", Short: "Write a support bundle with state, logs and profiles",
		Long: `Write a .tar.gz file with the state of the control plane and of each cell, recent
events, and each agent's configuration, recent log lines and profiles. The command first lists
what it will collect. Only you can read the file, and nothing is uploaded.

The bundle has no secrets, payloads, results, job logs, or idempotency and concurrency keys. It has
errors only as the patterns of "fairlead job failures". It names tenants, operations, schedules, job
batches, the console's users and network addresses.

Anything that is unavailable, such as data from an agent that is down, is reported and omitted.

Requires an API key with the admin and operate scopes.`,
		Example: "  fairlead debug bundle --dry-run\n  fairlead debug bundle --out night.tar.gz",
		DryRun:  "list the contents without collecting them",
		Run: func(ctx context.Context, s *cli.Session) error {
			if err := dump.CheckCPU("--cpu", cpu.Value); err != nil {
				return err
			}
			name := "fairlead-debug-" + s.Now().UTC().Format("20060102-150405")
			b := &bundle{name: name, made: s.Now(), cpu: cpu.Value}
			if err := b.plan(ctx, s); err != nil {
				return err
			}
			if s.Out.Human() {
				if err := b.list(s.Out.Out); err != nil {
					return err
				}
			}
			if !s.DryRun {
				b.File = cmp.Or(path, name+".tar.gz")
				if cpu.Value > 0 {
					s.Notef("Collecting. The profiles take %v.", cpu.Value)
				}
				write := func(w io.Writer) error { return b.write(ctx, w) }
				if err := cli.WriteFileAtomic(b.File, write); err != nil {
					return err
				}
			}
			return reportBundle(s, b)
		},
	})
	cmd.Flags().StringVar(&path, "out", "", "`file` to write (default fairlead-debug-TIME.tar.gz)")
	cmd.Flags().Var(cpu, "cpu", "duration of each agent's CPU profile; 0 disables it")
	return cmd
}

func reportBundle(s *cli.Session, b *bundle) error {
	for _, part := range b.Parts {
		if part.Problem != "" {
			s.Notef("Warning: %s is missing: %s", output.Safe(part.Path), output.Safe(part.Problem))
		}
	}
	switch {
	case !s.Out.Human():
		return s.Out.Value(b.File, b)
	case b.File != "":
		s.Notef("Wrote %s.", output.Safe(b.File))
	}
	return nil
}
