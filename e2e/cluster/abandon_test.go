package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const lostJobs = 20

// newAbandonFixture returns a cluster whose pool is about to be lost, with a backup of the pool.
// Tenant acme is being copied out of the pool, and globex stays in it. Each has lostJobs jobs.
func newAbandonFixture(t *testing.T) *restoreFixture {
	t.Helper()
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, restoreCell: 1},
		Tenants: []string{"acme", "globex"},
		Placed:  map[string]string{"acme": pool, "globex": pool},
	})
	r := &restoreFixture{Cluster: c, t: t, file: filepath.Join(t.TempDir(), "pool.snap")}
	c.CLI(nil, "tenant", "update", "acme", "--cell", "")
	jobs := make([]client.Job, lostJobs)
	for i := range jobs {
		jobs[i] = client.Job{Operation: operation, Class: cell.Classes()[i%2], Delay: time.Hour}
	}
	for _, tenant := range []string{"acme", "globex"} {
		if _, err := c.Client(tenant).SubmitAll(t.Context(), jobs); err != nil {
			t.Fatal(err)
		}
	}
	c.CLI(nil, "migrate", "start", "--tenant", "acme", "--to-cell", restoreCell, "--manual")
	newMigrator(t, c, "acme").awaitState(fairleadv1.MigrationState_MIGRATION_STATE_READY)
	c.CLI(nil, "cluster", "snapshot", "save", r.file, "--cell", pool)
	return r
}

func (r *restoreFixture) try(args ...string) string { return fmt.Sprint(r.TryCLI(nil, args...)) }

// abandon abandons a cell as soon as the control plane considers it down.
func (r *restoreFixture) abandon(name string) {
	r.t.Helper()
	var output string
	harness.Eventually(r.t, moveTimeout, "the cell can be abandoned", func() bool {
		harness.Pause(r.t, 250*time.Millisecond)
		output = r.try("cell", "abandon", name, "--yes")
		return !strings.Contains(output, "may be alive")
	})
	r.want(output, "is abandoned.\n<nil>")
}

func TestAbandonTheTargetInTheRollbackWindow(t *testing.T) {
	simulated.Run(t, testAbandonTheTargetInTheRollbackWindow)
}

func testAbandonTheTargetInTheRollbackWindow(t *testing.T) {
	r := newAbandonFixture(t)
	m := newMigrator(t, r.Cluster, "acme")
	m.undo()
	m.start(restoreCell)
	m.cutOver()
	r.Replicas(restoreCell)[0].Process.Kill()
	r.want(r.try("migrate", "reverse", "--tenant", "acme", "--yes"),
		"exit status 4", "cell abandon")
	r.abandon(restoreCell)
	m.awaitState(fairleadv1.MigrationState_MIGRATION_STATE_ROLLED_BACK)
	if _, err := r.Client("acme").Submit(t.Context(), backupJob(0)); err != nil {
		t.Fatal(err)
	}
	r.wantJobs("acme", lostJobs+1)
	r.CLI(nil, "cell", "delete", restoreCell, "--yes")
}

func TestAbandonWithoutABackup(t *testing.T) { simulated.Run(t, testAbandonWithoutABackup) }

func testAbandonWithoutABackup(t *testing.T) {
	r := newAbandonFixture(t)
	r.want(r.try("cell", "abandon", pool, "--yes"), "exit status 4", "may be alive")
	lost := r.Replicas(pool)[0]
	lost.Process.Kill()
	r.want(r.try("placement", "check"), "exit status 1", "cell_down")
	r.want(r.try("migrate", "abort", "--tenant", "acme"), "exit status 4", "cell abandon")
	r.abandon(pool)
	r.wantJobs("acme", lostJobs)
	r.wantJobs("globex", 0)

	// A tenant that has not been used since can still be restored.
	r.want(r.restore("--lost", pool, "--tenant", "globex"), "restored\n<nil>")
	r.wantJobs("globex", lostJobs)

	lost.Launch()
	harness.Eventually(t, moveTimeout, "the returning agent is fenced", func() bool {
		_, err := os.Stat(filepath.Join(r.Dir(lost.Name), "abandoned"))
		return err == nil
	})
	if leader, err := r.Leader(pool); err == nil && leader != nil {
		t.Errorf("%s leads the abandoned cell", leader.Name)
	}
}

func TestRestoreAbandonsTheSourceOfAMigration(t *testing.T) {
	simulated.Run(t, testRestoreAbandonsTheSourceOfAMigration)
}

func testRestoreAbandonsTheSourceOfAMigration(t *testing.T) {
	r := newAbandonFixture(t)
	r.CLI(nil, "tenant", "update", "globex", "--cell", "")
	r.Replicas(pool)[0].Process.Kill()
	r.wantRestoredFromTheFile()
}

// A cell counts as lost after some silence, which may be reached between any two calls of a command.
func TestRestoreWhileTheCellIsBeingMissed(t *testing.T) {
	const latency = 250 * time.Millisecond
	for calls := range 10 {
		t.Run(fmt.Sprint(calls), func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				r := newAbandonFixture(t)
				r.CLI(nil, "tenant", "update", "globex", "--cell", "")
				r.Replicas(pool)[0].Process.Kill()
				r.Agents(launch.RoleControl)[0].Host.Delay(latency)
				harness.Pause(t, time.Duration(calls)*2*latency)
				r.wantRestoredFromTheFile()
			})
		})
	}
}

// wantRestoredFromTheFile restores the lost pool, whose backup replaces the copy of acme.
func (r *restoreFixture) wantRestoredFromTheFile() {
	t := r.t
	r.want(r.restoreOnceCellIsDown("--lost", pool), "restored\n<nil>")
	r.wantJobs("acme", lostJobs)
	r.wantJobs("globex", lostJobs)
	newMigrator(t, r.Cluster, "acme").awaitState(fairleadv1.MigrationState_MIGRATION_STATE_ABORTED)
	if cells := r.CLI(nil, "cell", "list", "-o", "name"); cells != restoreCell+"\n" {
		t.Errorf("the cells are %q", cells)
	}
}

// The control plane must know of a new cell's logs before any heartbeat is due. Otherwise it would
// replace lost logs with empty ones, and the cell would serve as if it had never had a job.
func TestNewCellThatLosesItsDisksStaysDown(t *testing.T) {
	t.Parallel()
	simulated.Test(t, func(t *testing.T) {
		c := harness.NewCluster(t, harness.ClusterConfig{Control: 1, Cells: map[string]int{pool: 3}})
		for _, a := range c.Agents("") {
			a.Launch()
		}
		c.Bootstrap()
		harness.Pause(t, 10*time.Second) // all agents have registered

		logBytes := func(a *harness.Agent) int64 {
			return harness.DirectoryBytes(filepath.Join(c.Dir(a.Name), "cell"))
		}
		empty := logBytes(c.Replicas(pool)[0])
		c.CLI(nil, "cell", "create", pool, "--replicas", "3")
		for _, a := range c.Replicas(pool) {
			harness.Eventually(t, moveTimeout, "the log is open", func() bool {
				return logBytes(a) > empty
			})
		}
		harness.Pause(t, 100*time.Millisecond)
		loseDisks(t, c, c.Replicas(pool))

		harness.Pause(t, 20*time.Second)
		if leader, err := c.Leader(pool); err == nil {
			t.Errorf("%s leads an empty cell", leader.Name)
		}
	})
}
