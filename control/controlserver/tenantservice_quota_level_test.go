package controlserver

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func TestAQuotaOfAResourceNeedsItsLevel(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("east", 100, nil)
		c.tenantIn("acme", nil)
		c.check(c.Plans().CreatePlan(c.ctx, &pb.CreatePlanRequest{Id: "free"}))

		unit := tenancy.QuotaResources.String()
		quotas := []string{"jobs=5,per=day", unit + "=5,per=day"}
		settings := map[string]string{"quotas": quotas[1]}
		store := func() []error {
			_, errCreate := c.Tenants().CreateTenant(c.ctx,
				&pb.CreateTenantRequest{Id: "globex", Quotas: quotas})
			_, errUpdate := c.Tenants().UpdateTenant(c.ctx,
				&pb.UpdateTenantRequest{Id: "acme", Quotas: &pb.QuotaList{Quotas: quotas}})
			_, errPlan := c.Plans().CreatePlan(c.ctx,
				&pb.CreatePlanRequest{Id: "pro", Settings: settings})
			_, errChange := c.Plans().UpdatePlan(c.ctx,
				&pb.UpdatePlanRequest{Id: "free", Settings: settings})
			return []error{errCreate, errUpdate, errPlan, errChange}
		}
		reset := func() error {
			_, err := c.Tenants().ResetQuota(c.ctx, &pb.ResetQuotaRequest{Id: "acme", Unit: unit})
			return err
		}

		index := c.machine.View().Index()
		for i, err := range store() {
			if rejection.From(err).GetReason() != reasonLevel {
				t.Errorf("request %d at the minimum level: got %v, want a level error", i, err)
			}
		}
		if reset() == nil || c.machine.View().Index() != index {
			t.Error("the last release cannot read the unit")
		}

		c.check(c.Cluster().SetFeatureLevel(c.ctx, &pb.SetFeatureLevelRequest{Level: cell.Level16}))
		for i, err := range append(store(), reset()) {
			if err != nil {
				t.Errorf("request %d: %v", i, err)
			}
		}
	})
}
