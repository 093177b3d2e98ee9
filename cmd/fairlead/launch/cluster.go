package launch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// ErrNoLeader is returned when a Raft group has no known leader.
var ErrNoLeader = errors.New("there is no leader")

// Cluster is the layout of a cluster on this machine. To bring it up, call Prepare, start each
// agent with AgentEnv, and call Bootstrap.
type Cluster struct {
	// Dir is the absolute path of the directory that holds the cluster's certificates and keys.
	Dir string
	// Binary is the fairlead executable that runs the operator's commands.
	Binary string
	// Agents has at least one control agent and one gateway.
	Agents []Agent
	// Env is added to the environment of agents and commands.
	Env []string
	// Execute, if set, runs the operator's commands instead of Binary.
	Execute func(ctx context.Context, env, args []string) (string, error)
}

// Path returns a path in the cluster's directory.
func (c *Cluster) Path(parts ...string) string {
	return filepath.Join(c.Dir, filepath.Join(parts...))
}

// Addr returns the first gateway's URL.
func (c *Cluster) Addr() string { return "https://" + c.of(RoleGateway)[0].API() }

// CAFile returns the path of the CA certificate.
func (c *Cluster) CAFile() string { return c.Path("pki", "ca.crt") }

// AdminKeyFile returns the path of the operator's API key.
func (c *Cluster) AdminKeyFile() string { return c.Path("pki", "admin.key") }

// ClientConfig returns a client configuration that uses the API key in a file.
func (c *Cluster) ClientConfig(keyFile string) (client.Config, error) {
	text, err := os.ReadFile(keyFile)
	token := client.Token(strings.TrimSpace(string(text)))
	return client.Config{Addr: c.Addr(), CAFile: c.CAFile(), Token: token}, err
}

// ClientEnv returns the environment for a command that uses the API key in a file.
func (c *Cluster) ClientEnv(keyFile string) []string {
	return append(slices.Clip(c.Env),
		"FAIRLEAD_ADDR="+c.Addr(), "FAIRLEAD_CA_FILE="+c.CAFile(), "FAIRLEAD_TOKEN_FILE="+keyFile)
}

// AgentEnv returns the environment in which fairlead agent runs as a, with its state in dir.
func (c *Cluster) AgentEnv(a Agent, dir string) []string {
	var control, seeds []string
	for _, other := range c.of(RoleControl) {
		control, seeds = append(control, other.API()), append(seeds, other.at(other.GossipPort))
	}

	env := []string{
		"NAME=" + a.Name, "ROLE=" + a.Role, "DIR=" + dir, "TLS_DIR=" + c.Path("pki", a.Name),
		"LISTEN=" + a.API(), "ADVERTISE=" + a.API(),
		"GOSSIP_LISTEN=" + a.at(a.GossipPort), "GOSSIP_ADVERTISE=" + a.at(a.GossipPort),
		"CONTROL=" + strings.Join(control, ","), "GOSSIP_SEEDS=" + strings.Join(seeds, ","),
	}
	if a.Role != RoleGateway {
		env = append(env, "RAFT_LISTEN="+a.RaftAddress(), "RAFT_ADVERTISE="+a.RaftAddress())
	}
	if a.Role == RoleCell {
		env = append(env, "CELL="+a.Cell)
	}

	for i := range env {
		env[i] = "FAIRLEAD_AGENT_" + env[i]
	}
	return append(env, c.Env...)
}

// Run runs a command as the operator, with env added, and returns its standard output.
func (c *Cluster) Run(ctx context.Context, env []string, args ...string) (string, error) {
	execute := c.Execute
	if execute == nil {
		execute = c.runBinary
	}

	out, err := execute(ctx, append(c.ClientEnv(c.AdminKeyFile()), env...), args)
	if err != nil {
		err = fmt.Errorf("fairlead %s: %w", strings.Join(args[:min(2, len(args))], " "), err)
	}
	return out, err
}

func (c *Cluster) runBinary(ctx context.Context, env, args []string) (string, error) {
	cmd := exec.CommandContext(ctx, c.Binary, args...)
	cmd.Dir, cmd.Env = c.Dir, env
	return Output(cmd)
}

// Prepare creates the operator's API key and any missing certificates.
func (c *Cluster) Prepare(ctx context.Context, flags ...string) error {
	args := append([]string{"cluster", "prepare", "--dir", c.Path("pki")}, flags...)
	for _, a := range c.Agents {
		args = append(args, "--agent", a.Name+"="+path.Join(a.Role, a.Cell)+"@"+a.host())
	}
	_, err := c.Run(ctx, nil, args...)
	return err
}

// Bootstrap waits for the control agents to start, and joins them into a cluster. The flags are
// added to the command.
func (c *Cluster) Bootstrap(ctx context.Context, timeout time.Duration, flags ...string) error {
	control := c.of(RoleControl)
	args := []string{
		"cluster", "bootstrap", "--wait", "--wait-timeout", timeout.String(),
		"--control", control[0].API(),
		"--tls-dir", c.Path("pki", control[0].Name), "--admin-key-file", c.AdminKeyFile(),
	}
	for _, a := range control {
		args = append(args, "--voter", a.Name+"="+a.RaftAddress())
	}
	_, err := c.Run(ctx, nil, append(args, flags...)...)
	return err
}

func (c *Cluster) of(role string) []Agent {
	return slices.DeleteFunc(slices.Clone(c.Agents), func(a Agent) bool { return a.Role != role })
}

// Leader returns the leader and the replicas of a cell, or of the control plane if cell is empty.
// Without a leader, it returns the replicas and [ErrNoLeader].
func Leader(
	ctx context.Context, admin *client.Conn, cell string, timeout time.Duration,
) (string, *pb.ListPeersResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	service := rpc.NewClusterServiceClient(admin.HTTP, admin.URL, admin.Options...)
	resp, err := service.ListPeers(ctx, &pb.ListPeersRequest{Cell: cell})
	if err != nil {
		return "", nil, err
	}

	for _, p := range resp.GetPeers() {
		if p.GetLeader() {
			return p.GetName(), resp, nil
		}
	}
	return "", resp, ErrNoLeader
}
