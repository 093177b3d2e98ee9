package cluster

import (
	"context"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// A cell is evacuated under load. Its tenant moves to a cell with free capacity, and no caller is
// affected.
func TestEvacuation(t *testing.T) { simulated.Run(t, testEvacuation) }

func testEvacuation(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Cells: map[string]int{pool: 1, "cell-b": 1}, Tenants: []string{"acme"}, Env: fastWipeEnv(),
	})
	conn := c.Conn("admin")
	placements := fairleadv1connect.NewPlacementServiceClient(conn.HTTP, conn.URL, conn.Options...)
	home := cellOf(t, placements, "acme")
	other := pool
	if home == pool {
		other = "cell-b"
	}
	l := startLoad(t, c, "acme", home, 9, 2, 2)
	l.addWorkers(t, c, other, 2)
	const before = 20
	harness.Eventually(t, moveTimeout, "jobs are submitted", func() bool {
		return l.calls.Load() > before
	})

	m := newMigrator(t, c, "acme")
	cells := fairleadv1connect.NewCellServiceClient(conn.HTTP, conn.URL, conn.Options...)
	m.retry("evacuate "+home, func(ctx context.Context) error {
		_, err := cells.EvacuateCell(ctx, &fairleadv1.EvacuateCellRequest{Name: home})
		return err
	})
	m.awaitState(fairleadv1.MigrationState_MIGRATION_STATE_CUT_OVER,
		fairleadv1.MigrationState_MIGRATION_STATE_RELEASED)
	if now := cellOf(t, placements, "acme"); now != other {
		t.Errorf("acme is in %s, want %s", now, other)
	}
	if failed := l.errs.Load(); failed != 0 {
		t.Errorf("%d of %d calls failed", failed, l.calls.Load())
	}
	l.finish(t)
}

// The second evacuation closes the target of the first, whose tenant goes to a third cell instead.
func TestTwoEvacuationsInARow(t *testing.T) { simulated.Run(t, testTwoEvacuationsInARow) }

func testTwoEvacuationsInARow(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Cells:   map[string]int{pool: 1, "cell-b": 1, "cell-c": 1},
		Tenants: []string{"acme"}, Env: fastWipeEnv(),
	})
	conn := c.Conn("admin")
	placements := fairleadv1connect.NewPlacementServiceClient(conn.HTTP, conn.URL, conn.Options...)
	cells := fairleadv1connect.NewCellServiceClient(conn.HTTP, conn.URL, conn.Options...)
	m := newMigrator(t, c, "acme")
	evacuate := func(name string) (resp *fairleadv1.EvacuateCellResponse) {
		m.retry("evacuate "+name, func(ctx context.Context) (err error) {
			resp, err = cells.EvacuateCell(ctx, &fairleadv1.EvacuateCellRequest{Name: name})
			return err
		})
		return resp
	}

	first := cellOf(t, placements, "acme")
	decisions := evacuate(first).GetPlan().GetDecisions()
	if len(decisions) != 1 {
		t.Fatalf("the plan has the decisions %v, want one", decisions)
	}
	second := decisions[0].GetTarget()
	evacuate(second)

	harness.Eventually(t, moveTimeout, "acme is in the third cell", func() bool {
		now := cellOf(t, placements, "acme")
		return now != first && now != second
	})
}

// cellOf returns the cell of a tenant's interactive lane. It waits through an election.
func cellOf(
	t *testing.T, placements fairleadv1connect.PlacementServiceClient, tenant string,
) string {
	t.Helper()
	var resp *fairleadv1.ShowPlacementResponse
	var err error
	harness.Eventually(t, moveTimeout, "the control plane is available", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
		defer cancel()
		resp, err = placements.ShowPlacement(ctx, &fairleadv1.ShowPlacementRequest{Tenant: tenant})
		return connect.CodeOf(err) != connect.CodeUnavailable
	})

	if err != nil || len(resp.GetAssignments()) == 0 {
		t.Fatalf("looking up the cell of %s: %v, %v", tenant, resp, err)
	}
	return resp.GetAssignments()[0].GetCell()
}

// The cell has no tenants while the last class is still on trial, and may yet return to it.
func TestEvacuationWaitsForEveryClass(t *testing.T) {
	simulated.Run(t, testEvacuationWaitsForEveryClass)
}

func testEvacuationWaitsForEveryClass(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1}, Tenants: []string{"acme"},
	})
	conn := c.Conn("admin")
	placements := fairleadv1connect.NewPlacementServiceClient(conn.HTTP, conn.URL, conn.Options...)
	home := cellOf(t, placements, "acme")
	admin := c.ClientConfig("admin")
	env := []string{
		"FAIRLEAD_ADDR=" + admin.Addr, "FAIRLEAD_TOKEN=" + string(admin.Token),
		"FAIRLEAD_CA_FILE=" + c.CAFile(),
	}

	c.CLI(env, "cell", "evacuate", home, "--yes", "--wait", "--wait-timeout", "3m")

	status := c.CLI(env, "migrate", "status", "acme", "-o", "json")
	if !strings.Contains(status, "MIGRATION_STATE_CUT_OVER") {
		t.Errorf("the wait has ended, but the migration is %s", status)
	}
}
