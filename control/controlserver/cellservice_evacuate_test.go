package controlserver

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func TestRepeatedEvacuationResumesHeldMoves(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("east", 100, nil)
		c.tenantIn("slow", nil)
		c.tenantIn("paused", nil)
		c.openCell("west", 100, nil)
		c.wantEvacuation(false, 2)

		r, err := c.leading()
		if err != nil {
			t.Fatal(err)
		}
		for tenant, kind := range map[cell.TenantID]migrate.HoldKind{
			"slow": migrate.HoldFences, "paused": migrate.HoldOperator,
		} {
			m, _ := c.machine.View().MigrationOf(tenant)
			hold := migrate.Event{Kind: migrate.EventHold, Attempt: m.Attempt, Why: kind.Text("a test")}
			if _, err := r.moves.Propose(c.ctx, m.ID, m.Generation, hold); err != nil {
				t.Fatal(err)
			}
		}

		for _, step := range []struct {
			dryRun        bool
			resumed, held int64
		}{{true, 1, 2}, {false, 1, 1}, {false, 0, 1}} {
			got, err := c.CellService().EvacuateCell(c.ctx,
				&pb.EvacuateCellRequest{Name: "east", DryRun: step.dryRun})
			if err != nil || got.GetResumed() != step.resumed ||
				got.GetCell().GetEvacuation().GetTenantsHeld() != step.held {
				t.Fatalf("%+v: got %v, %v", step, got, err)
			}
		}
	})
}

func TestEvacuationRejectsABadWindow(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("east", 100, nil)
		for _, window := range []time.Duration{-time.Hour, 0, time.Millisecond, migrate.RollbackWindowMax + 1} {
			_, err := c.CellService().EvacuateCell(c.ctx, &pb.EvacuateCellRequest{
				Name: "east", DryRun: true, RollbackWindow: durationpb.New(window),
			})
			if rejection.From(err).GetField() != "rollback_window" {
				t.Errorf("a window of %v gives the error %v", window, err)
			}
		}
	})
}
