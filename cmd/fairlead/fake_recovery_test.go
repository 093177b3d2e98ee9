package main

import (
	"context"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func fakeHeldTenant(id string, resolving bool) *fairleadv1.HeldTenant {
	return &fairleadv1.HeldTenant{
		Id: id, Reason: fairleadv1.HoldReason_HOLD_REASON_UNKNOWN,
		Cells: []string{"cell-a"}, Jobs: 1200, Resolving: resolving,
	}
}

// GetRecovery reports one unknown tenant, and after a restore a cell that does not answer.
func (c *fakeCluster) GetRecovery(
	context.Context, *fairleadv1.GetRecoveryRequest,
) (*fairleadv1.GetRecoveryResponse, error) {
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	r := &fairleadv1.Recovery{HeldTenants: 1}
	if c.restored != nil {
		r.Active, r.WaitingCells = true, []string{"cell-b"}
	}
	return &fairleadv1.GetRecoveryResponse{
		Recovery: r, Tenants: []*fairleadv1.HeldTenant{fakeHeldTenant("late", false)},
	}, nil
}

func (c *fakeCluster) AdoptTenant(
	_ context.Context, req *fairleadv1.AdoptTenantRequest,
) (*fairleadv1.AdoptTenantResponse, error) {
	return &fairleadv1.AdoptTenantResponse{
		Tenant: fakeHeldTenant(req.GetId(), !req.GetDryRun()),
	}, nil
}

func (c *fakeCluster) DeleteHeldTenant(
	_ context.Context, req *fairleadv1.DeleteHeldTenantRequest,
) (*fairleadv1.DeleteHeldTenantResponse, error) {
	return &fairleadv1.DeleteHeldTenantResponse{
		Tenant: fakeHeldTenant(req.GetId(), !req.GetDryRun()),
	}, nil
}
