package external

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// TestWhaleLoop floods a tenant, as the manual does, and then only watches. The autopilot must move
// the tenant to the spare, which has workers of its own, and the spare must be free again in the end.
func TestWhaleLoop(t *testing.T) {
	if os.Getenv("FAIRLEAD_WHALE_LOOP") == "" {
		t.Skip("the loop takes up to a quarter of an hour: set FAIRLEAD_WHALE_LOOP=1")
	}
	const whale, spare, returnTimeout = "initech", "cell-d", 20 * time.Minute
	c := newCluster(t)
	c.demandHour = "1s"
	t.Cleanup(c.down)
	c.up()
	c.copyKeys()
	conn, err := client.Dial(c.config("admin.key"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	migrations := rpc.NewMigrationServiceClient(conn.HTTP, conn.URL, conn.Options...)
	cells := rpc.NewCellServiceClient(conn.HTTP, conn.URL, conn.Options...)
	placement := rpc.NewPlacementServiceClient(conn.HTTP, conn.URL, conn.Options...)

	c.flood(whale, 16_000)
	c.eventually("the whale is in the spare", func() bool {
		resp, err := migrations.GetMigration(c.ctx, &pb.GetMigrationRequest{Tenant: whale})
		return err == nil &&
			resp.GetMigration().GetState() == pb.MigrationState_MIGRATION_STATE_CUT_OVER
	})
	cutover := time.Now()
	c.eventually("the spare has pinned workers beside the shared ones", func() bool {
		resp, _ := cells.GetCell(c.ctx, &pb.GetCellRequest{Name: spare}) // empty after a failure
		workers := resp.GetCell().GetWorkers()
		return workers.GetSlotsPinned() > 0 && workers.GetSlotsFloating() > 0
	})

	harness.Eventually(t, returnTimeout, "the spare is free again", func() bool {
		resp, err := placement.GetAutopilot(c.ctx, &pb.GetAutopilotRequest{})
		return err == nil && slices.Contains(resp.GetAutopilot().GetSpares(), spare)
	})
	t.Logf("the spare was free %v after the cutover", time.Since(cutover).Round(time.Second))
	last, err := migrations.GetMigration(c.ctx, &pb.GetMigrationRequest{Tenant: whale})
	if err != nil || last.GetMigration().GetReason() != "return" {
		t.Errorf("the last migration is %v with the error %v, want a return", last, err)
	}
}

func (c *cluster) flood(tenant string, jobs int) {
	c.t.Helper()
	cl, err := client.New(c.config("keys/" + tenant + ".key"))
	if err != nil {
		c.t.Fatal(err)
	}
	defer cl.Close()
	for chunk := range slices.Chunk(slices.Repeat([]client.Job{{Operation: "echo"}}, jobs), 500) {
		if _, err := cl.SubmitAll(c.ctx, chunk); err != nil {
			c.t.Fatal(err)
		}
	}
}
