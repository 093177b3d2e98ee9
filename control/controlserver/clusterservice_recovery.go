package controlserver

import (
	"cmp"
	"context"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	listHolds        = "holds"
	reasonRecovering = "RECOVERING"
	// recoveryWait limits how long RestoreSnapshot waits for the recovery, which goes on afterward.
	recoveryWait = 3 * callTimeout
)

// GetRecovery implements ClusterService.
func (s clusterService) GetRecovery(
	ctx context.Context, req *pb.GetRecoveryRequest,
) (_ *pb.GetRecoveryResponse, err error) {
	defer s.convertError(ctx, &err)
	size, after, badPage := pageOf(listHolds, req)
	lead, err := s.leading()
	if err := cmp.Or(badPage, err); err != nil {
		return nil, err
	}

	view := s.machine.View()
	resp := &pb.GetRecoveryResponse{Recovery: recoveryMessage(view, lead.recovery.of(view))}
	resp.Tenants, resp.NextPageToken = page(listHolds, size, view.Holds(cell.TenantID(after)),
		func(h state.Hold) string { return string(h.Tenant) }, holdMessage)
	return resp, s.verify(ctx)
}

// AdoptTenant implements ClusterService.
func (s clusterService) AdoptTenant(
	ctx context.Context, req *pb.AdoptTenantRequest,
) (_ *pb.AdoptTenantResponse, err error) {
	defer s.convertError(ctx, &err)
	held, err := s.resolveHold(ctx, req.GetId(), false, req.GetDryRun())
	return &pb.AdoptTenantResponse{Tenant: held}, err
}

// DeleteHeldTenant implements ClusterService.
func (s clusterService) DeleteHeldTenant(
	ctx context.Context, req *pb.DeleteHeldTenantRequest,
) (_ *pb.DeleteHeldTenantResponse, err error) {
	defer s.convertError(ctx, &err)
	held, err := s.resolveHold(ctx, req.GetId(), true, req.GetDryRun())
	return &pb.DeleteHeldTenantResponse{Tenant: held}, err
}

func recoveryMessage(v state.View, report *recoveryReport) *pb.Recovery {
	m := &pb.Recovery{Active: v.Recovery().Active, HeldTenants: int64(v.HoldsLen())}
	if m.GetActive() {
		m.WaitingCells, m.UnknownCells = wire.Strings(report.waiting), wire.Strings(report.unknown)
	}
	if report.err != nil && !report.idle {
		m.Error = report.err.Error()
	}
	return m
}

func holdMessage(h state.Hold) *pb.HeldTenant {
	return &pb.HeldTenant{
		Id: string(h.Tenant), Reason: pb.HoldReason(h.Reason), Cells: wire.Strings(h.Cells),
		Jobs: h.Jobs, Organization: string(h.Organization), HoldTime: wire.Time(h.Since),
		Resolving: h.Resolving,
	}
}

// awaitRecovery waits until the recovery has finished or depends on a cell that does not answer.
// It returns nil if no recovery has ever begun.
func (s clusterService) awaitRecovery(ctx context.Context) *pb.Recovery {
	for deadline := time.Now().Add(recoveryWait); ; {
		view, report := s.machine.View(), &recoveryReport{}
		if view.Recovery().Generation == 0 {
			return nil
		}
		if lead := s.leadership.Load(); lead != nil {
			report = lead.recovery.of(view)
		}
		if !view.Recovery().Active || report.idle || time.Now().After(deadline) ||
			sleep.For(ctx, coalesceDelay) != nil {
			return recoveryMessage(view, report)
		}
	}
}

func (s clusterService) resolveHold(
	ctx context.Context, name string, erase, dryRun bool,
) (*pb.HeldTenant, error) {
	id, badID := cell.ParseTenantID("id", name)
	lead, err := s.leading()
	if err := cmp.Or(badID, err); err != nil {
		return nil, err
	}
	if err := s.verify(ctx); err != nil {
		return nil, err
	}

	view := s.machine.View()
	h, err := view.CheckResolve(id, erase)
	if err != nil {
		return nil, err
	}

	c := command.ResolveHold{Tenant: command.CreateTenant{Tenant: id}, Reason: h.Reason, Delete: erase}
	if h.Reason == command.HoldUnknown && !erase && !h.Resolving {
		p, err := s.heldPolicy(ctx, lead, view, h)
		if err != nil {
			return nil, err
		}
		c.Tenant, c.Pauses = adoption(view, p), p.Pauses.Own()
	}

	if dryRun {
		return holdMessage(h), nil
	}

	c.Tenant.Time = s.instant()
	if _, err := s.propose(ctx, c); err != nil {
		return nil, err
	}

	h.Resolving = true
	return holdMessage(h), nil
}

// heldPolicy returns the newest policy that the cells have of an unknown tenant.
func (s clusterService) heldPolicy(
	ctx context.Context, lead *leadership, v state.View, h state.Hold,
) (newest tenancy.TenantPolicy, err error) {
	for _, id := range h.Cells {
		if !serves(v, id) {
			continue
		}

		resp, err := s.listLanes(ctx, lead, id, &pb.ListLanesRequest{Tenant: string(h.Tenant)})
		if err != nil {
			return newest, err
		}

		for _, t := range resp.GetTenants() {
			p, err := wire.ParsePolicy("policy", t.GetPolicy())
			if err != nil {
				return newest, err
			}
			if p.Epoch > newest.Epoch {
				newest = p
			}
		}
	}

	if newest.Tenant == "" {
		return newest, cell.Invalidf("id", "delete it instead",
			"names a tenant whose cells are gone")
	}
	if _, ok := v.Organization(newest.Organization); newest.Organization != "" && !ok {
		return newest, cell.Invalidf("id", "create the organization first",
			"names a tenant of the unknown organization %s", newest.Organization)
	}
	return newest, nil
}

// adoption returns the command that records a tenant as its cell knows it. The tenant keeps its
// plan if that still exists, and overrides the settings in which they differ.
func adoption(v state.View, p tenancy.TenantPolicy) command.CreateTenant {
	c := command.CreateTenant{
		Tenant: p.Tenant, Organization: p.Organization, Values: tenancy.BasePolicy().Inherit(&p, 0),
	}
	if plan, ok := v.Plan(p.Plan); ok {
		differ := p.Differences(plan.Policy)
		c.Plan = command.PlanChange{ID: &plan.ID, Override: differ, Inherit: p.Custom() &^ differ}
	}
	return c
}
