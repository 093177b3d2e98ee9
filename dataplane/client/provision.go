package client

import (
	"context"

	rpc "github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Tenant describes a tenant to create. Only ID is required.
type Tenant struct {
	ID          string
	Plan        string
	DisplayName string
}

// Tenants creates tenants and changes their plans. The API key needs the provision or admin scope.
type Tenants struct {
	client  *Client
	service rpc.TenantServiceClient
}

// Tenants returns the calls that manage tenants. They ignore the tenant that c acts for.
func (c *Client) Tenants() Tenants {
	platform := *c
	platform.actingAs = &actingTenant{} // which sends no tenant header
	service := rpc.NewTenantServiceClient(c.conn.HTTP, c.conn.URL, c.conn.Options...)
	return Tenants{client: &platform, service: service}
}

// Create creates a tenant. It returns [ErrAlreadyExists] and changes nothing if the tenant exists,
// which can also follow a lost response. Call [Tenants.SetPlan] in that case.
func (t Tenants) Create(ctx context.Context, tenant Tenant) error {
	req := &pb.CreateTenantRequest{
		Id: tenant.ID, Plan: tenant.Plan, DisplayName: tenant.DisplayName,
	}
	_, err := call(ctx, t.client, t.service.CreateTenant, req)
	return err
}

// SetPlan changes a tenant's plan. It is safe to repeat. It returns [ErrNotFound] if the tenant or
// the plan does not exist.
func (t Tenants) SetPlan(ctx context.Context, id, plan string) error {
	if plan == "" { // it would remove the tenant's plan, and so its limits
		return badField("plan", "is empty", "give the name of a plan")
	}

	req := &pb.UpdateTenantRequest{Id: id, Plan: &plan}
	_, err := call(ctx, t.client, t.service.UpdateTenant, req)
	return err
}
