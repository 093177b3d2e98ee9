package controlserver

import (
	"cmp"
	"testing"

	"github.com/fairlead/fairlead/cell/policy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestNewTenantGetsTheDefaultPlan(t *testing.T) {
	r, ctx := start(t), t.Context()
	r.create(t, "older")
	file, err := policy.Parse("p", []byte(`
organizations: [{id: trials}]
plans: [{id: pro, running_max: 9}, {id: free, default: true, running_max: 3, organization: trials}]`))
	if err := cmp.Or(err, r.ApplyPolicy(ctx, file.Objects)); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		req        *pb.CreateTenantRequest
		plan       string
		runningMax int64
	}{
		{&pb.CreateTenantRequest{Id: "plain"}, "free", 3},
		{&pb.CreateTenantRequest{Id: "named", Plan: "pro"}, "pro", 9},
		{&pb.CreateTenantRequest{Id: "own", RunningMax: 5}, "free", 5},
		{&pb.CreateTenantRequest{Id: "zero", Overrides: []string{"running_max"}}, "free", 0},
	} {
		resp, err := r.tenants.CreateTenant(ctx, c.req)
		got := resp.GetTenant()
		if err != nil || got.GetPlan() != c.plan || got.GetRunningMax() != c.runningMax ||
			len(resp.GetWarnings()) > 0 {
			t.Errorf("%v: got %v, %v", c.req, resp, err)
		}
		if got.GetOrganization() != "" { // whose API keys could read the tenant's jobs
			t.Errorf("%s joined %s", got.GetId(), got.GetOrganization())
		}
	}

	if older, err := r.tenant("id", "older"); err != nil || older.Plan != "" {
		t.Errorf("an existing tenant has the plan %q, %v", older.Plan, err)
	}
}
