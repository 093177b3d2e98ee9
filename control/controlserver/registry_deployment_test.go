package controlserver

import (
	"bytes"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/control/command"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func (c *cluster) deploy(req *pb.BootstrapRequest) (*pb.BootstrapResponse, error) {
	req.AdminKeyHash = bytes.Repeat([]byte{7}, 32)
	req.Voters = append(req.Voters, &pb.Peer{Name: "control-1"})
	return c.Registry().Bootstrap(asPeer(c.t.Context(), command.RoleControl, "bootstrap", ""), req)
}

func TestDeploymentMustFitTheCluster(t *testing.T) {
	type cells = []*pb.CreateCellRequest
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("east", 100, nil)
		east := &pb.CreateCellRequest{Name: "east", Replicas: 3}
		west := &pb.CreateCellRequest{Name: "west", Replicas: 3}

		for _, dryRun := range []bool{true, false, false} {
			_, err := c.deploy(&pb.BootstrapRequest{Cells: cells{east, west}, DryRun: dryRun})
			grown, _ := c.machine.View().Cell("east")
			_, created := c.machine.View().Cell("west")
			if err != nil || created == dryRun || (grown.Replicas == 3) == dryRun {
				t.Errorf("dry run %v: created %v, %d replicas, %v", dryRun, created, grown.Replicas, err)
			}
		}
		if _, err := c.deploy(&pb.BootstrapRequest{Cells: cells{east}}); err != nil {
			t.Errorf("a cell that never formed cannot be withdrawn: %v", err)
		}

		dedicated := pb.CellKind_CELL_KIND_DEDICATED
		for want, req := range map[string]*pb.BootstrapRequest{
			"leaves out the cell east": {Cells: cells{west}},
			"cannot shrink":            {Cells: cells{{Name: "east", Replicas: 1}}, DryRun: true},
			"kind cannot change":       {Cells: cells{{Name: "east", Replicas: 3, Kind: dedicated}}},
			"the deployment has 3":     {Voters: []*pb.Peer{{}, {}}, DryRun: true},
			"worker_key_hash":          {WorkerKeyHash: []byte{1}},
		} {
			if _, err := c.deploy(req); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		}
	})
}

func TestOnlyANewClusterAddsTheWorkersKey(t *testing.T) {
	wantUnknown := func(c *cluster, want bool) {
		c.t.Helper()
		resp, err := c.deploy(&pb.BootstrapRequest{WorkerKeyHash: bytes.Repeat([]byte{8}, 32)})
		if err != nil || resp.GetWorkerKeyUnknown() != want {
			c.t.Errorf("got %v, %v", resp, err)
		}
	}

	inCluster(t, func(t *testing.T, c *cluster) {
		wantUnknown(c, false)
		c.openCell("east", 100, nil)
		wantUnknown(c, false)
		_, err := c.Keys().RevokeKey(c.ctx, &pb.RevokeKeyRequest{Id: string(FirstWorkerKey)})
		if err != nil {
			t.Fatal(err)
		}
		wantUnknown(c, true)
	})
	inCluster(t, func(_ *testing.T, c *cluster) {
		c.openCell("east", 100, nil)
		wantUnknown(c, true)
	})
}
