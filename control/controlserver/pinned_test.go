package controlserver

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/migrate"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestPlanMigrationReportsAPin(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.moves()
		c.tenantIn("oak", &fairleadv1.PlacementRules{Cell: "east"})
		for tenant, want := range map[string]bool{"ash": false, "oak": true} {
			p, err := c.Migrations().PlanMigration(c.ctx,
				&fairleadv1.PlanMigrationRequest{Tenant: tenant, Target: "west"})
			got := strings.Contains(strings.Join(p.GetBlockers(), "\n"),
				"placement rules exclude west")
			if err != nil || got != want {
				t.Errorf("%s: blockers %q, error %v", tenant, p.GetBlockers(), err)
			}
		}
	})
}

func TestRestoreRemovesAPinToTheLostCell(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.moves()
		c.tenantIn("oak", &fairleadv1.PlacementRules{Cell: "east", Apart: "rivals"})
		prepare := func(dryRun, wantOK bool, wantPin cell.ID) {
			t.Helper()
			_, err := restoreService{c.Server}.prepare(c.ctx, &fairleadv1.BeginRestoreRequest{
				Spec:   &fairleadv1.RestoreSpec{Tenant: "oak", Cell: "west", LostCell: "east"},
				DryRun: dryRun,
			}, migrate.RestoreEmpty)
			oak, _ := c.machine.View().Tenant("oak")
			if (err == nil) != wantOK || oak.Rules.Cell != wantPin || oak.Rules.Apart != "rivals" {
				t.Errorf("dry run %t: rules %+v, error %v", dryRun, oak.Rules, err)
			}
		}
		prepare(false, false, "east") // the cell is alive
		c.kill("east")
		c.advance(15 * time.Second)
		prepare(true, true, "east")
		prepare(false, true, "")
	})
}
