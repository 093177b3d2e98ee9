package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/control/identity"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// votersMax limits the control plane's initial voters. More would slow every change without adding
// safety.
const votersMax = 7

// The timeout and backoff of a wait for the control plane.
const (
	bootstrapWait     = 2 * time.Minute
	bootstrapDelayMin = 200 * time.Millisecond
	bootstrapDelayMax = 2 * time.Second
)

type bootstrapFlags struct {
	control, tlsDir, keyFile string
	voters                   []*pb.Peer
	wait                     bool
	timeout                  *cli.DurationValue
	upgrade, dryRun          bool
	workerKeyFile            string
	cells                    cellList
}

func clusterBootstrapCommand(a *cli.App) *cobra.Command {
	f := bootstrapFlags{timeout: cli.NewDuration(bootstrapWait)}
	cmd := a.Command(cli.Spec{
		Use: "bootstrap --control HOST:PORT --voter NAME=HOST:PORT --tls-dir DIR --admin-key-file " +
			"FILE",
		Short: "Initialize a new cluster from running control agents",
		Long: `Initialize a new cluster. The command tells one control agent which control agents
are voters, and installs the first admin API key. It authenticates with a control agent's
certificate from --tls-dir. Repeating it changes nothing and is not an error.

A cluster is created only once every voter, and every agent in agent.control, has reported that it
has no log. Until then, the command names the missing agents.

A new cluster starts at the newest feature level. With --upgrade=false it starts at the minimum
level, so that agents of the previous release can join.

With --wait, the command waits until the control plane is reachable and ready, so you can start it
together with the agents.

A deployment lists all its cells with --cell. The command creates the missing ones, grows a cell
from 1 replica to 3, and with --wait waits for their voters. It exits with code 4 if a cell would
shrink or is left out. --dry-run checks only that and the number of voters. It passes with a
warning if the control plane does not respond, so that it cannot block a repair. If it fails, it
adds the text of the variable DEPLOYMENT_REMEDY to its error, so that a deployment tool can name
its own way forward.`,
		Example: `  fairlead cluster bootstrap --control control-1:7700 --voter control-1=control-1:7701 --tls-dir ./cluster/control-1 --admin-key-file ./cluster/admin.key
  fairlead cluster bootstrap --control 10.0.0.1:7700 --voter control-1=10.0.0.1:7701 --voter control-2=10.0.0.2:7701 --voter control-3=10.0.0.3:7701 --tls-dir /data/tls --admin-key-file /data/admin.key --wait`,
		Check: f.check,
		RunE:  func(cmd *cobra.Command, _ []string) error { return bootstrap(a, cmd, &f) },
	})
	flags := cmd.Flags()
	flags.StringVar(&f.control, "control", "",
		"API `host:port` of one of the voting control agents (required)")
	flags.Func("voter",
		"voting control agent and its Raft address, as `NAME=HOST:PORT`; repeat for an odd number of "+
			"voters", f.addVoter)
	flags.StringVar(&f.tlsDir, "tls-dir", "",
		"`directory` that contains a control agent's certificate (required)")
	flags.StringVar(&f.keyFile, "admin-key-file", "",
		"`file` that contains the first admin API key (required)")
	flags.StringVar(&f.workerKeyFile, "worker-key-file", "",
		"`file` that contains an API key for workers, which a new cluster adds")
	flags.Func("cell", "deployed cell, as `"+seedCellForm+"`; repeat for every cell", f.cells.add)
	flags.BoolVar(&f.dryRun, "dry-run", false, "only check that the cells and voters fit the cluster")
	flags.BoolVar(&f.wait, "wait", false, "wait until the control plane is reachable and ready")
	flags.Var(f.timeout, "wait-timeout", "maximum time to wait")
	flags.BoolVar(&f.upgrade, "upgrade", true,
		"start a new cluster at the newest feature level; --upgrade=false starts at the minimum")
	cli.Must(cmd.MarkFlagDirname("tls-dir"))
	return cmd
}

// check returns all errors in the flags.
func (f *bootstrapFlags) check(*cobra.Command, []string) error {
	problem, n := checkHostPort(f.control), len(f.voters)
	return errors.Join(
		cli.Required("--control", f.control,
			"specify a control agent's API address, such as control-1:7700"),
		cli.Required("--tls-dir", f.tlsDir,
			"specify the directory that fairlead cluster prepare created for a control agent"),
		cli.Required("--admin-key-file", f.keyFile,
			"specify the admin.key file that fairlead cluster prepare created"),
		cli.InvalidIf(f.control != "" && problem != "", "--control", "use the form control-1:7700",
			"%.100q %s", f.control, problem),
		cli.InvalidIf(n > votersMax || n%2 == 0, "--voter",
			"use 3 voters to survive one failure, or 5 to survive two; an even number adds no "+
				"fault tolerance",
			"lists %d agents, but must list an odd number up to %d", n, votersMax),
		cli.Positive("--wait-timeout", f.timeout, "2m"))
}

func bootstrap(a *cli.App, cmd *cobra.Command, f *bootstrapFlags) error {
	l, err := a.Load(cmd)
	if err != nil {
		return err
	}
	control, err := dialControl(a, f.control, f.tlsDir)
	if err != nil {
		return err
	}
	defer control.CloseIdleConnections()

	b := &bootstrapper{
		controlClient: control, app: a, flags: f, timeout: l.Config.Client.RequestTimeout,
	}
	if err := b.readKeys(); err != nil {
		return err
	}
	if f.dryRun {
		return b.preview(cmd.Context())
	}
	resp, err := b.run(cmd.Context())
	if err != nil {
		return control.callError("bootstrap the cluster", err)
	}

	a.HintCommand("cluster get", display.Flag("addr", "https://"+f.control),
		display.Flag("ca-file", f.tlsDir+"/"+identity.CAFile),
		display.Flag("token-file", f.keyFile))
	var desc output.Fields
	desc.Line("Cluster", resp.GetClusterId())
	voter := func(p *pb.Peer) string { return p.GetName() + "=" + p.GetRaftAddress() }
	desc.Line("Voters", strings.Join(cli.TextsOf(f.voters, voter), ","))
	if len(f.cells) > 0 {
		desc.Line("Cells", strings.Join(cli.TextsOf(resp.GetCells(), (*pb.Cell).GetName), ","))
	}
	return a.Printer(l).Result(resp.GetClusterId(), resp, desc)
}

// bootstrapper bootstraps a cluster through one control agent.
type bootstrapper struct {
	*controlClient
	app     *cli.App
	flags   *bootstrapFlags
	timeout time.Duration // of one call

	adminKey      controlserver.Secret
	workerKeyHash []byte
}

func (b *bootstrapper) readKeys() (err error) {
	b.adminKey, err = controlserver.ReadSecret("--admin-key-file", b.flags.keyFile)
	if err != nil || b.flags.workerKeyFile == "" {
		return err
	}

	key, err := controlserver.ReadWorkerSecret("--worker-key-file", b.flags.workerKeyFile, b.adminKey)
	hash := key.Hash()
	b.workerKeyHash = hash[:]
	return err
}

// call makes one Bootstrap call.
func (b *bootstrapper) call(ctx context.Context, cells cellList) (*pb.BootstrapResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()

	hash := b.adminKey.Hash()
	registry := rpc.NewRegistryServiceClient(b.Client, b.url)
	return registry.Bootstrap(ctx, &pb.BootstrapRequest{
		AdminKeyHash: hash[:], WorkerKeyHash: b.workerKeyHash, Voters: b.flags.voters,
		Cells: cells, DryRun: b.flags.dryRun,
	})
}

// run forms the control plane, raises a new cluster's feature level and then deploys the cells.
func (b *bootstrapper) run(ctx context.Context) (*pb.BootstrapResponse, error) {
	resp, err := b.form(ctx)
	if err != nil {
		return nil, err
	}
	if resp.GetWorkerKeyUnknown() {
		b.app.Notef("Warning: the cluster does not accept the API key in %s. Replace it with one "+
			"from: fairlead key create --scope work", b.flags.workerKeyFile)
	}

	if resp.GetCreated() {
		err = b.raiseLevel(ctx, b.adminKey.Reveal())
	}
	switch {
	case len(b.flags.cells) > 0 && err != nil:
		return nil, err // once there are cells, repeating the command would not raise the level
	case len(b.flags.cells) > 0:
		return b.deployCells(ctx)
	case err != nil:
		b.app.Notef("Warning: the feature level was not raised: %s. Run: fairlead cluster upgrade",
			output.SafeText(err.Error()))
	case !resp.GetCreated():
		b.app.Notef("The cluster is already bootstrapped. Nothing was changed.")
	}
	return resp, nil
}

// form sends the request once or, with --wait, until the control plane is serving.
func (b *bootstrapper) form(ctx context.Context) (*pb.BootstrapResponse, error) {
	var resp *pb.BootstrapResponse
	ask := func(ctx context.Context) (err error) {
		resp, err = b.call(ctx, nil)
		return err
	}
	ready := func(ctx context.Context) error { return cli.Probe(ctx, b.Client, b.url) }

	if !b.flags.wait {
		err := ask(ctx)
		return resp, err
	}

	ctx, cancel := context.WithTimeoutCause(ctx, b.flags.timeout.Value, cli.ErrWaitTimeout)
	defer cancel()
	if err := b.retry(ctx, ask); err != nil {
		return nil, err
	}
	return resp, b.retry(ctx, ready)
}

// raiseLevel raises a new cluster's feature level. A cluster with cells or tenants keeps its level,
// because deployments repeat the bootstrap after an upgrade that the operator may still want to
// roll back.
func (b *bootstrapper) raiseLevel(ctx context.Context, key string) error {
	if !b.flags.upgrade {
		b.app.Notef("A new cluster starts at the minimum feature level. To enable all features, " +
			"run: fairlead cluster upgrade")
		return nil
	}

	// The control plane accepts an API key only from callers without an agent certificate.
	asUser := b.store.ClientTLS(identity.Expect{Role: identity.RoleControl})
	asUser.GetClientCertificate = nil
	hc, err := b.app.HTTPSClient(b.url, asUser)
	if err != nil {
		return err
	}
	defer hc.CloseIdleConnections()

	cluster := rpc.NewClusterServiceClient(hc, b.url)
	ctx, cancel := context.WithTimeoutCause(ctx, b.flags.timeout.Value, cli.ErrWaitTimeout)
	defer cancel()

	began := b.app.Now()
	return b.retry(ctx, func(ctx context.Context) error {
		withKey := func() context.Context { return cli.WithHeader(ctx, "Authorization", "Bearer "+key) }
		c, err := cluster.GetCluster(withKey(), &pb.GetClusterRequest{})
		level := c.GetFeatureLevelMax()
		if err != nil || c.GetCells() > 0 || c.GetTenants() > 0 || c.GetFeatureLevel() >= level {
			return excuseNewKey(err, b.app.Now().Sub(began))
		}
		_, err = cluster.SetFeatureLevel(withKey(), &pb.SetFeatureLevelRequest{Level: level})
		return err
	})
}

// retry repeats do while it fails with a transient error.
func (b *bootstrapper) retry(ctx context.Context, do func(context.Context) error) error {
	var last error
	poll := cli.Poll{Interval: bootstrapDelayMin, IntervalMax: bootstrapDelayMax}
	err := poll.Until(ctx, func() (bool, error) {
		previous := last
		last = do(ctx)
		if last != nil && previous != nil && ctx.Err() != nil {
			last = previous // it says what the wait was for
		}

		again := last != nil && cli.Transient(last)
		reason, previousReason := rejection.From(last), rejection.From(previous)
		step, _ := errors.AsType[cli.NotYetError](last)
		previousStep, _ := errors.AsType[cli.NotYetError](previous)
		changed := reason.GetMessage() != previousReason.GetMessage() || step != previousStep
		if again && (previous == nil || changed) {
			b.app.Notef("Waiting for the control plane at %s: %v", b.flags.control, last)
		}
		return !again, nil
	})
	if errors.Is(err, cli.ErrWaitTimeout) {
		return failure.Newf(failure.TimedOut, "the control plane at %s is not ready after %v",
			b.flags.control, b.flags.timeout).
			Wrap(last).Fix("check the agent's log; the command is safe to repeat")
	}
	return cmp.Or(err, last)
}

// addVoter parses one --voter.
func (f *bootstrapFlags) addVoter(s string) error {
	name, address, ok := strings.Cut(s, "=")
	if !ok || cell.CheckID("", name) != nil || checkHostPort(address) != "" {
		return cli.BadValue("expected an agent's name and its Raft address",
			"use the form control-1=10.0.0.1:7701")
	}
	for _, p := range f.voters {
		if p.GetName() == name || p.GetRaftAddress() == address {
			return cli.BadValue("the name or the address is repeated", "specify each voter once")
		}
	}
	f.voters = append(f.voters, &pb.Peer{Name: name, RaftAddress: address, Voter: true})
	return nil
}
