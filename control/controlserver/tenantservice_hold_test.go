package controlserver

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func TestAHoldNeedsItsLevel(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		east := c.openCell("east", 100, nil)
		c.tenantIn("acme", nil)
		// A restore would put the flag of a hold into the tenant's pauses.
		pauseHolds := func() bool {
			call, err := c.newRestoreCall(&pb.RestoreSpec{Tenant: "acme", Cell: "east"},
				migrate.RestoreEmpty)
			if err != nil {
				t.Fatal(err)
			}
			return call.jobsSaved != 0
		}

		index := c.machine.View().Index()
		_, errHold := c.Tenants().HoldAllTenants(c.ctx, &pb.HoldAllTenantsRequest{})
		_, errLift := c.Tenants().ResumeTenant(c.ctx, &pb.ResumeTenantRequest{Id: "acme", HoldOnly: true})
		c.check(c.Tenants().ResumeAllTenants(c.ctx, &pb.ResumeAllTenantsRequest{}))
		for _, err := range []error{errHold, errLift} {
			if rejection.From(err).GetReason() != reasonLevel {
				t.Errorf("at the minimum level: got %v, want a level error", err)
			}
		}
		if c.machine.View().Index() != index || pauseHolds() {
			t.Errorf("the last release cannot read a %v, a %v or a restore's hold",
				command.Type(82), command.Type(83))
		}

		c.check(c.Cluster().SetFeatureLevel(c.ctx, &pb.SetFeatureLevelRequest{Level: cell.Level16}))
		c.check(c.Tenants().HoldAllTenants(c.ctx, &pb.HoldAllTenantsRequest{}))
		c.tenantIn("later", nil)
		for _, id := range []cell.TenantID{"acme", "later"} {
			if pauses := east.tenant(id).GetPauses(); len(pauses) != 1 || !pauses[0].GetHold() {
				t.Errorf("the cell has %v for %s, want a hold", pauses, id)
			}
		}

		c.check(c.Tenants().ResumeAllTenants(c.ctx, &pb.ResumeAllTenantsRequest{}))
		if east.pausedTenants() > 0 || c.machine.View().OnHold() != (state.OnHold{}) || !pauseHolds() {
			t.Errorf("after the hold: %d tenants are paused", east.pausedTenants())
		}
	})
}
