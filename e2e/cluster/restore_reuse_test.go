package cluster

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

func TestRestoreWhereATenantWasDeleted(t *testing.T) {
	simulated.Run(t, testRestoreWhereATenantWasDeleted)
}

// acme is restored from the backup. hooli is newer than the backup, and starts empty.
func testRestoreWhereATenantWasDeleted(t *testing.T) {
	c := startFilledPool(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1},
	}, 1)
	admin, target := c.ClientConfig("admin"), " --target "+t.TempDir()
	reuse := func(tenant string) {
		c.CLI(nil, "tenant", "create", tenant, "--cell", "cell-b")
		c.CLI(nil, "tenant", "delete", tenant, "--yes")
		harness.Pause(t, 5*time.Second)
		c.CLI(nil, "tenant", "create", tenant, "--cell", pool)
	}

	reuse("acme")
	submitBackupJobs(t, c.Client("t00"), 0, 2)
	runAdmin(t, admin, "backup create"+target, succeeded)
	reuse("hooli")

	c.Replicas(pool)[0].Process.Kill()
	runAdmin(t, admin, "backup restore --resume --yes --into cell-b --cell "+pool+target,
		"started empty", "Deleted "+pool, succeeded)
	wantServed(t, c.Client("t00"), 2)
	for _, tenant := range []string{"acme", "hooli"} {
		runAdmin(t, admin, "job list --tenant "+tenant, succeeded)
	}
}
