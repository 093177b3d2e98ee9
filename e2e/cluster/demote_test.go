package cluster

import (
	"context"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// A tenant under load returns from a dedicated cell to the pool, which still has its old epochs,
// and no caller is affected. A tenant that does not fit stays where it is.
func TestDemotion(t *testing.T) { simulated.Run(t, testDemotion) }

func testDemotion(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, dedicated: 1}, Dedicated: []string{dedicated},
		Tenants: []string{"whale"}, Env: fastWipeEnv(),
	})
	whale := startLoad(t, c, "whale", pool, 11, 2, 2)
	whale.addWorkers(t, c, dedicated, 2)
	conn := c.Conn("admin")
	placements := fairleadv1connect.NewPlacementServiceClient(conn.HTTP, conn.URL, conn.Options...)
	m := newMigrator(t, c, "whale")
	m.migrateAndComplete(dedicated)
	before := m.current()

	const need, little, enough = 1, 1, 4 // a pool may be filled to less than three quarters
	m.retry("set the whale's minimum compute", func(ctx context.Context) error {
		_, err := fairleadv1connect.NewTenantServiceClient(conn.HTTP, conn.URL, conn.Options...).
			UpdateTenant(ctx, &fairleadv1.UpdateTenantRequest{
				Id: "whale", Placement: &fairleadv1.PlacementRules{ComputeMin: need},
			})
		return err
	})
	m.setCapacity(pool, little)
	plan, code := m.plan(pool)
	if code != exitBlocked || !strings.Contains(plan, "capacity") ||
		!strings.Contains(plan, "FAIL") {
		t.Errorf("plan for a pool that is too small: exit code %d\n%s", code, plan)
	}
	now := m.current()
	if now.GetId() != before.GetId() || now.GetGeneration() != before.GetGeneration() ||
		cellOf(t, placements, "whale") != dedicated {
		t.Errorf("a blocked plan changed the migration from %v to %v", before, now)
	}
	m.setCapacity(pool, enough)
	if plan, code := m.plan(pool); code != 0 || strings.Contains(plan, "FAIL") ||
		!strings.Contains(plan, "would be filled to") {
		t.Errorf("plan for a pool that is large enough: exit code %d\n%s", code, plan)
	}
	m.migrateAndComplete(pool)
	if home := cellOf(t, placements, "whale"); home != pool {
		t.Errorf("whale is in %s, want the pool", home)
	}
	if failed := whale.errs.Load(); failed != 0 {
		t.Errorf("%d of %d calls failed", failed, whale.calls.Load())
	}
	whale.finish(t)
}

// migrateAndComplete migrates the tenant and completes the migration. It skips the canary, because
// one class has no jobs.
func (m *migrator) migrateAndComplete(target string) {
	m.tb.Helper()
	options := shortCanary()
	options.CanaryJobs = new(int64)
	m.startWith(target, options)
	m.cutOver()
	m.act(fairleadv1.MigrationAction_MIGRATION_ACTION_COMPLETE)
	m.awaitState(fairleadv1.MigrationState_MIGRATION_STATE_RELEASED)
}

// setCapacity sets a cell's tested capacity.
func (m *migrator) setCapacity(cellName string, compute float64) {
	m.tb.Helper()
	conn := m.c.Conn("admin")
	cells := fairleadv1connect.NewCellServiceClient(conn.HTTP, conn.URL, conn.Options...)
	m.retry("set the capacity of "+cellName, func(ctx context.Context) error {
		_, err := cells.UpdateCell(ctx, &fairleadv1.UpdateCellRequest{
			Name: cellName, Capacity: &fairleadv1.Load{Compute: compute},
		})
		return err
	})
}

// exitBlocked is the exit code of a plan that a gate blocks.
const exitBlocked = 3

// plan returns the output and the exit code of fairlead migrate plan.
func (m *migrator) plan(target string) (text string, code int) {
	m.tb.Helper()
	text, err := m.c.TryCLI(nil, "migrate", "plan", "--tenant", m.tenant,
		"--to-cell", target, "-o", "table")
	if code := harness.ExitCode(err); code > 0 {
		return text, code
	}
	if err != nil {
		m.tb.Fatal(err)
	}
	return text, 0
}
