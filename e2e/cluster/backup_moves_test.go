package cluster

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// movingTenants is more than a restore lists, and more than start to move at once.
const movingTenants, movingJobs = 24, 4

// evacuationBackup is a cluster whose pool was backed up while it was evacuated.
type evacuationBackup struct {
	*harness.Cluster

	admin  client.Config
	bucket string
	id     string // of a backup during which tenants moved
}

// startSlowBucket is like startBucket, but the bucket takes a while to store one cell's snapshot.
func startSlowBucket(t *testing.T, slowCell string) string {
	t.Helper()
	objects := s3mem.New()
	if err := objects.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}

	bucket := gofakes3.New(objects).Server()
	server := harness.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, backup.CellFile(slowCell)) {
			_ = client.Pause(r.Context(), 2*time.Second)
		}
		bucket.ServeHTTP(w, r)
	}))
	return "s3://backups/prod?endpoint=" + server.URL
}

// backUpEvacuation evacuates the pool into another cell, and takes backups until tenants have moved
// during one. Cells are saved in the order of their names.
func backUpEvacuation(t *testing.T, into string) evacuationBackup {
	t.Helper()
	e := evacuationBackup{bucket: startSlowBucket(t, into)}
	e.Cluster = startFilledPool(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, into: 1, "unused": 1},
		Each: backUpTo(e.bucket),
	}, movingTenants)
	e.admin = e.ClientConfig("admin")
	for i := range movingTenants {
		submitBackupJobs(t, e.Client(fmt.Sprintf("t%02d", i)), 0, movingJobs)
	}

	// Otherwise the first scheduled backup may run now, and delay ours until all tenants have moved.
	createBackup(t, e.admin)

	e.CLI(nil, "cell", "cordon", "unused")
	e.CLI(nil, "cell", "evacuate", pool, "--yes", "--rollback-window", "1s")
	harness.Eventually(t, moveTimeout, "tenants move during a backup", func() bool {
		b := createBackup(t, e.admin) // which fails if the backup is partial
		e.id = b.GetId()
		return b.GetFormat() == backup.FormatSearch
	})
	e.CLI(nil, "cell", "uncordon", "unused")
	return e
}

// finish waits until the pool has no copy of any tenant.
func (e evacuationBackup) finish(t *testing.T) {
	t.Helper()
	e.CLI(nil, "cell", "cordon", "unused")
	runAdmin(t, e.admin, "cell delete --yes --wait --wait-timeout 10m "+pool, succeeded)
	e.CLI(nil, "cell", "uncordon", "unused")
}

func (e evacuationBackup) wantEveryJob(t *testing.T) {
	t.Helper()
	for i := range movingTenants {
		wantServed(t, e.Client(fmt.Sprintf("t%02d", i)), movingJobs)
	}
}

func TestEvacuationBackupRestoresTheCluster(t *testing.T) {
	for _, into := range []string{"before-the-pool", restoreCell} {
		t.Run(into, func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				e := backUpEvacuation(t, into)
				loseDisks(t, e.Cluster, e.Agents(""))
				e.Bootstrap()

				got := runAdmin(t, e.admin, "backup restore --resume --all --yes "+e.id, "TENANTS", succeeded)
				if strings.Contains(got, "t07") {
					t.Errorf("the restore lists every tenant:\n%s", got)
				}
				e.wantEveryJob(t)
				runAdmin(t, e.admin, "backup restore --resume --all --yes -o wide "+e.id, "t07", succeeded)
			})
		})
	}
}

func TestEvacuationBackupRestoresEitherCell(t *testing.T) {
	for _, lost := range []string{pool, restoreCell} {
		t.Run(lost, func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				e := backUpEvacuation(t, restoreCell)
				loseDisks(t, e.Cluster, e.Replicas(lost))
				runAdmin(t, e.admin, "backup restore --resume --yes --cell "+lost+" "+e.id, succeeded)
				e.wantEveryJob(t)
			})
		})
	}
}

// The source is gone, so its file is the only copy of the tenants that moved.
func TestEvacuationBackupOutlivesTheSource(t *testing.T) {
	simulated.Run(t, testEvacuationBackupOutlivesTheSource)
}

func testEvacuationBackupOutlivesTheSource(t *testing.T) {
	e := backUpEvacuation(t, restoreCell)
	e.finish(t)
	e.Replicas(restoreCell)[0].Process.Kill()
	harness.Eventually(t, moveTimeout, "the cell is shown as down", func() bool {
		return strings.Contains(runAdmin(t, e.admin, "cell get "+restoreCell), "DOWN")
	})
	runAdmin(t, e.admin, "cell get "+restoreCell, "0 of 1", "backup restore --cell "+restoreCell, succeeded)

	harness.Eventually(t, moveTimeout, "the cell is abandoned", func() bool {
		return strings.HasSuffix(runAdmin(t, e.admin, "cell abandon --keep-tenants --yes "+restoreCell),
			succeeded)
	})
	const unserved, next = "24 tenants are not served", "backup restore --cell " + restoreCell
	runAdmin(t, e.admin, "status", unserved, next, "exit status 3")
	runAdmin(t, e.admin, "status -o json", unserved, next, "exit status 3")
	runAdmin(t, e.admin, "status --cell unused", unserved, succeeded)
	runAdmin(t, e.admin, "top", unserved, next)

	runAdmin(t, e.admin, next+" --into unused --yes "+e.id, succeeded)
	e.wantEveryJob(t)
	runAdmin(t, e.admin, "status", succeeded)
}

// The last release cannot read a control plane of a higher feature level. It must then leave the
// restore to this release.
func TestReleasedCommandRestoresAllOrNothing(t *testing.T) {
	harness.NeedCluster(t)
	released := harness.Released(t)
	e := backUpEvacuation(t, restoreCell)
	loseDisks(t, e.Cluster, e.Agents(""))
	e.Bootstrap()

	const want = "is from a later release"
	for _, args := range [][]string{nil, {"--target", e.bucket}} {
		cmd := adminCommand(t, e.admin, append([]string{"backup", "restore", "--all", "--yes"}, args...)...)
		cmd.Path = released
		out, err := cmd.CombinedOutput()
		t.Logf("%v: %s", err, out)
		if err == nil {
			e.wantEveryJob(t)
			return
		}
		if !strings.Contains(string(out), want) {
			t.Errorf("the released command ended with %v, want an error that says %q", err, want)
		}
	}

	runAdmin(t, e.admin, "backup restore --resume --all --yes", succeeded)
	e.wantEveryJob(t)
}

// The restore was interrupted after it had rebuilt the cell, which therefore responds.
func TestStatusReportsAnInterruptedRestore(t *testing.T) {
	simulated.Run(t, testStatusReportsAnInterruptedRestore)
}

func testStatusReportsAnInterruptedRestore(t *testing.T) {
	c, admin := startBackedUp(t, 1)
	loseDisks(t, c, c.Replicas(pool))
	harness.Eventually(t, moveTimeout, "the cell is abandoned", func() bool {
		return strings.HasSuffix(runAdmin(t, admin, "cell abandon --keep-tenants --yes "+pool), succeeded)
	})

	conn := c.Conn("admin")
	restores := fairleadv1connect.NewRestoreServiceClient(conn.HTTP, conn.URL, conn.Options...)
	harness.Eventually(t, moveTimeout, "the cell is rebuilt", func() bool {
		resp, _ := restores.RebuildCell(t.Context(), &fairleadv1.RebuildCellRequest{Name: pool})
		return resp.GetServing()
	})

	const next = "backup restore --cell " + pool
	runAdmin(t, admin, "status", "1 tenant is not served: "+pool+" was rebuilt", next, "exit status 3")
	runAdmin(t, admin, next+" --yes", succeeded)
	wantServed(t, c.Client("acme"), backedUpJobs)
	runAdmin(t, admin, "status", succeeded)
}
