package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// Without DNS, the control plane and a cell lose their leaders, and the gateway restarts. Every
// connection that the next tenant and its job need is therefore new.
func TestClusterServesWithoutDNS(t *testing.T) {
	if !testenv.Full() {
		t.Skip("it runs seven agents: set " + testenv.FullVariable)
	}
	t.Parallel()
	c := startNamedCluster(t)
	c.wantNewTenantServed("acme")
	leaders := []string{c.leader("cell-a"), c.leader("")}

	c.dnsDown.Store(true)
	for _, name := range leaders {
		c.stop[name]()
	}
	c.stop["gateway-1"]()
	c.start("gateway-1")

	c.wantNewTenantServed("globex")
}

// namedCluster is a cluster in this process, whose agents know each other by host names that only
// a mock resolver knows.
type namedCluster struct {
	t       *testing.T
	dir     string
	agents  map[string]launch.Agent
	stop    map[string]func()
	dnsDown atomic.Bool
	secret  controlserver.Secret
	client  client.Config
	admin   *client.Conn
}

func namedAddress(name string, port int) string { return fmt.Sprintf("%s.invalid:%d", name, port) }

// newNamedCluster prepares the certificates and ports, and starts no agent.
func newNamedCluster(t *testing.T) *namedCluster {
	c := &namedCluster{
		t: t, dir: t.TempDir(), agents: map[string]launch.Agent{}, stop: map[string]func(){},
	}
	c.secret = controlserver.NewSecret()
	pki := identity.PrepareConfig{Dir: filepath.Join(c.dir, "pki"), AdminSecret: c.secret.Reveal}
	for _, a := range launch.Agents(3, map[string]int{"cell-a": 3}, 1) {
		check(t, a.ChoosePorts())
		c.agents[a.Name] = a
		id := identity.Identity{Role: identity.Role(a.Role), Name: a.Name, Cell: cell.ID(a.Cell)}
		pki.Agents = append(pki.Agents, identity.Request{Identity: id, Hosts: []string{"127.0.0.1"}})
	}
	_, err := identity.Prepare(pki, time.Now())
	check(t, err)
	return c
}

func startNamedCluster(t *testing.T) *namedCluster {
	c := newNamedCluster(t)
	for name := range c.agents {
		c.start(name)
	}
	c.bootstrap()

	gateway := c.agents["gateway-1"]
	c.client = client.Config{
		Addr: "https://" + gateway.API(), CAFile: filepath.Join(c.dir, "pki", identity.CAFile),
		Token: client.Token(c.secret.Reveal()),
	}
	var err error
	c.admin, err = client.Dial(c.client)
	check(t, err)
	t.Cleanup(c.admin.Close)

	cells := rpc.NewCellServiceClient(c.admin.HTTP, c.admin.URL, c.admin.Options...)
	c.until("create the cell", func(ctx context.Context) error {
		_, created := cells.CreateCell(ctx, &pb.CreateCellRequest{Name: "cell-a", Replicas: 3})
		if _, err := cells.GetCell(ctx, &pb.GetCellRequest{Name: "cell-a"}); err != nil {
			return errors.Join(created, err)
		}
		return nil
	})
	return c
}

func (c *namedCluster) lookup(ctx context.Context, _, host string) ([]netip.Addr, error) {
	if c.dnsDown.Load() {
		<-ctx.Done()
		return nil, &net.DNSError{Name: host, Err: "i/o timeout", IsTimeout: true}
	}
	return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
}

func (c *namedCluster) config(name string) ClusterConfig {
	ports, a := c.agents[name], agentconfig.DefaultAgent()
	a.Name, a.Role, a.Cell = name, ports.Role, ports.Cell
	a.Dir, a.TLSDir = filepath.Join(c.dir, name), filepath.Join(c.dir, "pki", name)
	a.Listen, a.Advertise = ports.API(), namedAddress(name, ports.APIPort)
	a.RaftListen, a.RaftAdvertise = ports.RaftAddress(), namedAddress(name, ports.RaftPort)
	a.GossipListen = fmt.Sprint("127.0.0.1:", ports.GossipPort)
	a.GossipAdvertise = namedAddress(name, ports.GossipPort)
	for _, other := range c.agents {
		if other.Role == launch.RoleControl {
			a.Control = append(a.Control, namedAddress(other.Name, other.APIPort))
			a.GossipSeeds = append(a.GossipSeeds, namedAddress(other.Name, other.GossipPort))
		}
	}

	cfg := ClusterConfig{Config: DefaultConfig(a.Dir, a.Listen), Agent: a, DNS: c.lookup}
	cfg.Logger = slog.New(slog.NewTextHandler(c.t.Output(), nil))
	return cfg
}

func (c *namedCluster) start(name string) { c.run(c.config(name)) }

func (c *namedCluster) run(cfg ClusterConfig) {
	name := cfg.Agent.Name
	ctx, cancel := context.WithCancel(c.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, cfg) }()

	c.stop[name] = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			c.t.Errorf("%s ended with %v, want no error", name, err)
		}
	})
	c.t.Cleanup(c.stop[name])
}

func (c *namedCluster) bootstrap() {
	hash := c.secret.Hash()
	req := &pb.BootstrapRequest{AdminKeyHash: hash[:]}
	for name, a := range c.agents {
		if a.Role == launch.RoleControl {
			voter := &pb.Peer{Name: name, RaftAddress: namedAddress(name, a.RaftPort)}
			req.Voters = append(req.Voters, voter)
		}
	}

	first := c.agents["control-1"]
	store, err := identity.Open(filepath.Join(c.dir, "pki", first.Name), "")
	check(c.t, err)
	asAgent := &http.Client{Transport: &http.Transport{
		TLSClientConfig: store.ClientTLS(identity.Expect{Role: identity.RoleControl}),
	}}
	defer asAgent.CloseIdleConnections()

	c.until("bootstrap", func(ctx context.Context) error {
		_, err := rpc.NewRegistryServiceClient(asAgent, "https://"+first.API()).Bootstrap(ctx, req)
		return err
	})
}

// leader returns a group's leader once every replica has entries and can replace it.
func (c *namedCluster) leader(cellName string) (name string) {
	c.until("find the leader", func(ctx context.Context) error {
		leader, resp, err := launch.Leader(ctx, c.admin, cellName, time.Minute)
		for _, p := range resp.GetPeers() {
			if p.GetLastIndex() == 0 {
				return fmt.Errorf("%s has no entries", p.GetName())
			}
		}
		name = leader
		return err
	})
	return name
}

// wantNewTenantServed needs the control plane, the gateway and the cell to reach each other.
func (c *namedCluster) wantNewTenantServed(tenant string) {
	tenants := rpc.NewTenantServiceClient(c.admin.HTTP, c.admin.URL, c.admin.Options...)
	keys := rpc.NewKeyServiceClient(c.admin.HTTP, c.admin.URL, c.admin.Options...)
	cfg := c.client
	c.until("create "+tenant, func(ctx context.Context) error {
		_, created := tenants.CreateTenant(ctx, &pb.CreateTenantRequest{Id: tenant})
		key, err := keys.CreateKey(ctx,
			&pb.CreateKeyRequest{Tenant: tenant, Scopes: []pb.Scope{pb.Scope_SCOPE_SUBMIT}})
		if err != nil {
			return errors.Join(created, err)
		}
		cfg.Token = client.Token(key.GetSecret())
		return nil
	})

	app, err := client.New(cfg)
	check(c.t, err)
	defer app.Close()
	c.until("submit a job of "+tenant, func(ctx context.Context) error {
		_, err := app.Submit(ctx, client.Job{Operation: "echo"})
		return err
	})
}

func (c *namedCluster) until(what string, do func(context.Context) error) {
	c.t.Helper()
	if err := launch.Until(c.t.Context(), 90*time.Second, 100*time.Millisecond, do); err != nil {
		c.t.Fatalf("%s: %v", what, err)
	}
}
