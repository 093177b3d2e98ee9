package controlserver

import (
	"context"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// The control plane stores a pause of all tenants once, and adds it to every policy that it sends.
// Cells therefore enforce it like any other pause, and a new or migrating tenant's lane never opens
// without it.

const (
	// pauseConfirmTimeout is how long a call waits for the cells before it names them as pending.
	pauseConfirmTimeout = 5 * time.Second
	// pauseConfirmPoll is the interval between checks of a cell's link.
	pauseConfirmPoll = 10 * time.Millisecond
)

// PauseOperation implements TenantService.
func (s tenantService) PauseOperation(
	ctx context.Context, r *pb.PauseOperationRequest,
) (_ *pb.PauseOperationResponse, err error) {
	defer s.convertError(ctx, &err)
	op := cell.Operation(r.GetOperation())
	changed, pending, err := s.changeAllPolicies(ctx,
		command.PauseOperation{Operation: op, Time: s.instant()})
	if err != nil {
		return nil, err
	}

	resp := &pb.PauseOperationResponse{Changed: changed, PendingCells: pending}
	if p, ok := s.machine.View().PausedOperations().Of(0, op); ok {
		resp.Pause = wire.PauseMessage(p)
	}
	return resp, nil
}

// ResumeOperation implements TenantService.
func (s tenantService) ResumeOperation(
	ctx context.Context, r *pb.ResumeOperationRequest,
) (_ *pb.ResumeOperationResponse, err error) {
	defer s.convertError(ctx, &err)
	changed, pending, err := s.changeAllPolicies(ctx,
		command.ResumeOperation{Operation: cell.Operation(r.GetOperation()), Time: s.instant()})
	if err != nil {
		return nil, err
	}

	lead, err := s.leading()
	if err != nil {
		return nil, err
	}

	resumed, silent := lead.budgets.endStops(ctx,
		&pb.ShareBudgetsRequest{ResumeOperation: r.GetOperation()})
	pending = append(pending, silent...)
	slices.Sort(pending)
	return &pb.ResumeOperationResponse{
		Changed: changed || resumed, PendingCells: slices.Compact(pending),
	}, nil
}

// ListOperationPauses implements TenantService.
func (s tenantService) ListOperationPauses(
	ctx context.Context, _ *pb.ListOperationPausesRequest,
) (_ *pb.ListOperationPausesResponse, err error) {
	defer s.convertError(ctx, &err)
	pauses := pausesMessage(s.machine.View().PausedOperations())
	return &pb.ListOperationPausesResponse{Pauses: pauses}, s.verify(ctx)
}

// changeAllPolicies commits a change to the pauses of all tenants and sends every policy again. It
// returns the cells that have not confirmed that in time; their links keep trying.
func (s tenantService) changeAllPolicies(
	ctx context.Context, c command.Command,
) (changed bool, pending []string, err error) {
	lead, err := s.leading()
	if err != nil {
		return false, nil, err
	}

	// The policies must be sent after the commit, even if the caller has gone by then.
	result, err := s.propose(context.WithoutCancel(ctx), c)
	if err != nil {
		return false, nil, err
	}

	changed = !result.Repeated
	if changed {
		lead.eachLink((*cellLink).refresh)
	}

	ctx, cancel := context.WithTimeout(ctx, pauseConfirmTimeout)
	defer cancel()
	view := s.machine.View()
	cells := servingCells(view)
	if !view.Recovery().Active { // the links withhold policies until a recovery ends
		cells = cellsWhere(cells, func(id cell.ID) bool { return !lead.link(id).awaitAll(ctx) })
	}
	return changed, wire.Strings(cells), nil
}
