// Package testbed starts the cluster that a plan of package users needs, in simulated time or as
// real processes, and breaks its machines.
package testbed

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/users"
)

// masterKey is 32 bytes in base64.
const masterKey = "dGhlIG1hc3RlciBrZXkgb2YgdGhlIHRlc3RiZWQgISE="

// Binaries selects the releases of a cluster of real processes. The zero value selects the tree.
type Binaries struct {
	Old, New string
	// OldFirst decides which half of the agents has been upgraded, if both binaries are set.
	OldFirst bool
}

// Cluster implements [users.Cluster].
type Cluster struct {
	tb      testing.TB
	cluster *harness.Cluster
	disk    disk // of the replica of users.CellB, or nil
}

// Start starts a cluster for a site. It runs in simulated time if the test does. It skips the test
// if this machine cannot provide the site.
func Start(tb testing.TB, site users.Site, b Binaries) *Cluster {
	tb.Helper()
	h := harness.NewCluster(tb,
		harness.ClusterConfig{Control: 1, Cells: site.Cells, LogLevel: "error"})
	c := &Cluster{tb: tb, cluster: h}
	if site.DiskBytes > 0 {
		c.disk = newDisk(tb, h, h.Replicas(users.CellB)[0], site.DiskBytes)
	}

	for i, a := range h.Agents("") {
		// The control plane sets the feature level, and gateways are upgraded last.
		upgraded := a.Role == launch.RoleCell && (i%2 == 0) != b.OldFirst
		if b.Old == "" || b.New != "" && upgraded {
			h.SetBinary(a.Name, b.New)
		} else {
			h.SetBinary(a.Name, b.Old)
		}
		if site.Skew > 0 && c.Simulated() && a.Role == launch.RoleCell {
			a.SetClock(site.Skew * time.Duration(i%3-1))
		}
		a.Env = environment(tb, site, a.Role)
		a.Launch()
	}
	h.Bootstrap()
	h.Populate()

	if b.Old != "" && b.New != "" && !b.OldFirst {
		control := h.Agents(launch.RoleControl)[0]
		control.Process.Terminate(stopTimeout)
		h.SetBinary(control.Name, b.New)
		control.Launch()
		control.Healthy()
	}
	return c
}

func environment(tb testing.TB, site users.Site, role string) []string {
	tb.Helper()
	var env []string
	if role == launch.RoleCell {
		env = append(env,
			"FAIRLEAD_AGENT_LIMITS_PAYLOAD_BYTES_MAX=1MiB",
			"FAIRLEAD_AGENT_LIMITS_CALLBACK_ALLOW_NETWORKS=127.0.0.1/32", // the users' receiver
		)
	}
	if role == launch.RoleCell && site.DiskBytes > 0 {
		// The usual margin would take most of a small disk.
		env = append(env, "FAIRLEAD_AGENT_LIMITS_SHED_DISK_MARGIN=0")
	}
	if role != launch.RoleGateway && site.Encrypted {
		file := filepath.Join(tb.TempDir(), "master.key")
		if err := os.WriteFile(file, []byte(masterKey+"\n"), 0o600); err != nil {
			tb.Fatal(err)
		}
		env = append(env, "FAIRLEAD_AGENT_ENCRYPTION_KEY_FILE="+file)
	}
	return env
}

// Admin implements [users.Cluster].
func (c *Cluster) Admin() client.Config { return c.cluster.ClientConfig("admin") }

// Simulated implements [users.Cluster].
func (c *Cluster) Simulated() bool { return harness.Simulated(c.tb) }

// Serve implements [users.Cluster].
func (c *Cluster) Serve(h http.Handler) string { return harness.Serve(c.tb, h).URL }

// SetClocks implements [users.Cluster].
func (c *Cluster) SetClocks(ahead time.Duration) {
	for _, a := range c.cluster.Agents("") {
		a.SetClock(ahead)
	}
}

// BackUp implements [users.Cluster].
func (c *Cluster) BackUp() (restore func(tenants []string) error, err error) {
	target := c.tb.TempDir()
	_, err = c.cluster.TryCLI(nil, "backup", "create", "--target", target)

	return func(tenants []string) error {
		args := []string{"backup", "restore", "--target", target, "--overwrite", "--yes", "--resume"}
		for _, tenant := range tenants {
			args = append(args, "--tenant", tenant)
		}
		_, err := c.cluster.TryCLI(nil, args...)
		return err
	}, err
}
