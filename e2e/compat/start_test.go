package compat

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/e2e/harness"
)

// TestClusterStarts starts today's agents on the directories of clusters that earlier releases
// stored at their own feature levels, and restores the snapshots that those releases saved.
func TestClusterStarts(t *testing.T) {
	harness.NeedCluster(t)

	// The release of level 3 was recorded at level 2. e2e/cluster starts a cluster of level 3.
	releases := map[int]string{1: "b1d2579", 2: "84dbf7f", 7: "2dcd629a", 14: "a44575a7"}
	for level, release := range releases { // order-free: they run in parallel
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			clusterStarts(t, release, level)
		})
	}
}

// startStored starts a released cluster with new certificates and addresses, and an agent for
// cell-c. It also returns the directory of the saved snapshots.
func startStored(t *testing.T, release string, level int) (*harness.Cluster, *user, string) {
	t.Helper()
	machine := controlserver.NewMachine()
	log := filepath.Join(unpack(t, release, "cluster"), "control-1", "control")
	readLog(t, log, "control-1").loadInto(t, machine)
	stored, _ := machine.View().Cluster()
	if stored.FeatureLevel != level {
		t.Fatalf("the fixture has level %d, want %d", stored.FeatureLevel, level)
	}

	c := harness.NewCluster(t, harness.ClusterConfig{
		ID: stored.ID, Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1, "cell-c": 1},
	})
	dir, rec := unpack(t, release, "cluster"), readRecording(t, release, "cluster")
	for _, name := range []string{"control-1", "cell-a-1", "cell-b-1"} {
		if err := os.Rename(filepath.Join(dir, name), c.Dir(name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(c.TLSDir("admin.key"), []byte(rec.Keys["admin"]), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, a := range c.Agents("") {
		a.Launch()
	}
	for _, name := range []string{"control-1", "cell-a-1", "cell-b-1", "gateway-1"} {
		c.Agent(name).Healthy()
	}

	u := newUser(t, c.Addr(), c.CAFile(), nil)
	u.rec.Keys = rec.Keys
	return c, u, filepath.Join(dir, "saved")
}

func clusterStarts(t *testing.T, release string, level int) {
	c, u, saved := startStored(t, release, level)
	wantServed := func(when string) {
		t.Helper()
		for _, tenant := range []string{"acme", "globex"} {
			harness.Eventually(t, time.Minute, tenant+" has its job "+when, func() bool {
				status, _ := u.call(tenant, "JobService/CountJobs", object{})
				return status == http.StatusOK
			})
			jobs, _ := u.do(tenant, "JobService/ListJobs", object{"operation": "waiting"})["jobs"].([]any)
			if len(jobs) != 1 {
				t.Errorf("%s, %s has %d jobs of the operation waiting", when, tenant, len(jobs))
			}
		}
		if got := u.do("admin", "ClusterService/GetCluster", object{})["featureLevel"]; got != float64(cell.LevelMin) {
			t.Errorf("%s, the level is %v", when, got)
		}
	}
	succeed := func(args ...string) {
		t.Helper()
		var err error
		defer func() {
			if err != nil {
				t.Log(err)
			}
		}()
		harness.Eventually(t, 2*time.Minute, "the command succeeds", func() bool {
			_, err = c.TryCLI(nil, args...)
			return err == nil
		})
	}

	wantServed("after the start")
	u.cell = "cell-b"
	u.submit("globex", "new", nil)
	u.finish("new", object{"success": object{}})

	succeed("cluster", "snapshot", "restore", filepath.Join(saved, "control.snap"), "--yes", "--resume")
	wantServed("after the control plane's restore")

	succeed("cell", "create", "cell-c", "--replicas", "1")
	c.Agent("cell-c-1").Healthy()
	c.Agent("cell-b-1").Process.Kill()
	succeed("cluster", "snapshot", "restore", filepath.Join(saved, "cell-b.snap"), "--yes",
		"--cell", "cell-c", "--lost", "cell-b", "--tenant", "globex", "--resume")
	wantServed("after the cell's restore")
}
