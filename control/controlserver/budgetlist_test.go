package controlserver

import (
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestBudgetListReachesTheCell(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		east := c.openCell("east", 100, nil)
		c.tenantIn("ash", nil)
		plan := &pb.CreatePlanRequest{Id: "free", Settings: map[string]string{"budgets": "sms, db"}}
		for _, id := range []string{"db", "sms"} {
			_, err := c.Plans().CreatePlan(c.ctx, plan)
			if err == nil || !strings.Contains(err.Error(), id+", which is not a budget") {
				t.Errorf("a list before the budget %s exists: %v", id, err)
			}
			_, err = c.Budgets().CreateBudget(c.ctx,
				&pb.CreateBudgetRequest{Id: id, Limit: "5"})
			if err != nil {
				t.Fatal(err)
			}
		}
		_, err := c.Tenants().UpdateTenant(c.ctx,
			&pb.UpdateTenantRequest{Id: "ash", Inherit: []string{"all"}})
		if err != nil {
			t.Errorf("inheriting all settings: %v", err)
		}
		if _, err := c.Plans().CreatePlan(c.ctx, plan); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			req  *pb.UpdateTenantRequest
			want string
		}{
			{&pb.UpdateTenantRequest{Plan: new("free")}, "db,sms"},
			{&pb.UpdateTenantRequest{Budgets: new("none")}, "none"},
			{&pb.UpdateTenantRequest{Budgets: new("all")}, ""},
			{&pb.UpdateTenantRequest{Inherit: []string{"budgets"}}, "db,sms"},
		} {
			step.req.Id = "ash"
			a, err := c.Tenants().UpdateTenant(c.ctx, step.req)
			if got := east.tenant("ash").GetBudgets(); got != step.want ||
				a.GetTenant().GetBudgets() != step.want {
				t.Errorf("after %v the cell has %q: %v, %v", step.req, got, a, err)
			}
		}
	})
}
