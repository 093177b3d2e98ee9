package cluster

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// snapshotRemains is the directory that a snapshot leaves if it is interrupted after a step.
type snapshotRemains struct {
	step   string
	suffix string
	files  map[string]int // the percentage that each file has of its bytes
}

func snapshotSteps() []snapshotRemains {
	const meta, state = "meta.json", "state.bin"
	return []snapshotRemains{
		{"creating the directory", ".tmp", nil},
		{"creating the metadata", ".tmp", map[string]int{meta: 0}},
		{"creating the state", ".tmp", map[string]int{meta: 100, state: 0}},
		{"writing some of the state", ".tmp", map[string]int{meta: 100, state: 90}},
		{"writing some of the checksum", ".tmp", map[string]int{meta: 50, state: 100}},
		{"writing everything", ".tmp", map[string]int{meta: 100, state: 100}},

		// From here on, the remains are those of the previous snapshot.
		{"renaming the directory", "", map[string]int{meta: 100, state: 100}},
		{"removing the old metadata", "", map[string]int{state: 100}},
		{"removing the old state", "", map[string]int{meta: 100}},
		{"removing both old files", "", nil},
	}
}

// copyOfSnapshot reads the only snapshot in dir, and returns a function that writes its remains.
func (r snapshotRemains) copyOfSnapshot(t *testing.T, dir string) (write func()) {
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 1 {
		t.Fatalf("the snapshots are %v (%v), want one", entries, err)
	}

	snapshot, files := filepath.Join(dir, entries[0].Name()), map[string][]byte{}
	for name, percent := range r.files {
		data, err := os.ReadFile(filepath.Join(snapshot, name))
		noError(t, err)
		files[name] = data[:len(data)*percent/100]
	}

	return func() {
		noError(t, os.Mkdir(snapshot+r.suffix, 0o700))
		for name, data := range files {
			noError(t, os.WriteFile(filepath.Join(snapshot+r.suffix, name), data, 0o600))
		}
	}
}

// leavingTenants is a cluster whose tenants each have a job with a marker of their own.
type leavingTenants struct {
	*harness.Cluster

	t    *testing.T
	left []string
}

func startLeavingTenants(t *testing.T, tenants int) *leavingTenants {
	c := &leavingTenants{t: t}
	for i := range tenants {
		c.left = append(c.left, "t"+strconv.Itoa(i))
	}
	c.Cluster = harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1}, Tenants: c.left,
	})

	for _, tenant := range c.left {
		_, err := dialJobs(t, c.ClientConfig(tenant)).Submit(t.Context(), &pb.SubmitRequest{
			Job: &pb.JobSpec{
				Operation: "leave", Payload: payloadOf(tenant+payloadMarker, storedBytes),
			},
		})
		noError(t, err)
	}
	return c
}

func (c *leavingTenants) snapshotDir() string {
	return filepath.Join(c.Dir(c.Replicas(pool)[0].Name), "cell", "snapshots")
}

// deleteNext starts the deletion of the next tenant.
func (c *leavingTenants) deleteNext() (tenant string) {
	tenant, c.left = c.left[0], c.left[1:]
	if len(markedFiles(c.t, c.Cluster, tenant+payloadMarker)) == 0 {
		c.t.Fatalf("no file has the payload of %s", tenant)
	}
	c.CLI(nil, "tenant", "delete", tenant, "--yes", "--no-wait")
	return tenant
}

func (c *leavingTenants) wantErased(tenant, when string) {
	harness.Eventually(c.t, moveTimeout, "the deletion finishes "+when, func() bool {
		harness.Pause(c.t, time.Second)
		receipt := c.CLI(nil, "tenant", "receipt", tenant)
		return strings.Count(receipt, " purged ") == 2 // in the control plane and in the cell
	})
	if found := markedFiles(c.t, c.Cluster, tenant+payloadMarker); len(found) > 0 {
		c.t.Errorf("%s, the payload is still in %v", when, found)
	}
}

func TestDeletionAfterAnInterruptedSnapshot(t *testing.T) {
	t.Parallel()
	for name, crashes := range map[string]bool{"an error": false, "a crash": true} {
		t.Run(name, func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) { testInterruptedSnapshots(t, crashes) })
		})
	}
}

func testInterruptedSnapshots(t *testing.T, crashes bool) {
	c := startLeavingTenants(t, 1+2*len(snapshotSteps()))
	replica := c.Replicas(pool)[0]
	takeSnapshot := func() { c.wantErased(c.deleteNext(), "on a healthy disk") }

	takeSnapshot()
	for _, remains := range snapshotSteps() {
		write := remains.copyOfSnapshot(t, c.snapshotDir())
		takeSnapshot()
		write()
		if crashes {
			replica.Process.Kill()
			replica.Launch()
			c.MustLead(pool)
		}
		c.wantErased(c.deleteNext(), "after "+remains.step)
	}
}

func TestStatusReportsAStalledDeletion(t *testing.T) { simulated.Run(t, testStalledDeletion) }

func testStalledDeletion(t *testing.T) {
	c := startLeavingTenants(t, 1)
	wantStalled := func(want bool) {
		t.Helper()
		out := c.CLI(nil, "status")
		if strings.Contains(out, "The deletion of t0 is stalled") != want {
			t.Fatalf("want a stalled deletion: %v, but status says:\n%s", want, out)
		}
	}

	// No snapshot supersedes this one, because of its term.
	obstacle := filepath.Join(c.snapshotDir(), "999-1-1.tmp")
	noError(t, os.Mkdir(obstacle, 0o700))
	tenant := c.deleteNext()
	harness.Pause(t, 29*time.Minute)
	wantStalled(false)
	harness.Pause(t, 90*time.Second)
	wantStalled(true)

	noError(t, os.Remove(obstacle))
	c.wantErased(tenant, "without the obstacle")
	wantStalled(false)
}
