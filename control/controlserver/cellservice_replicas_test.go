package controlserver

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/control/command"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestNewCellWaitsForThreeAgents(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		want := func(phase pb.CellPhase, missing int32) {
			t.Helper()
			c.advance(5 * time.Second)
			resp, err := c.CellService().GetCell(c.ctx, &pb.GetCellRequest{Name: "east"})
			got := resp.GetCell()
			if err != nil || got.GetReplicas() != 3 || got.GetPhase() != phase ||
				got.GetMissingAgents() != missing {
				t.Fatalf("got %v, %v; want 3 replicas, %v and %d missing", got, err, phase, missing)
			}
		}

		c.register(command.RoleCell, "east-a", "east")
		if _, err := c.CellService().CreateCell(c.ctx, &pb.CreateCellRequest{Name: "east"}); err != nil {
			t.Fatal(err)
		}
		want(pb.CellPhase_CELL_PHASE_FORMING, 2)

		_, err := c.Tenants().CreateTenant(c.ctx, &pb.CreateTenantRequest{Id: "acme"})
		if err == nil || !strings.Contains(err.Error(), "fairlead cell get east") {
			t.Errorf("creating a tenant: %v", err)
		}

		c.register(command.RoleCell, "east-b", "east")
		c.register(command.RoleCell, "east-c", "east")
		want(pb.CellPhase_CELL_PHASE_OPEN, 0)
	})
}
