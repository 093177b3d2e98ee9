package demo

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
)

// The workers' operation, the duration of a job, and the slots per worker.
const (
	operationEcho = "echo"
	echoDelay     = 50 * time.Millisecond
	workerSlots   = 8
)

// MemberCommand is the hidden command that the cluster's processes run. Its instructions are the
// arguments of another command.
const MemberCommand = "demo-member"

const (
	// formTimeout limits how long the cluster and its cells may take to form on a busy machine.
	formTimeout = 4 * time.Minute
	// callTimeout is short because a killed leader never responds, and the call must be retried.
	callTimeout = 2 * time.Second
	// restartDelay keeps a killed process of a kept cluster down long enough to show the effect.
	restartDelay = 10 * time.Second
)

// cluster is a cluster whose agents are child processes.
type cluster struct {
	launch.Cluster
	plan    blueprint
	group   launch.Group
	conn    *client.Conn   // as the operator; set by serve
	workers sync.WaitGroup // in-process workers, which run until the group is aborted
}

// open lays out the cluster in dir.
func (c *cluster) open(dir string) (err error) {
	if c.Dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	if c.Binary, err = os.Executable(); err != nil {
		return err
	}

	c.group.Logs = c.Path("logs")
	if err := os.MkdirAll(c.group.Logs, 0o700); err != nil {
		return err
	}

	l, err := layoutOf(c.Dir, c.plan.agents())
	if err != nil {
		return err
	}

	// The user's own configuration file must not apply to these agents.
	nothing := c.Path("nothing.yaml")
	c.Agents, c.Env = l.Agents, []string{"FAIRLEAD_CONFIG=" + nothing}
	return os.WriteFile(nothing, []byte("{}\n"), 0o600)
}

// keyFile returns the path of a tenant's or the workers' API key.
func (c *cluster) keyFile(name string) string { return c.Path("keys", name+".key") }

// serve starts the whole cluster and waits until it is serving.
func (c *cluster) serve(ctx context.Context, b *board) error {
	b.logf("creating certificates and keys in %s", c.Dir)
	if err := c.Prepare(ctx); err != nil {
		return err
	}

	b.logf("starting %d agents", len(c.Agents))
	for _, a := range c.Agents {
		if err := c.start(a.Name); err != nil {
			return err
		}
	}

	b.logf("forming the cluster and creating cells, tenants and API keys")
	if err := c.Bootstrap(ctx, formTimeout, "--upgrade"); err != nil {
		return err
	}
	if err := c.seed(ctx); err != nil {
		return err
	}

	for _, name := range c.plan.workers {
		if err := c.startWorker(name); err != nil {
			return err
		}
	}

	admin, err := c.ClientConfig(c.AdminKeyFile())
	if err == nil {
		c.conn, err = client.Dial(admin)
	}
	return err
}

// seed creates the cells, tenants and keys.
func (c *cluster) seed(ctx context.Context) error {
	args := []string{
		"cluster", "seed", "--wait-timeout", formTimeout.String(), "--keys-dir", c.Path("keys"),
	}
	for _, name := range slices.Sorted(maps.Keys(c.plan.cells)) {
		what := fmt.Sprintf("%s=%d", name, c.plan.cells[name])
		if name == c.plan.dedicated {
			what += "/dedicated"
		}
		args = append(args, "--cell", what)
	}

	for _, t := range c.plan.tenants {
		args = append(args, "--tenant", strings.TrimSuffix(t.Name+"="+t.Cell, "="))
	}

	_, err := c.Run(ctx, nil, args...)
	return err
}

// start starts or restarts an agent.
func (c *cluster) start(name string) error {
	a := c.Agents[slices.IndexFunc(c.Agents, func(a launch.Agent) bool { return a.Name == name })]
	env := c.AgentEnv(a, c.Path("data", name))
	if a.Role == launch.RoleControl {
		env = append(env, c.plan.control...)
	}
	return c.group.Start(launch.Child{
		Name: name, Command: MemberCommand, Instructions: []string{"agent"}, Env: env,
	})
}

func (c *cluster) startWorker(cellName string) error {
	name := "worker-" + cellName
	return c.group.Start(launch.Child{
		Name: name, Command: MemberCommand, Worker: true, Env: c.ClientEnv(c.keyFile("worker")),
		Instructions: []string{
			"worker", "--name", name, "--cell", cellName, "--slots", fmt.Sprint(workerSlots),
			"--operation", operationEcho, "--echo", "--echo-delay", echoDelay.String(),
		},
	})
}

// close stops all processes, workers first.
func (c *cluster) close() {
	c.group.Abort(nil)
	c.workers.Wait()
	if c.conn != nil {
		c.conn.Close()
	}
	_ = c.group.Stop() // agents that lose their peers, or that the user killed, need not exit with 0
}
