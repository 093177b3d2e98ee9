package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// startFilledPool starts a cluster whose tenants t00, t01 and so on are in the pool, and are free to
// leave it. Each counts as one slot.
func startFilledPool(t *testing.T, cfg harness.ClusterConfig, tenants int) *harness.Cluster {
	t.Helper()
	cfg.Placed = map[string]string{}
	for i := range tenants {
		name := fmt.Sprintf("t%02d", i)
		cfg.Tenants, cfg.Placed[name] = append(cfg.Tenants, name), pool
	}

	c := harness.StartCluster(t, cfg)
	c.CLI(nil, "cluster", "autopilot", "off")
	for _, name := range cfg.Tenants {
		c.CLI(nil, "tenant", "update", name, "--anywhere", "--compute-min", "1")
	}
	return c
}

// The commands stay short and say what remains to be done, even if the control leader fails.
func TestRunbookRetireACell(t *testing.T) { simulated.Run(t, testRunbookRetireACell) }

func testRunbookRetireACell(t *testing.T) {
	c := startFilledPool(t, harness.ClusterConfig{Cells: map[string]int{pool: 1, "cell-b": 1}}, 30)
	admin, evacuate := c.ClientConfig("admin"), "cell evacuate "+pool
	runAdmin(t, admin, evacuate+" --yes --rollback-window 0s", "outside 1s to", "exit status 2")
	runAdmin(t, admin, evacuate+" --dry-run --rollback-window 20s", "Moving 30 tenants takes about",
		"reversed for 20s", "can be deleted at about", succeeded)

	var watched, messages string
	var err error
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() {
		watched, messages, err = harness.Execute(t, adminEnv(admin),
			strings.Fields(evacuate+" --yes --watch --rollback-window 20s --wait-timeout 5m")...)
	})
	harness.Eventually(t, moveTimeout, "a tenant is switching", func() bool {
		return strings.Contains(c.CLI(nil, "migrate", "list"), "ramping")
	})
	c.MustLead("").Process.Kill()
	watching.Wait()

	watched += messages
	const summary = "is evacuated: 30 tenants moved. The cell can be deleted at about"
	if err != nil || !strings.Contains(watched, summary) || len(watched) > 5000 {
		t.Fatalf("the watch ended with %v after %d bytes:\n%s", err, len(watched), watched)
	}
	if status := runAdmin(t, admin, "status"); strings.Contains(status, "migrate complete") {
		t.Errorf("status asks for a needless command:\n%s", status)
	}
	runAdmin(t, admin, "cell delete --yes --wait --wait-timeout 2m "+pool, "Deleted cell", succeeded)
}

func TestEvacuationNamesItsObstacles(t *testing.T) {
	simulated.Run(t, testEvacuationNamesItsObstacles)
}

func testEvacuationNamesItsObstacles(t *testing.T) {
	c := startFilledPool(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1},
	}, 3)
	admin, evacuate := c.ClientConfig("admin"), "cell evacuate --yes "+pool
	c.CLI(nil, "tenant", "update", "t00", "--cell", pool)
	runAdmin(t, admin, evacuate, "t00 cannot leave", "cannot be deleted until", succeeded)
	c.CLI(nil, "migrate", "pause", "t01")

	runAdmin(t, admin, evacuate+" --wait --wait-timeout 30s", "The move of t01 stays paused",
		"1 tenant moved, 2 left (1 held, 1 without a target)", "timed out")
	runAdmin(t, admin, "cell delete --yes --wait --wait-timeout 3s "+pool, "was not deleted", "t01")
	runAdmin(t, admin, "cell uncordon "+pool, "1 move under way continues", succeeded)

	submitBackupJobs(t, c.Client("t00"), 0, 2)
	runAdmin(t, admin, "cell drain --wait --wait-timeout 3s "+pool, "moves nobody",
		"cell evacuate "+pool, "2 jobs left", "timed out")
}

func TestEvacuationNamesAnEarlierMove(t *testing.T) {
	simulated.Run(t, testEvacuationNamesAnEarlierMove)
}

func testEvacuationNamesAnEarlierMove(t *testing.T) {
	c := startFilledPool(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1},
	}, 1)
	admin := c.ClientConfig("admin")
	c.CLI(nil, "migrate", "start", "t00", "--to-cell", "cell-b", "--canary-time", "1s", "--wait")

	runAdmin(t, admin, "cell evacuate cell-b --dry-run", "takes about 1d", "t00: it moved here")
	runAdmin(t, admin, "cell evacuate cell-b --yes --wait --wait-timeout 3s", "to go; t00: it moved here")
}

func TestEvacuationNamesAFullTarget(t *testing.T) { simulated.Run(t, testEvacuationNamesAFullTarget) }

func testEvacuationNamesAFullTarget(t *testing.T) {
	c := startFilledPool(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1},
	}, 1)
	admin, evacuate := c.ClientConfig("admin"), "cell evacuate --yes "+pool
	runAdmin(t, admin, evacuate, succeeded)
	c.CLI(nil, "cell", "update", "cell-b", "--capacity-compute", "1")
	runAdmin(t, admin, evacuate+" --wait --wait-timeout 25s", "t00: cell-b would be filled to 100 %")

	c.CLI(nil, "cell", "update", "cell-b", "--capacity-compute", "2")
	runAdmin(t, admin, evacuate+" --wait --wait-timeout 1m", "is evacuated", succeeded)
}

func TestFewerReplicasAreReported(t *testing.T) { simulated.Run(t, testFewerReplicasAreReported) }

func testFewerReplicasAreReported(t *testing.T) {
	c := startFilledPool(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 3, "spare-1": 1}, Dedicated: []string{"spare-1"},
	}, 1)
	admin := c.ClientConfig("admin")

	runAdmin(t, admin, "migrate plan t00 --to-cell spare-1", "spare-1 has 1 replica", "fewer copies")
	runAdmin(t, admin, "status", "spare-1 has 1 replica", "would have fewer copies")
	runAdmin(t, admin, "migrate start t00 --to-cell spare-1 --canary-time 1s --wait",
		"Warning: spare-1 has 1 replica", succeeded)
	runAdmin(t, admin, "status", "its 1 tenant has fewer copies")
}

// Neither survivor could take the lost cell alone. The restore continues an interrupted one.
func TestRunbookLostCellIntoSeveral(t *testing.T) { simulated.Run(t, testRunbookLostCellIntoSeveral) }

func testRunbookLostCellIntoSeveral(t *testing.T) {
	const tenants, jobs = 8, 3
	targets := []string{"cell-b", "cell-c"}
	bucket, _ := startBucket(t)
	c := startFilledPool(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1, "cell-c": 1},
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleControl {
				a.Env = append(slices.Clone(bucketEnv), "FAIRLEAD_AGENT_BACKUP_TARGET="+bucket)
			}
		},
	}, tenants)
	admin := c.ClientConfig("admin")
	for i := range tenants {
		submitBackupJobs(t, c.Client(fmt.Sprintf("t%02d", i)), 0, jobs)
	}
	runAdmin(t, admin, "backup create", succeeded)

	setCapacity := func(slots string) {
		for _, target := range targets {
			c.CLI(nil, "cell", "update", target, "--capacity-compute", slots)
		}
	}
	setCapacity("1")
	runAdmin(t, admin, "placement check", " and 5 more", "exit status 1")
	setCapacity("4")

	c.Replicas(pool)[0].Process.Kill()
	restore := "backup restore --cell " + pool + " --into cell-b"
	runAdmin(t, admin, restore+" --dry-run", "cell-b will be at 200 %", succeeded)
	runAdmin(t, admin, restore+" --into typo --yes", "typo", "exit status")
	restore += " --into cell-c"
	runAdmin(t, admin, restore+" --dry-run", "cell-b takes 4 tenants", "cell-c takes 4", succeeded)

	// An interrupted restore may have left a tenant's copy in either target.
	conn := c.Conn("admin")
	restores := fairleadv1connect.NewRestoreServiceClient(conn.HTTP, conn.URL, conn.Options...)
	for _, target := range targets {
		spec := &fairleadv1.RestoreSpec{
			Tenant: "t00", Cell: target, LostCell: pool, SavedTime: timestamppb.Now(),
		}
		_, err := restores.BeginRestore(t.Context(), &fairleadv1.BeginRestoreRequest{Spec: spec, File: "f"})
		if err != nil {
			t.Fatal(err)
		}
	}

	// A tenant that no target may take keeps the first run from finishing.
	c.CLI(nil, "tenant", "update", "t07", "--require", "region=moon")
	runAdmin(t, admin, restore+" --yes", "1 of 8 tenants were rejected", "placement rules")
	c.CLI(nil, "tenant", "update", "t07", "--anywhere", "--compute-min", "1")
	runAdmin(t, admin, restore+" --yes", "restored before\n", "Deleted "+pool, succeeded)
	if got := runAdmin(t, admin, restore+" --yes", succeeded); strings.Count(got, "restored before") != tenants {
		t.Errorf("repeating the finished restore prints:\n%s", got)
	}

	for _, target := range targets {
		got := strings.Fields(c.CLI(nil, "placement", "show", "--cell", target, "-o", "name"))
		if len(got) != tenants/2 {
			t.Errorf("%s has the tenants %v, want half of all", target, got)
		}
		left, err := restores.AbortRestore(t.Context(),
			&fairleadv1.AbortRestoreRequest{Tenant: "t00", Cell: target})
		if err != nil || left.GetAborted() {
			t.Errorf("looking for a partial copy in %s: %v, %v", target, left, err)
		}
	}
	for i := range tenants {
		wantServed(t, c.Client(fmt.Sprintf("t%02d", i)), jobs)
	}
}
