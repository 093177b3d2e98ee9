package cluster

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

const costReport = "cost report --price slot_hour=1"

// startEcho starts a worker for the operation echo.
func startEcho(t *testing.T, c *harness.Cluster, flags ...string) *harness.Process {
	t.Helper()
	return harness.StartCommand(t, "worker", adminEnv(c.ClientConfig("worker")),
		append([]string{"worker", "--operation", "echo", "--echo"}, flags...)...)
}

func TestTheBillOutlivesTheDeletingLeader(t *testing.T) {
	simulated.Run(t, testTheBillOutlivesTheDeletingLeader)
}

func testTheBillOutlivesTheDeletingLeader(t *testing.T) {
	c := startFilledPool(t, harness.ClusterConfig{Cells: map[string]int{pool: 1, "cell-b": 1}}, 1)
	admin, disks := c.ClientConfig("admin"), &healingCluster{Cluster: c, t: t}
	startEcho(t, c)
	harness.Pause(t, 70*time.Second) // by then, the agents copy only once a minute

	runAdmin(t, c.ClientConfig("t00"), "job submit echo --wait", succeeded)
	c.CLI(nil, "tenant", "delete", "t00", "--yes")
	runAdmin(t, admin, "cell delete --yes "+pool, succeeded)
	disks.destroy(c.MustLead(""))
	disks.destroy(c.Replicas(pool)[0])

	c.MustLead("")
	runAdmin(t, admin, costReport+" -o csv", "\nt00,", succeeded)
}

func TestDeletionWaitsForAMajority(t *testing.T) { simulated.Run(t, testDeletionWaitsForAMajority) }

func testDeletionWaitsForAMajority(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Cells:   map[string]int{pool: 1, "cell-b": 1, "cell-c": 1},
		Tenants: []string{"b", "c"}, Placed: map[string]string{"b": "cell-b", "c": "cell-c"},
	})
	admin, leader := c.ClientConfig("admin"), c.MustLead("")
	var followers []*harness.Agent
	for _, a := range c.Agents(launch.RoleControl) {
		if a != leader {
			a.SetDisk(a.DiskUsed() + 400<<20)
			followers = append(followers, a)
		}
	}

	startEcho(t, c)
	for _, tenant := range []string{"b", "c"} {
		runAdmin(t, c.ClientConfig(tenant), "job submit echo --wait", succeeded)
		c.CLI(nil, "tenant", "delete", tenant, "--yes")
	}
	runAdmin(t, admin, "cell delete cell-b --yes", "1 of 3", "the disk is nearly full", "exit status 4")
	runAdmin(t, admin, "cell delete cell-b --yes --wait --wait-timeout 5s", "1 of 3", "timed out")

	// The way out needs no follower.
	c.Replicas("cell-b")[0].Process.Kill()
	runAdmin(t, admin, "cell delete cell-b --yes", succeeded)

	followers[0].Process.Pause()
	defer followers[0].Process.Resume()
	time.AfterFunc(8*time.Second, func() { followers[1].SetDisk(0) })
	runAdmin(t, admin, "cell delete cell-c --yes --wait --wait-timeout 1m", succeeded)
}

func TestALostCellsLastSecondsAreNamed(t *testing.T) {
	simulated.Run(t, testALostCellsLastSecondsAreNamed)
}

func testALostCellsLastSecondsAreNamed(t *testing.T) {
	c := startFilledPool(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1},
	}, 1)
	admin, target := c.ClientConfig("admin"), " --target "+t.TempDir()
	runAdmin(t, admin, "backup create"+target, succeeded)

	c.Replicas(pool)[0].Process.Kill()
	runAdmin(t, admin, "backup restore --resume --yes --into cell-b --cell "+pool+target, succeeded)
	for _, format := range []string{"table", "csv"} {
		runAdmin(t, admin, costReport+" -o "+format, pool+" was lost", succeeded)
	}
}

func TestARetiredCellsRecordsAreEvictedLast(t *testing.T) {
	simulated.Run(t, testARetiredCellsRecordsAreEvictedLast)
}

func testARetiredCellsRecordsAreEvictedLast(t *testing.T) {
	m := plantDays(t, harness.ClusterConfig{Cells: map[string]int{pool: 1, "cell-b": 1}}, 1)
	for name, count := range map[string]int{pool: 1200, "cell-b": 300} {
		var tenants []string
		for i := range count {
			tenants = append(tenants, fmt.Sprintf("%s-%0100d", name, i))
		}
		plantHours(t, filepath.Join(m.Dir(m.Replicas(name)[0].Name), "cell"),
			m.to.Add(-24*time.Hour), m.to, tenants...)
	}
	m.launchAll()
	m.run("cell delete cell-b --yes", succeeded)
	m.want = m.reports()

	m.survives("a restart with a lower limit", func() {
		for _, a := range m.Agents("") {
			a.Process.Kill()
		}

		// The first agent has no quorum, and so knows no cells. Later, no cell responds.
		for _, a := range m.Agents(launch.RoleControl) {
			a.Env = append(a.Env, "FAIRLEAD_AGENT_LIMITS_COST_COPIES_BYTES_MAX=4MiB")
			a.Launch()
			harness.Pause(t, 10*time.Second)
		}
		m.Replicas(pool)[0].Launch()
		m.Agent("gateway-1").Launch()
		harness.Pause(t, 2*time.Minute)
	})
	m.run("status", "cost records", "cost-copies-bytes-max")
}

func TestAnHourIsBilledByItsWorkers(t *testing.T) { simulated.Run(t, testAnHourIsBilledByItsWorkers) }

func testAnHourIsBilledByItsWorkers(t *testing.T) {
	if !harness.Simulated(t) {
		t.Skip("it must stay within one hour")
	}
	c := startFilledPool(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1},
	}, 1)
	const apart = pool + " divides its own idle time"

	// The pinned worker counts, although it has far fewer slots.
	pinned := startEcho(t, c, "--cell", pool, "--slots", "1")
	startEcho(t, c, "--slots", "16")
	harness.Pause(t, 20*time.Second)
	runAdmin(t, c.ClientConfig("admin"), costReport, apart)

	pinned.Terminate(drainTimeout)
	harness.Pause(t, time.Minute)
	if got := runAdmin(t, c.ClientConfig("admin"), costReport, succeeded); strings.Contains(got, apart) {
		t.Errorf("a cell with shared workers is billed apart:\n%s", got)
	}
}
