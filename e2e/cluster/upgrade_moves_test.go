package cluster

import (
	"context"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A tenant under load moves back to back from a released cell to a cell that has replicas of both
// releases, and returns. No call fails, and no job is lost or finished twice.
func TestAutomaticMoveBetweenReleases(t *testing.T) {
	harness.NeedCluster(t)
	released := harness.Released(t)
	t.Parallel() // after the build, which would starve another cluster
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 3}, Tenants: []string{"acme"},
		Placed:         map[string]string{"acme": pool},
		Binaries:       map[string]string{"cell-a-1": released, "cell-b-3": released},
		BootstrapFlags: []string{"--upgrade=false"},
	})
	c.CLI(nil, "tenant", "update", "acme", "--anywhere")
	load := startLoad(t, c, "acme", pool, 11, 1, 1)
	load.addWorkers(t, c, "cell-b", 1)

	m := newMigrator(t, c, "acme")
	m.retry("start a migration", func(ctx context.Context) error {
		_, err := m.client.StartMigration(ctx, &pb.StartMigrationRequest{
			Tenant: "acme", Target: "cell-b", Reason: "rebalance", Options: shortCanary(),
		})
		return err
	})
	m.cutOver()
	m.act(pb.MigrationAction_MIGRATION_ACTION_REVERSE)
	m.awaitState(pb.MigrationState_MIGRATION_STATE_ROLLED_BACK)

	if failed := load.errs.Load(); failed != 0 {
		t.Errorf("%d of %d calls failed", failed, load.calls.Load())
	}
	load.finish(t)
}
