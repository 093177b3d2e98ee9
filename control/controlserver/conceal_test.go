package controlserver

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func (c *cluster) withScope(scope cell.Permission) context.Context {
	caller := cell.Caller{Key: "key_scoped", Permissions: []cell.Permission{scope}}
	return context.WithValue(c.ctx, callerKey{}, caller)
}

// wantConcealed checks that only the admin's error has the secret, and that both have one meaning.
func wantConcealed(t *testing.T, admin, restricted error, secret string) {
	t.Helper()
	full, shown := rejection.From(admin), rejection.From(restricted)
	if !strings.Contains(full.GetMessage(), secret) {
		t.Fatalf("the admin got %v, want an error with %q", admin, secret)
	}
	if strings.Contains(shown.String()+restricted.Error(), secret) {
		t.Errorf("the restricted key got %v, which reveals %q", shown, secret)
	}
	if connect.CodeOf(admin) != connect.CodeOf(restricted) || full.GetReason() != shown.GetReason() {
		t.Errorf("the restricted key got %v, want the code and reason of %v", shown, full)
	}
}

// inClusterWithoutCapacity runs a test in a cluster whose only cell can take no further tenant.
func inClusterWithoutCapacity(t *testing.T, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		c.cfg.Reconcile.Placement.TenantsMax = 2
		c.cfg.FirstUse.TenantsMax, c.cfg.FirstUse.TenantsPerKeyMax = 100, 100
		defer c.run()()
		c.bootstrap()
		c.openCell("hidden-cell", 1000, nil)

		_, err := c.Organizations().CreateOrganization(c.ctx,
			&pb.CreateOrganizationRequest{Id: "hidden-holding", ReservationBatch: 2})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range []*pb.CreateTenantRequest{
			{Id: "member", Organization: "hidden-holding"},
			{Id: "limited", Limit: 1.25},
		} {
			if _, err := c.Tenants().CreateTenant(c.ctx, r); err != nil {
				t.Fatal(err)
			}
		}
		test(c)
	})
}

func (c *cluster) mustPropose(x command.Command) {
	c.t.Helper()
	if _, err := c.propose(c.ctx, x); err != nil {
		c.t.Fatal(err)
	}
}

func TestProvisionErrorsRevealNoSettings(t *testing.T) {
	inClusterWithoutCapacity(t, func(c *cluster) {
		_, err := c.Plans().CreatePlan(c.ctx, &pb.CreatePlanRequest{
			Id: "gold", Settings: map[string]string{"reservation.batch": "3"},
		})
		if err != nil {
			t.Fatal(err)
		}
		update := func(scope cell.Permission, tenant, plan string) error {
			_, err := c.Tenants().UpdateTenant(c.withScope(scope),
				&pb.UpdateTenantRequest{Id: tenant, Plan: &plan})
			return err
		}

		for tenant, secret := range map[string]string{"member": "hidden-holding", "limited": "1.25"} {
			wantConcealed(t, update(cell.PermissionAdmin, tenant, "gold"),
				update(cell.PermissionProvision, tenant, "gold"), secret)
		}

		// An error about the request itself stays helpful.
		err = update(cell.PermissionProvision, "member", "platinum")
		if !strings.Contains(rejection.From(err).GetMessage(), "platinum") {
			t.Errorf("an unknown plan got %v, want its name", err)
		}
	})
}

func TestPlacementErrorsRevealNoCells(t *testing.T) {
	inClusterWithoutCapacity(t, func(c *cluster) {
		create := func(scope cell.Permission, id string) error {
			_, err := c.Tenants().CreateTenant(c.withScope(scope), &pb.CreateTenantRequest{Id: id})
			return err
		}
		admin := create(cell.PermissionAdmin, "first")
		wantConcealed(t, admin, create(cell.PermissionProvision, "second"), "hidden-cell")

		c.mustPropose(command.CreateKey{
			Key: "key_submit", Hash: [32]byte{1}, Time: c.instant(),
			Permissions: []cell.Permission{cell.PermissionSubmit},
		})
		_, err := c.FindTenant(c.ctx,
			&pb.FindTenantRequest{Tenant: "third", Key: "key_submit", Create: true})
		wantConcealed(t, admin, err, "hidden-cell")
	})
}
