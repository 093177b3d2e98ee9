package gateway

import (
	"context"
	"fmt"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// lookupsMax limits the requests that wait for the lookup of an unknown tenant. One API key may
	// hold no more slots than are free. Excess requests get 503.
	lookupsMax = 1024

	// LimitFinds names the limit in rejections.
	LimitFinds = "tenant_searches_max"
)

// Tenants resolves the tenants that requests name.
type Tenants interface {
	// Tenant returns a tenant's organization and epoch, or false if this gateway does not know the
	// tenant. It is called for each request that names a tenant, and must not block.
	Tenant(id cell.TenantID) (parent cell.OrganizationID, epoch cell.Epoch, known bool)
	// FindTenant asks the control plane, which may create the tenant. Its error is typed, and has
	// the code not_found for a missing tenant.
	FindTenant(context.Context, *pb.FindTenantRequest) (*pb.FindTenantResponse, error)
}

// actFor returns c acting for the tenant that r names, or c unchanged if r needs no name. It
// returns a rejection if c may not act for the tenant, and errFirstUse if the request may create
// it.
func (g *Gateway) actFor(ctx context.Context, r *request, c cell.Caller) (cell.Caller, error) {
	proc := r.proc
	if proc.Scope == 0 {
		return c, nil // grpcurl sends the headers of its actual call with its reflection requests
	}
	if c.Tenant != "" && c.Epoch == 0 && g.cfg.Tenants != nil { // a session has only the ID
		_, c.Epoch, _ = g.cfg.Tenants.Tenant(c.Tenant)
	}

	if len(r.tenants) == 0 {
		if proc.ForTenant && c.Tenant == "" {
			return c, rejectNoTenant(r.path, proc, c)
		}
		return c, nil
	}

	id, err := namedTenant(r.tenants)
	if err != nil {
		return c, err
	}

	switch {
	case c.Tenant != "" && id != c.Tenant:
		return c, rejectOtherTenant(c, id)
	case c.Tenant != "":
		return c, nil
	case !proc.ForTenant:
		return c, rejectTenantHeader(r.path)
	case g.cfg.Tenants == nil:
		return c, rejectNoTenant(r.path, proc, c)
	}

	parent, epoch, known := g.cfg.Tenants.Tenant(id)

	// The gateway may not know yet that the tenant has joined the organization.
	if !known || (c.Organization != "" && parent != c.Organization) {
		found, err := g.findTenant(ctx, proc, c, id)
		if err != nil {
			return c, err
		}
		if found.GetWorkNeeded() {
			c.Tenant, c.Named = id, true
			return c, errFirstUse
		}
		parent, epoch = cell.OrganizationID(found.GetOrganization()), cell.Epoch(found.GetEpoch())
	}

	if c.Organization != "" && parent != c.Organization {
		return c, rejectAbsentTenant(c, id, nil)
	}

	c.Tenant, c.Named, c.Epoch = id, true, epoch
	return c, nil
}

// findTenant asks the control plane about a tenant that this gateway does not know.
func (g *Gateway) findTenant(
	ctx context.Context, proc wire.Procedure, c cell.Caller, id cell.TenantID,
) (*pb.FindTenantResponse, error) {
	if !g.enterLookup(c.Key) {
		return nil, rejectLookups()
	}
	defer g.leaveLookup(c.Key)

	found, err := g.cfg.Tenants.FindTenant(ctx, &pb.FindTenantRequest{
		Tenant: string(id), Key: c.Key, Create: proc.CreatesTenant && c.May(cell.PermissionSubmit),
		OffersWork: true,
	})
	if connect.CodeOf(err) == connect.CodeNotFound {
		return nil, rejectAbsentTenant(c, id, err)
	}
	return found, findError(id, err)
}

// findError converts an error from [Tenants.FindTenant], which may be nil, for the caller.
func findError(id cell.TenantID, err error) error {
	if err == nil || rejection.From(err) != nil {
		return RelayError(err)
	}
	return Unavailable(rejection.ReasonNotApplied,
		"this gateway does not know tenant %s, and the control plane does not respond: nothing "+
			"was done, try again", id)
}

// enterLookup takes a slot for a lookup, unless the API key holds as many as are free.
func (g *Gateway) enterLookup(key string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lookups.TryAdd(key, lookupsMax-g.lookups.Total())
}

func (g *Gateway) leaveLookup(key string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lookups.Add(key, -1)
}

// namedTenant parses the values of [wire.HeaderTenant].
func namedTenant(values []string) (cell.TenantID, error) {
	if len(values) > 1 {
		return "", typedRejection(cell.Invalidf(wire.HeaderTenant, "name one tenant",
			"appears %d times", len(values)))
	}
	id, err := wire.DecodeTenant(values[0])
	if err != nil {
		return "", typedRejection(err)
	}
	return id, nil
}

func rejectNoTenant(procedure string, proc wire.Procedure, c cell.Caller) error {
	owner := "the platform"
	if c.Organization != "" {
		owner = "organization " + string(c.Organization)
	}
	return Denied(rejection.ReasonTenantMissing,
		"%s acts for a tenant, but API key %s belongs to %s: name the tenant in the header %s, "+
			"such as %s: acme (--tenant acme on the command line), "+
			"or use the tenant's own key with the scope %s", shortName(procedure), c.Key, owner,
		wire.HeaderTenant, wire.HeaderTenant, requiredScopes(proc))
}

func rejectOtherTenant(c cell.Caller, id cell.TenantID) error {
	return Denied(rejection.ReasonOtherTenant,
		"API key %s belongs to tenant %s, but the header %s names %s: remove the header, "+
			"or use a platform or organization key", c.Key, c.Tenant, wire.HeaderTenant, id)
}

func rejectTenantHeader(procedure string) error {
	return BadField(wire.HeaderTenant,
		"%s does not act for the tenant in the header %s: remove the header",
		shortName(procedure), wire.HeaderTenant)
}

// rejectAbsentTenant rejects a tenant that does not exist or is outside the key's organization,
// without revealing which. why is the control plane's error, if it was asked.
func rejectAbsentTenant(c cell.Caller, id cell.TenantID, why error) error {
	message := fmt.Sprintf("the header %s names tenant %s, which does not exist: check the id, "+
		"or create the tenant first",
		wire.HeaderTenant, id)
	if r := rejection.From(why); r != nil {
		message = r.GetMessage() + " (the header " + wire.HeaderTenant + " names it)"
	}
	if c.Organization != "" {
		message = fmt.Sprintf(
			"the header %s names tenant %s, and organization %s has none of that id: "+
				"check the id, or create the tenant in it first; "+
				"first use needs an id with the organization's tenant prefix, "+
				"and a first-use.tenants-max above 0",
			wire.HeaderTenant, id, c.Organization)
	}

	return rejection.New(connect.CodeNotFound, &pb.Rejection{
		Reason: rejection.ReasonNotFound, Field: wire.HeaderTenant, Message: message,
	})
}

func rejectLookups() error {
	return Rejectf(connect.CodeUnavailable, Exceeded(LimitFinds, "", lookupsMax+1, lookupsMax),
		"too many requests name tenants that this gateway does not know (%s): "+
			"nothing was done, try again", LimitFinds)
}
