package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// handOverMax is the time in which a leader without disk space must be replaced. Shedding would
// begin after it.
const handOverMax = 10 * time.Second

// leaveFree lets other files take all but that much of an agent's disk.
func leaveFree(a *harness.Agent, mebibytes int64) { a.SetDisk(a.DiskUsed() + mebibytes<<20) }

// awaitSuccessor waits until another agent than old leads a cell, or the control plane.
func awaitSuccessor(t *testing.T, c *harness.Cluster, old *harness.Agent) {
	t.Helper()
	start := time.Now()
	harness.Eventually(t, handOverMax, old.Name+" hands over", func() bool {
		next, err := c.Leader(old.Cell)
		return err == nil && next != old
	})
	t.Logf("%s handed over after %v", old.Name, time.Since(start))
}

// awaitStatus waits until the output of fairlead status has a text.
func awaitStatus(t *testing.T, c *harness.Cluster, text string) {
	t.Helper()
	harness.EventuallySucceeds(t, time.Minute, "the status says "+text, func() error {
		harness.Pause(t, time.Second)
		if status, _ := c.TryCLI(nil, "status"); !strings.Contains(status, text) {
			return errors.New(status)
		}
		return nil
	})
}

func TestCellOutlastsItsLeadersFullDisk(t *testing.T) {
	simulated.Run(t, testCellOutlastsItsLeadersFullDisk)
}

func testCellOutlastsItsLeadersFullDisk(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 3, "cell-b": 1},
		Tenants: []string{"acme", "globex"},
		Placed:  map[string]string{"acme": "cell-a", "globex": "cell-b"},
	})
	admin, acme := c.ClientConfig("admin"), c.ClientConfig("acme")
	const submit = "job submit echo --delay 24h"

	// With 200 MiB, the leader would shed load.
	tight := c.MustLead("cell-a")
	leaveFree(tight, 200)
	awaitSuccessor(t, c, tight)
	tight.SetDisk(0)

	full := c.MustLead("cell-a")
	leaveFree(full, 64)
	awaitSuccessor(t, c, full)
	runAdmin(t, acme, submit, succeeded)
	awaitStatus(t, c, "The disk of "+full.Name+" is nearly full")
	runAdmin(t, admin, "cluster transfer --cell cell-a "+full.Name, "disk space", "exit status 4")

	// No leader can accept jobs beside a second full disk, and a sole replica has no successor.
	second := c.MustLead("cell-a")
	leaveFree(second, 64)
	sole := c.MustLead("cell-b")
	leaveFree(sole, 64)
	harness.Pause(t, 2*handOverMax)
	if leader := c.MustLead("cell-a"); leader != second {
		t.Errorf("%s took over, although a majority lacks space", leader.Name)
	}
	names := slices.Sorted(slices.Values([]string{full.Name, second.Name}))
	awaitStatus(t, c, "the disk is full on "+strings.Join(names, ", "))

	// Space on the follower is enough.
	full.SetDisk(0)
	sole.SetDisk(0)
	awaitSuccessor(t, c, second)
	runAdmin(t, acme, submit, succeeded)
	runAdmin(t, c.ClientConfig("globex"), submit, succeeded)
}

// A control plane's leader needs disk space for the cost records of a cell that it deletes.
func TestControlPlaneOutlastsItsLeadersFullDisk(t *testing.T) {
	simulated.Run(t, testControlPlaneOutlastsItsLeadersFullDisk)
}

func testControlPlaneOutlastsItsLeadersFullDisk(t *testing.T) {
	c := startFilledPool(t, harness.ClusterConfig{Cells: map[string]int{pool: 1, "cell-b": 1}}, 1)
	admin, full := c.ClientConfig("admin"), c.MustLead("")
	leaveFree(full, 400)
	startEcho(t, c)
	runAdmin(t, c.ClientConfig("t00"), "job submit echo --wait", succeeded)
	c.CLI(nil, "tenant", "delete", "t00", "--yes")

	harness.Pause(t, handOverMax)
	runAdmin(t, admin, "cell delete --yes "+pool, succeeded)
	awaitStatus(t, c, "The disk of "+full.Name+" is nearly full")
	runAdmin(t, admin, "cluster transfer "+full.Name, "disk space", "exit status 4")

	for _, a := range c.Agents(launch.RoleControl) {
		a.SetDisk(0)
	}
	harness.Pause(t, 2*time.Second)
	if status, _ := c.TryCLI(nil, "status"); strings.Contains(status, "nearly full") {
		t.Errorf("the warning outlasts the full disk:\n%s", status)
	}
	runAdmin(t, admin, "cluster transfer "+full.Name, succeeded)
}
