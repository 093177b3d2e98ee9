package harness

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// ClusterConfig describes a test cluster.
type ClusterConfig struct {
	// Control is the number of control plane agents. The default is 3.
	Control int
	// Cells maps each cell's name to its number of replicas.
	Cells map[string]int
	// Dedicated lists the cells that receive tenants only by migration.
	Dedicated []string
	// Gateways is the number of gateways. The default is 1.
	Gateways int
	// Standbys is the number of standby agents.
	Standbys int
	// ID is that of a stored cluster, for which new certificates are made. The default is random.
	ID string
	// Lifetime is that of the certificates. The default is a year.
	Lifetime time.Duration
	// Tenants are created with one API key each. Placed optionally gives a tenant's required cell.
	Tenants []string
	Placed  map[string]string
	// Network gives each agent its own host. If it is nil, real processes all use loopback, and
	// a simulation provides one.
	Network *Network
	// Binaries overrides the binary of individual agents, by name.
	Binaries map[string]string
	// BootstrapFlags are added to fairlead cluster bootstrap. A test that sets the feature level
	// itself passes --upgrade=false.
	BootstrapFlags []string
	// Env is added to the environment of every agent.
	Env []string
	// Each, if set, is called for every agent before its first launch.
	Each func(*Agent)
	// LogLevel of the agents; warn when empty.
	LogLevel string
}

// Cluster is a set of agents with their own certificates.
type Cluster struct {
	keyring
	cfg    ClusterConfig
	layout launch.Cluster
	agents map[string]*Agent
}

// Agent is one agent, which may be killed and launched again.
type Agent struct {
	launch.Agent
	// Host is the agent's host, if the cluster has a network.
	Host *Host
	// Process is the present or last process.
	Process *Process
	// Env is added to the agent's environment at its next launch.
	Env []string
	// Wrap changes the command of its next launch, such as to run it under a tracer.
	Wrap func(*exec.Cmd) *exec.Cmd

	cluster *Cluster
	binary  string // empty for the binary built from the tree
}

const (
	// clusterTimeout limits how long a cluster may take to form. It is generous, because tests that
	// care about speed measure it themselves.
	clusterTimeout = 90 * time.Second
	callTimeout    = 20 * time.Second
)

// clusterEnv allows tests that start a cluster.
const clusterEnv = "FAIRLEAD_CLUSTER"

// NeedCluster skips the test unless FAIRLEAD_CLUSTER is set, as it is by .ci/run. Multi-process
// clusters need the whole machine, and go test runs packages in parallel.
func NeedCluster(tb testing.TB) {
	tb.Helper()
	if os.Getenv(clusterEnv) == "" {
		tb.Skip("a cluster needs the whole machine: set " + clusterEnv + "=1, as .ci/run does")
	}
}

// StartCluster creates and starts a cluster, and waits until every cell serves and every tenant is
// placed.
func StartCluster(tb testing.TB, cfg ClusterConfig) *Cluster {
	tb.Helper()
	c := NewCluster(tb, cfg)
	for _, a := range c.Agents("") {
		if cfg.Each != nil {
			cfg.Each(a)
		}
		a.Launch()
	}
	c.Bootstrap(cfg.BootstrapFlags...)
	c.Populate()
	return c
}

// Bootstrap runs fairlead cluster bootstrap with further flags.
func (c *Cluster) Bootstrap(flags ...string) {
	c.tb.Helper()
	must(c.tb, c.layout.Bootstrap(c.tb.Context(), clusterTimeout, flags...))
}

// NewCluster returns a cluster without starting it.
func NewCluster(tb testing.TB, cfg ClusterConfig) *Cluster {
	tb.Helper()
	c := &Cluster{tb: tb, cfg: cfg, agents: map[string]*Agent{}}
	c.layout = launch.Cluster{Dir: tb.TempDir()}
	if s := simulationOf(tb); s != nil {
		c.layout.Execute = func(ctx context.Context, env, args []string) (string, error) {
			stdout, stderr, err := s.Execute(ctx, env, args)
			if err != nil {
				err = fmt.Errorf("%w: %s", err, strings.TrimSpace(stderr))
			}
			return stdout, err
		}
		c.cfg.Network = NewNetwork(tb)
		c.base.Dialer = s
	} else {
		c.layout.Binary = Binary(tb)
	}

	for _, a := range launch.Agents(cmp.Or(cfg.Control, 3), cfg.Cells, cmp.Or(cfg.Gateways, 1)) {
		c.add(a)
	}
	for i := range cfg.Standbys {
		c.add(launch.Agent{Name: fmt.Sprint("standby-", i+1), Role: launch.RoleStandby})
	}
	c.Prepare()
	admin, err := c.layout.ClientConfig(c.layout.AdminKeyFile())
	must(tb, err)
	c.base.Addr, c.base.CAFile = admin.Addr, admin.CAFile
	c.keys = map[string]client.Token{"admin": admin.Token}
	return c
}

func (c *Cluster) add(named launch.Agent) *Agent {
	a := &Agent{Agent: named, cluster: c, binary: c.cfg.Binaries[named.Name]}
	a.ChoosePorts()
	if c.cfg.Network != nil {
		a.Host = c.cfg.Network.Host()
		a.IP = a.Host.IP
	}
	c.agents[a.Name], c.layout.Agents = a, append(c.layout.Agents, a.Agent)
	return a
}

// ChoosePorts gives the agent new ports for its next launch.
func (a *Agent) ChoosePorts() {
	tb := a.cluster.tb
	tb.Helper()
	a.APIPort, a.RaftPort, a.GossipPort = FreePort(tb), FreePort(tb), FreePort(tb)
}

// Prepare makes the certificates that are missing.
func (c *Cluster) Prepare() {
	c.tb.Helper()
	var flags []string
	if c.cfg.Lifetime > 0 {
		flags = []string{"--lifetime", c.cfg.Lifetime.String()}
	}
	if c.cfg.ID != "" {
		flags = append(flags, "--cluster-id", c.cfg.ID)
	}
	must(c.tb, c.layout.Prepare(c.tb.Context(), flags...))
}

// Dir returns the state directory of an agent. It is a symbolic link while a simulated agent runs.
func (c *Cluster) Dir(name string) string { return c.layout.Path(name) }

// TLSDir returns the directory of an agent's certificate.
func (c *Cluster) TLSDir(name string) string { return c.layout.Path("pki", name) }

// CAFile returns the path of the authority's certificate.
func (c *Cluster) CAFile() string { return c.layout.CAFile() }

// CLI runs the command with the admin's key, and returns what it wrote to standard output. It fails
// the test unless the command succeeds.
func (c *Cluster) CLI(env []string, args ...string) string {
	c.tb.Helper()
	out, err := c.TryCLI(env, args...)
	must(c.tb, err)
	return out
}

// TryCLI is CLI for a command that may fail.
func (c *Cluster) TryCLI(env []string, args ...string) (string, error) {
	return c.layout.Run(c.tb.Context(), env, args...)
}

// SetBinary sets the binary for an agent's later launches. An empty path selects the one built from
// the tree.
func (c *Cluster) SetBinary(name, path string) { c.Agent(name).binary = path }

// Agent returns the agent of that name.
func (c *Cluster) Agent(name string) *Agent {
	a := c.agents[name]
	if a == nil {
		c.tb.Fatalf("the cluster has no agent %q", name)
	}
	return a
}

// Agents returns the agents of a role, or all, by name.
func (c *Cluster) Agents(role string) []*Agent {
	var agents []*Agent
	for _, name := range slices.Sorted(maps.Keys(c.agents)) {
		if a := c.agents[name]; role == "" || a.Role == role {
			agents = append(agents, a)
		}
	}
	return agents
}

// Replicas returns the agents of a cell, by name.
func (c *Cluster) Replicas(cellName string) []*Agent {
	return slices.DeleteFunc(c.Agents(launch.RoleCell), func(a *Agent) bool { return a.Cell != cellName })
}

// Healthy waits until the agent passes its health check.
func (a *Agent) Healthy() {
	a.cluster.tb.Helper()
	a.cluster.until(a.Name+" is healthy", func(context.Context) error {
		_, err := a.cluster.TryCLI(nil, "health", "--addr", "https://"+a.API())
		return err
	})
}

// Launch starts the agent and does not wait for it.
func (a *Agent) Launch() {
	c, tb := a.cluster, a.cluster.tb
	tb.Helper()
	level := []string{"FAIRLEAD_AGENT_LOG_LEVEL=" + cmp.Or(c.cfg.LogLevel, "warn")}
	env := slices.Concat(c.layout.AgentEnv(a.Agent, c.Dir(a.Name)), level, c.cfg.Env, a.Env)
	if Simulated(tb) && a.binary == "" && a.Wrap == nil {
		a.Process = &Process{Runner: a.Host.simulated.StartAgent(a.Name, c.Dir(a.Name), env), tb: tb}
		return
	}

	needProcesses(tb, "an agent with its own binary or wrapper")
	cmd := exec.CommandContext(tb.Context(), cmp.Or(a.binary, c.layout.Binary), "agent")
	cmd.Dir = tb.TempDir() // avoids stray configuration files
	cmd.Env = env
	if a.Wrap != nil {
		cmd = a.Wrap(cmd)
	}
	if a.Host != nil {
		cmd = a.Host.Command(cmd)
	}
	a.Process = Start(tb, "agent "+a.Name, cmd)
}

// Populate creates the cells, tenants and keys of the configuration, and waits until all of it
// serves. Unlike fairlead cluster seed it leaves the feature level alone, for tests of upgrades.
func (c *Cluster) Populate() {
	c.tb.Helper()
	conn := c.Conn("admin")
	cells := fairleadv1connect.NewCellServiceClient(conn.HTTP, conn.URL, conn.Options...)
	for _, name := range slices.Sorted(maps.Keys(c.cfg.Cells)) {
		c.until("create the cell "+name, func(ctx context.Context) error {
			kind := fairleadv1.CellKind_CELL_KIND_POOLED
			if slices.Contains(c.cfg.Dedicated, name) {
				kind = fairleadv1.CellKind_CELL_KIND_DEDICATED
			}
			_, err := cells.CreateCell(ctx, &fairleadv1.CreateCellRequest{
				Name: name, Kind: kind, Replicas: int32(c.cfg.Cells[name]),
			})
			return ignoreExists(err)
		})
	}
	for _, name := range slices.Sorted(maps.Keys(c.cfg.Cells)) {
		c.until("the cell "+name+" is open and led", func(ctx context.Context) error {
			resp, err := cells.GetCell(ctx, &fairleadv1.GetCellRequest{Name: name})
			if err == nil && (resp.GetCell().GetPhase() != fairleadv1.CellPhase_CELL_PHASE_OPEN ||
				resp.GetCell().GetLeader() == "") {
				err = fmt.Errorf("it is %v, led by %q", resp.GetCell().GetPhase(),
					resp.GetCell().GetLeader())
			}
			return err
		})
	}
	tenants := fairleadv1connect.NewTenantServiceClient(conn.HTTP, conn.URL, conn.Options...)
	for _, name := range c.cfg.Tenants {
		c.until("create the tenant "+name, func(ctx context.Context) error {
			_, err := tenants.CreateTenant(ctx, &fairleadv1.CreateTenantRequest{
				Id: name, Placement: &fairleadv1.PlacementRules{Cell: c.cfg.Placed[name]},
			})
			return ignoreExists(err)
		})
		c.createKey(name, name, fairleadv1.Scope_SCOPE_SUBMIT, fairleadv1.Scope_SCOPE_READ)
	}
	c.createKey("worker", "", fairleadv1.Scope_SCOPE_WORK)
	// A gateway that started before the control plane had a leader may find it seconds after the
	// others.
	for _, gateway := range c.Agents(launch.RoleGateway) {
		for _, name := range c.cfg.Tenants {
			gateway.Serves(c.keys[name])
		}
		gateway.knows(c.keys["worker"])
	}
}

// knows waits until the gateway has learned an API key that may not read jobs.
func (a *Agent) knows(key client.Token) {
	c := a.cluster
	c.tb.Helper()
	conn, err := client.Dial(a.ClientConfig(key))
	must(c.tb, err)
	defer conn.Close()

	jobs := fairleadv1connect.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...)
	c.until(a.Name+" knows a new key", func(ctx context.Context) error {
		_, err := jobs.CountJobs(ctx, &fairleadv1.CountJobsRequest{})
		if connect.CodeOf(err) == connect.CodePermissionDenied {
			return nil
		}
		return err
	})
}

// ClientConfig returns the configuration of a client that calls this agent with an API key.
func (a *Agent) ClientConfig(key client.Token) client.Config {
	cfg := a.cluster.base
	cfg.Addr, cfg.Token = "https://"+a.API(), key
	return cfg
}

// Serves waits until the gateway accepts a tenant's API key, which must allow reads, and reaches
// the tenant's cell.
func (a *Agent) Serves(key client.Token) {
	c := a.cluster
	c.tb.Helper()
	cl, err := client.New(a.ClientConfig(key))
	must(c.tb, err)
	defer cl.Close()
	c.until(a.Name+" serves a new key", func(ctx context.Context) error {
		for _, err := range cl.List(ctx, client.Filter{}) {
			return err
		}
		return nil
	})
}

func (c *Cluster) createKey(name, tenant string, scopes ...fairleadv1.Scope) {
	c.tb.Helper()
	conn := c.Conn("admin")
	keys := fairleadv1connect.NewKeyServiceClient(conn.HTTP, conn.URL, conn.Options...)
	c.until("create the key "+name, func(ctx context.Context) error {
		resp, err := keys.CreateKey(ctx, &fairleadv1.CreateKeyRequest{
			Tenant: tenant, Scopes: scopes, Description: name,
		})
		if err == nil {
			c.keys[name] = client.Token(resp.GetSecret())
		}
		return err
	})
}

func ignoreExists(err error) error {
	if err != nil && strings.Contains(err.Error(), "exists") {
		return nil
	}
	return err
}

// until retries do until it succeeds.
func (c *Cluster) until(what string, do func(context.Context) error) {
	c.tb.Helper()
	interval := pollInterval(c.tb)
	err := launch.Until(c.tb.Context(), clusterTimeout, interval, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return do(ctx)
	})
	if err != nil {
		c.tb.Fatalf("%s: %v", what, err)
	}
}

// Leader returns the leader of a cell, or of the control plane if cellName is empty.
func (c *Cluster) Leader(cellName string) (*Agent, error) {
	conn := c.Conn("admin")
	defer conn.Close() // callers poll
	name, _, err := launch.Leader(c.tb.Context(), conn, cellName, callTimeout)
	if err != nil {
		return nil, err
	}
	return c.Agent(name), nil
}

// MustLead waits for a leader and returns it.
func (c *Cluster) MustLead(cellName string) (found *Agent) {
	c.tb.Helper()
	c.until(fmt.Sprintf("the log of %q has a leader", cellName), func(context.Context) error {
		a, err := c.Leader(cellName)
		found = a
		return err
	})
	return found
}
