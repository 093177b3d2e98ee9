package controlserver

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func (*fakeAgents) CheckFirstWork(
	context.Context, *pb.CheckFirstWorkRequest,
) (*pb.CheckFirstWorkResponse, error) {
	return &pb.CheckFirstWorkResponse{}, nil
}

func TestFirstUseRateIsPerKey(t *testing.T) {
	var o pendingTenants
	now, created := time.Unix(1, 0), 0
	for o.takeToken(now, "flood", FirstUseRateDefault) == nil {
		created++
	}
	err := o.takeToken(now, "other", FirstUseRateDefault)
	if err != nil || created != FirstUseBurst {
		t.Errorf("another key after %d tenants: %v", created, err)
	}
	if err := o.takeToken(now.Add(time.Second), "flood", FirstUseRateDefault); err != nil {
		t.Errorf("a second later: %v", err)
	}
}

func TestOneKeyLeavesPlacesForOthers(t *testing.T) {
	for _, organization := range []string{"", "reseller"} {
		for cells := 1; cells <= 3; cells++ {
			t.Run(fmt.Sprintf("organization=%s,cells=%d", organization, cells), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { floodWithTenants(t, organization, cells) })
			})
		}
	}
}

func floodWithTenants(t *testing.T, organization string, cells int) {
	t.Helper()
	c := startCluster(t)
	c.cfg.Reconcile.Placement.TenantsMax = 40
	c.cfg.FirstUse.TenantsMax = FirstUseTenantsDefault
	defer c.run()()
	c.bootstrap()
	for i := range cells {
		c.openCell(cell.ID(fmt.Sprint("cell-", i)), 1000, nil)
	}
	submit := []cell.Permission{cell.PermissionSubmit}
	for _, setup := range []command.Command{
		command.CreateOrganization{
			Organization: "reseller", TenantPrefix: "reseller-", Time: c.instant(),
		},
		command.CreateKey{
			Key: "key_other", Hash: [32]byte{1}, Permissions: submit, Time: c.instant(),
		},
		command.CreateKey{
			Key: "key_flood", Hash: [32]byte{2}, Permissions: submit, Time: c.instant(),
			Organization: cell.OrganizationID(organization),
		},
	} {
		if _, err := c.propose(c.ctx, setup); err != nil {
			t.Fatal(err)
		}
	}
	create := func(key, id string) error {
		_, err := c.FindTenant(t.Context(),
			&pb.FindTenantRequest{Tenant: id, Key: key, Create: true, Work: &pb.FirstWork{}})
		return err
	}
	var err error
	attempts := 0
	for ; err == nil; attempts++ {
		err = create("key_flood", fmt.Sprintf("%s-%d", cmp.Or(organization, "made-up"), attempts))
	}
	if attempts < 20 || connect.CodeOf(err) != connect.CodeResourceExhausted {
		t.Errorf("the flood ended at tenant %d with %v", attempts, err)
	}
	if err := create("key_other", "customer"); err != nil {
		t.Errorf("a new customer: %v", err)
	}
}

// The setting is named only to a request that it would have admitted.
func TestRejectedFirstUseNamesTheSetting(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		for _, setup := range []command.Command{
			command.CreateKey{
				Key: "key_app", Hash: [32]byte{1}, Time: c.instant(),
				Permissions: []cell.Permission{cell.PermissionSubmit},
			},
		} {
			if _, err := c.propose(c.ctx, setup); err != nil {
				t.Fatal(err)
			}
		}

		for req, want := range map[*pb.FindTenantRequest]bool{
			{Tenant: "acme", Key: "key_app", Create: true}:     true,
			{Tenant: "acme", Key: "key_app"}:                   false,
			{Tenant: "acme", Key: "key_unknown", Create: true}: false,
		} {
			_, err := c.FindTenant(t.Context(), req)
			named := strings.Contains(fmt.Sprint(err), "agent.first-use.tenants-max")
			if connect.CodeOf(err) != connect.CodeNotFound || named != want {
				t.Errorf("%v: %v", req, err)
			}
		}
	})
}
