package controlserver

import (
	"context"
	"math"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// PauseTenant implements TenantService. By the time it returns, the tenant's cell starts none of
// the paused jobs.
func (s tenantService) PauseTenant(
	ctx context.Context, r *pb.PauseTenantRequest,
) (_ *pb.PauseTenantResponse, err error) {
	defer s.convertError(ctx, &err)
	t, changed, err := s.changePauses(ctx, r.GetId(), func(id cell.TenantID) command.Command {
		return command.PauseTenant{
			Tenant: id, Class: pausedClass(r.GetClass()), Operation: cell.Operation(r.GetOperation()),
			Refuse: r.GetRefuse(), Time: s.instant(),
		}
	})
	return &pb.PauseTenantResponse{Tenant: t, Changed: changed}, err
}

// ResumeTenant implements TenantService.
func (s tenantService) ResumeTenant(
	ctx context.Context, r *pb.ResumeTenantRequest,
) (_ *pb.ResumeTenantResponse, err error) {
	defer s.convertError(ctx, &err)
	if r.GetAll() && (r.GetClass() != 0 || r.GetOperation() != "") {
		return nil, cell.Invalidf("all", "give one or the other",
			"cannot be combined with a class or an operation")
	}

	if r.GetHoldOnly() {
		if r.GetAll() || r.GetAcceptOnly() || r.GetClass() != 0 || r.GetOperation() != "" {
			return nil, cell.Invalidf("hold_only", "set no other field but id",
				"cannot be combined with a choice of pauses")
		}
		if err := s.checkHolds(); err != nil {
			return nil, err
		}
	} else if t, err := s.tenant("id", r.GetId()); err == nil && t.Policy.HeldForRestore() {
		release, err := s.excludeOpenings(ctx)
		if err != nil {
			return nil, err
		}
		defer release()
	}

	t, changed, err := s.changePauses(ctx, r.GetId(), func(id cell.TenantID) command.Command {
		return command.ResumeTenant{
			Tenant: id, Class: pausedClass(r.GetClass()), Operation: cell.Operation(r.GetOperation()),
			AcceptOnly: r.GetAcceptOnly(), HoldOnly: r.GetHoldOnly(),
			All: r.GetAll(), Time: s.instant(),
		}
	})
	return &pb.ResumeTenantResponse{Tenant: t, Changed: changed}, err
}

// changePauses commits a change to a tenant's pauses and sends it to the tenant's cells. It sends
// the policy even if nothing changed, because the caller may be retrying after a cell was
// unreachable.
func (s tenantService) changePauses(
	ctx context.Context, name string, c func(cell.TenantID) command.Command,
) (*pb.Tenant, bool, error) {
	was, err := s.tenant("id", name)
	if err != nil {
		return nil, false, err
	}
	t, err := s.changeTenant(ctx, c(was.ID()))
	if err != nil {
		return nil, false, err
	}
	return s.tenantMessage(t), t.Policy.Pauses != was.Policy.Pauses, nil
}

// pausedClass converts the class of a pause. 0 means both classes, and an unknown number becomes an
// invalid class.
func pausedClass(c pb.Class) cell.Class {
	if _, known := pb.Class_name[int32(c)]; !known {
		return math.MaxUint8
	}
	return cell.Class(c) // the numbers are the same
}

func pausesMessage(ps tenancy.Pauses) []*pb.TenantPause {
	return wire.Each(slices.Collect(ps.All()), wire.PauseMessage)
}
