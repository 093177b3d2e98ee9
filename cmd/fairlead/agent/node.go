package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/resolver"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/gossip"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file is the life of one agent in a cluster. All roles share it:
//
//  1. Load the certificate, or get one with a join token (node_identity.go).
//  2. Listen, join gossip and start the role's host, such as a cell's replica.
//  3. Register with the control plane regularly, and obey its answer (node_registration.go).
//  4. Stop when the context ends.
//
// Some orders cannot be carried out in a running agent. Suppose that a standby is told to replace a
// lost replica of cell-a. It needs another role, and a log. Instead of changing in place, it gets
// its new certificate and stops completely, and Run starts a new node in the same process.

// ClusterConfig configures one agent of a cluster.
type ClusterConfig struct {
	// Config has the directory and the common settings of Agent. Its Leader is for the role cell,
	// and its Objects for the role control.
	Config
	// Agent is the validated configuration.
	Agent agentconfig.Agent
	// Reload delivers the reloaded configuration, in which changes to fixed settings have already
	// been rejected. It may be nil.
	Reload <-chan agentconfig.Agent
	// DNS resolves the host names of agents. The default is the system's resolver.
	DNS resolver.LookupFunc
}

// roleHost is the part of a cluster's agent that depends on its role.
type roleHost interface {
	// handler serves the agent's port.
	handler() http.Handler
	// ready reports whether the role can serve requests.
	ready() bool
	// describe adds the role's status to a registration.
	describe(*pb.RegisterRequest)
	// load returns the role's utilization in percent.
	load() int
}

// clusterRequestGrace is process.requestGrace in a cluster.
const clusterRequestGrace = 2 * time.Second

// addressesFile stores the last DNS answers for agents' host names, in the state directory.
const addressesFile = "addresses"

// node is a running agent of a cluster: a process with an identity, gossip and a registration.
type node struct {
	*process

	cfg        ClusterConfig
	running    atomic.Pointer[agentconfig.Agent] // cfg.Agent as last reloaded
	store      *identity.Store
	id         identity.Identity
	resolver   *resolver.Resolver
	transports transports
	controls   *controlAddresses
	toControl  *leaderTransport

	host        roleHost
	gossip      *gossip.Gossip
	gossiping   atomic.Bool // gossip is set
	reach       reach
	registrar   *registrar
	registering background
	hinting     background
	renewing    background

	public    *serverCertificate // nil unless a gateway has agent.tls-cert-file
	rereading background

	restarting atomic.Bool
	restarts   chan func() error // receives the change for which the agent restarts
}

// Run runs an agent until ctx ends or the API server fails. The error wraps consensus.ErrLocked if
// another process holds the directory, consensus.ErrCorrupt if its contents are damaged, and an
// *identity.FileError if the certificate is unusable.
func Run(ctx context.Context, cfg ClusterConfig) error {
	for {
		n := &node{cfg: cfg, restarts: make(chan func() error, 1)}
		change, err := n.run(ctx)
		if err != nil || change == nil {
			return err
		}

		// The log is closed now, so the change may replace its files.
		if err := change(); err != nil || ctx.Err() != nil {
			return err
		}
		cfg.Agent = *n.running.Load()
	}
}

// run runs the agent in one role. It returns a change if the agent is to start again after it.
func (n *node) run(ctx context.Context) (change func() error, err error) {
	// identify may change the role in n.cfg, but a restart must begin with the configured one.
	configured := n.cfg.Agent
	n.running.Store(&configured)
	n.controls = newControlAddresses(configured.ControlAddresses(), configured.Dir)

	logger := n.cfg.Logger.With("agent", configured.Name)
	n.openResolver(logger)
	defer n.resolver.Close()
	if err := n.identify(ctx, logger); err != nil {
		return nil, err
	}

	agent := &n.cfg.Agent
	p, err := newProcess(n.cfg.Config, agent.Role)
	if err != nil {
		return nil, err
	}
	p.logger = p.logger.With("agent", agent.Name)
	p.requestGrace = clusterRequestGrace
	n.process = p
	if err := p.start(ctx, n.startRoles); err != nil {
		return nil, errors.Join(err, p.close())
	}

	stopLoops := n.startLoops(ctx)
	n.logger.Info("agent is up", "role", agent.Role, "cell", agent.Cell,
		"address", agent.APIAddress(), "version", n.cfg.Version)

	change, err = n.wait(ctx)

	// The loops use the role's host, so they end before it closes.
	n.logger.Info("agent is stopping")
	p.stopping.Store(true)
	stopLoops()
	return change, errors.Join(err, p.close())
}

// openResolver prepares the lookup of other agents' host names.
func (n *node) openResolver(logger *slog.Logger) {
	dns := n.cfg.DNS
	if dns == nil {
		dns = n.cfg.system().LookupNetIP
	}

	n.resolver = resolver.Open(resolver.Config{
		DNS: dns, Gossip: n.gossipedIPs, Path: filepath.Join(n.cfg.Agent.Dir, addressesFile),
		Logger: logger, Dial: n.cfg.system().DialContext,
	})
}

// startLoops starts the agent's background loops. It returns a function that ends them.
func (n *node) startLoops(ctx context.Context) (stop func()) {
	n.registering.start(ctx, n.registrar.run)
	n.hinting.start(ctx, n.publishHints)
	n.renewing.start(ctx, n.renewCertificates)
	if n.public != nil {
		n.rereading.start(ctx, n.public.run)
	}

	var explaining, watching background
	explaining.start(ctx, n.reportUnformed)
	switch host := n.host.(type) {
	case *controlHost:
		watching.start(ctx, host.watchRecoveries)
	case gatewayHost:
		watching.start(ctx, n.watchUpstreams)
	}

	return func() {
		explaining.end()
		watching.end()
		n.rereading.end()
		n.renewing.end()
		n.hinting.end()
		n.registering.end()
	}
}

// startRoles starts gossip and the role's host, and returns what serves the agent's port.
func (n *node) startRoles(ctx context.Context) (_ http.Handler, _ *tls.Config, err error) {
	if err := n.listen(ctx, n.cfg.Agent.Listen); err != nil {
		return nil, nil, err
	}
	if err := n.startGossip(ctx); err != nil {
		return nil, nil, err
	}

	n.afterDrain = n.leaveGossip
	n.certificateExpires = n.store.Expires
	n.registrar = newRegistrar(n.toControl, n.registration, n.learn, n.logger)
	if n.host, err = n.startHost(ctx); err != nil {
		return nil, nil, err
	}

	// Clients without a certificate may connect too, if only for a cell's health check.
	peers := []identity.Expect{{Role: identity.RoleControl}, {Role: identity.RoleGateway}}
	if n.id.Role != identity.RoleCell {
		peers = append(peers, identity.Expect{Role: identity.RoleCell},
			identity.Expect{Role: identity.RoleStandby})
	}

	tlsConfig, err := n.withPublicCertificate(n.store.GatewayTLS(peers...))
	handler := n.withUpgradeAdvice(n.withDump(n.withReach(n.host.handler())))
	return n.withReady(handler), tlsConfig, err
}

func (n *node) startHost(ctx context.Context) (roleHost, error) {
	switch n.id.Role {
	case identity.RoleControl:
		return startControlHost(ctx, n)
	case identity.RoleCell:
		return startCellHost(ctx, n)
	case identity.RoleGateway:
		return gatewayHost{n}, n.startGateway(ctx)
	case identity.RoleStandby:
		return standbyHost{n}, nil
	default:
		return nil, fmt.Errorf("no agent has the role %q", n.id.Role)
	}
}

// logConfig configures the agent's log, in a subdirectory of the state directory.
func (n *node) logConfig(ctx context.Context, dir string) logConfig {
	// The log may listen again long after the start, when it is reopened.
	ctx = context.WithoutCancel(ctx)
	a := n.cfg.Agent
	system := n.cfg.system()

	return logConfig{
		Dir: filepath.Join(a.Dir, dir), ID: a.Name, Advertise: a.RaftAddress(), Logger: n.logger,
		Wall: system.Now, FreeBytes: system.FreeBytes, AwaitAdmission: true,
		Locate: n.gossip.RaftAddress, Reach: n.reach.rating,
		OnFatal: func(err error) {
			n.logger.Error("log storage failed; exiting", consensus.FailureAttrs(err)...)
			system.Exit(consensus.ExitStorage)
		},
		listen: func() (consensus.Transport, error) {
			listener, err := system.Listen(ctx, "tcp", a.RaftListen)
			if err != nil {
				return nil, err
			}
			transport := n.store.RaftTransport(listener, n.logger)
			transport.DialContext = n.resolver.DialContext
			return transport, nil
		},
	}
}

// healthy reports whether the agent is ready and not stopping.
func (n *node) healthy() bool { return n.process.healthy() && n.host.ready() }

// endpoint wraps a handler that only other agents may call.
func (n *node) endpoint(cfg gateway.AgentEndpointConfig, next http.Handler) http.Handler {
	cfg.Peer = n.peer
	handler, err := gateway.AgentEndpoint(cfg, next)
	if err != nil {
		panic("agent: " + err.Error()) // impossible, because Peer is set
	}
	return handler
}

// peer returns the agent that sent a request, if an agent did.
func (n *node) peer(r *http.Request) (gateway.Peer, bool) {
	id, ok := identity.PeerOf(r)
	return gateway.Peer{
		ClusterID: id.ClusterID, Role: string(id.Role), Name: id.Name, Cell: string(id.Cell),
	}, ok
}

// wait handles reloads. It returns when ctx ends, the agent must restart or the API server stops.
func (n *node) wait(ctx context.Context) (change func() error, err error) {
	for {
		select {
		case <-ctx.Done():
			return nil, nil
		case change := <-n.restarts:
			return change, nil
		case err := <-n.served:
			return nil, n.serveFailed(err)
		case next := <-n.cfg.Reload:
			n.reload(next)
		}
	}
}

// reload applies the reloadable settings, and rereads the certificate and the gossip keys.
func (n *node) reload(next agentconfig.Agent) {
	n.running.Store(&next)
	n.controls.configure(next.ControlAddresses())
	unread := n.store.Reload()
	if unread != nil {
		n.logger.Error("certificate reload failed; keeping the old certificate", "error", unread)
	}
	if err := n.gossip.Rotate(n.store.GossipKeys()); err != nil {
		n.logger.Error("gossip key reload failed; keeping the old keys", "error", err)
	} else if unread == nil {
		n.logger.Info("certificate and gossip keys reloaded",
			"certificate_expires", n.store.Expires().UTC().Format(time.RFC3339))
	}
}
