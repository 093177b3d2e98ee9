package cluster

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// startReleasedAt starts a cluster of the last release at a feature level, with acme in the pool.
func startReleasedAt(t *testing.T, level int, cfg harness.ClusterConfig) *harness.Cluster {
	t.Helper()
	released := harness.Released(t)
	cfg.Binaries = map[string]string{}
	for _, a := range launch.Agents(3, cfg.Cells, 1) {
		cfg.Binaries[a.Name] = released
	}
	cfg.Tenants = append(cfg.Tenants, "acme")
	cfg.BootstrapFlags = []string{"--upgrade=false"}

	c := harness.StartCluster(t, cfg)
	harness.Eventually(t, moveTimeout, "the level is set", func() bool {
		_, _ = c.TryCLI(nil, "cluster", "upgrade", "--level", strconv.Itoa(level), "--yes")
		return levelOf(c) == level
	})
	return c
}

// levelOf returns the cluster's feature level, or 0 if the control plane does not respond.
func levelOf(c *harness.Cluster) int {
	var cluster struct {
		Level int `json:"featureLevel"`
	}
	out, _ := c.TryCLI(nil, "cluster", "get", "-o", "json")
	_ = json.Unmarshal([]byte(out), &cluster) // an error leaves 0
	return cluster.Level
}

// restartUpgraded stops all agents, and starts all but some of them on the current build.
func restartUpgraded(c *harness.Cluster, except ...string) {
	for _, a := range c.Agents("") {
		a.Process.Kill()
		c.SetBinary(a.Name, "")
	}
	for _, a := range c.Agents("") {
		if !slices.Contains(except, a.Name) {
			a.Launch()
		}
	}
}

// A cluster that was stored below the minimum level raises itself and keeps its jobs. Its backup
// restores into a new cluster.
func TestStoredClusterRaisesItself(t *testing.T) {
	harness.NeedCluster(t)
	harness.Released(t)
	t.Parallel() // after the build, which would starve another cluster

	for _, level := range []int{1, 3, 7, 14} {
		t.Run(strconv.Itoa(level), func(t *testing.T) {
			target, _ := startBucket(t)
			c := startReleasedAt(t, level, harness.ClusterConfig{
				Cells: map[string]int{pool: 3},
				Each: func(a *harness.Agent) {
					if a.Role == launch.RoleControl {
						a.Env = append(slices.Clone(bucketEnv), "FAIRLEAD_AGENT_BACKUP_TARGET="+target)
					}
				},
			})
			admin := c.ClientConfig("admin")
			submitBackupJobs(t, c.Client("acme"), 0, backedUpJobs)
			runAdmin(t, admin, "backup create", "cells/"+pool, succeeded)
			backups := strings.Fields(c.CLI(nil, "backup", "list", "-o", "name"))

			restartUpgraded(c)
			for _, a := range c.Agents("") {
				a.Healthy()
			}
			wantServed(t, c.Client("acme"), backedUpJobs)
			if got := levelOf(c); got != cell.LevelMin {
				t.Errorf("the level is %d after the restart", got)
			}

			loseDisks(t, c, c.Agents(""))
			c.Bootstrap()
			runAdmin(t, admin, "backup restore --all --yes "+backups[0], succeeded)
			wantServed(t, c.Client("acme"), backedUpJobs)
			if got := levelOf(c); got < cell.LevelMin {
				t.Errorf("the level is %d after the restore", got)
			}
		})
	}
}

// The last release supports the minimum level, so its agents can be replaced one by one although
// nobody has raised the level.
func TestRollingUpgradeFromBelowTheMinimum(t *testing.T) {
	harness.NeedCluster(t)
	harness.Released(t)
	t.Parallel() // after the build, which would starve another cluster
	c := startReleasedAt(t, cell.LevelMin-1, harness.ClusterConfig{Cells: map[string]int{pool: 3}})
	u, acme := &upgrade{t: t, c: c}, startLoad(t, c, "acme", pool, 7, 2, 2)

	u.run("", "control-1", "control-2", "control-3", "cell-a-1", "cell-a-2", "cell-a-3", "gateway-1")
	awaitRecovery(t, acme, "all agents were upgraded")

	acme.finish(t)
	if n := acme.fatal.Load(); n > 0 {
		t.Errorf("%d of %d calls failed with a non-retryable error", n, acme.calls.Load())
	}
	if got := levelOf(c); got != cell.LevelMin {
		t.Errorf("the level is %d", got)
	}
}

// killAsOutdated kills an agent, and leaves the record of a release that lacks the minimum level.
func killAsOutdated(t *testing.T, c *harness.Cluster, name string) {
	t.Helper()
	a, role := c.Agent(name), pb.AgentRole_AGENT_ROLE_CONTROL
	if a.Cell != "" {
		role = pb.AgentRole_AGENT_ROLE_CELL
	}
	a.Process.Kill()

	store, err := identity.Load(c.TLSDir(name))
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{
		TLSClientConfig: store.ClientTLS(identity.Expect{Role: identity.RoleControl}), ForceAttemptHTTP2: true,
	}
	defer transport.CloseIdleConnections()

	harness.Eventually(t, moveTimeout, name+" is recorded as outdated", func() bool {
		url := "https://" + c.MustLead("").API()
		_, err := rpc.NewRegistryServiceClient(&http.Client{Transport: transport}, url).Register(
			t.Context(), &pb.RegisterRequest{LogOpen: true, Agent: &pb.Agent{
				Name: name, Role: role, Cell: a.Cell, ApiAddress: a.API(), RaftAddress: a.RaftAddress(),
				FeatureLevelMax: cell.LevelMin - 1,
			}})
		return err == nil
	})
}

// Dead voters of an outdated release are removed and do not block the upgrade. A cell without a
// majority waits alone, and says for whom. All are voters again once they run this release.
func TestDeadOutdatedVotersDoNotBlockTheUpgrade(t *testing.T) {
	harness.NeedCluster(t)
	harness.Released(t)
	t.Parallel() // after the build, which would starve another cluster
	c := startReleasedAt(t, cell.LevelMin-1, harness.ClusterConfig{
		Cells: map[string]int{pool: 3, "cell-b": 3}, Tenants: []string{"globex"},
		Placed: map[string]string{"acme": pool, "globex": "cell-b"},
	})
	submitBackupJobs(t, c.Client("acme"), 0, backedUpJobs)
	submitBackupJobs(t, c.Client("globex"), 0, backedUpJobs)

	dead := []string{"cell-a-3", "cell-b-2", "cell-b-3", "control-3"}
	for _, name := range dead {
		killAsOutdated(t, c, name)
	}
	restartUpgraded(c, dead...)
	wantServed(t, c.Client("acme"), backedUpJobs)

	admin := c.ClientConfig("admin")
	const waiting = "cell-b awaits an upgrade: start cell-b-2, cell-b-3 on this release"
	harness.Eventually(t, moveTimeout, "status names the voters", func() bool {
		return strings.Contains(runAdmin(t, admin, "status"), waiting)
	})
	runAdmin(t, admin, "status --cell cell-b", waiting, "exit status 3")
	runAdmin(t, admin, "health --addr https://"+c.Agent("cell-b-1").API(), "below this release's minimum")

	for _, name := range dead {
		c.Agent(name).Launch()
	}
	wantServed(t, c.Client("globex"), backedUpJobs)
	conn := c.Conn("admin")
	cluster := rpc.NewClusterServiceClient(conn.HTTP, conn.URL, conn.Options...)
	for _, group := range []string{"", pool, "cell-b"} {
		harness.Eventually(t, moveTimeout, "the group "+group+" has three voters", func() bool {
			resp, _ := cluster.ListPeers(t.Context(), &pb.ListPeersRequest{Cell: group})
			return len(resp.GetPeers()) == 3 &&
				!slices.ContainsFunc(resp.GetPeers(), func(p *pb.Peer) bool { return !p.GetVoter() })
		})
	}
}
