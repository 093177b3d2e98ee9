package controlserver

import (
	"context"
	"fmt"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/consensus"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// WatchRoutes implements RegistryService. It sends all routes unless it can continue from the
// watcher's index, then deltas, and a heartbeat every second. Any control agent serves it from its
// applied state, and ends the stream when it cannot be sure that this state is current.
func (s registry) WatchRoutes(
	ctx context.Context, req *pb.WatchRoutesRequest,
	stream *connect.ServerStream[pb.WatchRoutesResponse],
) error {
	if _, err := s.peer(ctx); err != nil {
		return s.fail(ctx, err)
	}
	watchers := s.watchers.Add(1)
	defer s.watchers.Add(-1)
	if watchers > WatchersMax {
		return rejection.New(connect.CodeUnavailable, &pb.Rejection{
			Reason: reasonWatchersMax, Limit: "watchers_max", Scope: "agent", Value: WatchersMax + 1,
			Bound:      WatchersMax,
			RetryAfter: durationpb.New(retryAfter),
			Message:    "this control agent has reached its limit of watchers: ask another",
		})
	}
	w := watch{
		routes: s.routes, fresh: s.fresh, index: req.GetIndex(), send: stream.Send,
	}
	// After a recovery, the watcher's index may belong to an entry that was lost.
	w.needsAll = s.cfg.Group != nil && consensus.Recoveries(s.cfg.Group.Stats().Term) > 0
	return w.run(ctx)
}

// FindTenant implements RegistryService.
func (s registry) FindTenant(
	ctx context.Context, req *pb.FindTenantRequest,
) (_ *pb.FindTenantResponse, err error) {
	defer s.convertError(ctx, &err)
	if _, err := s.peer(ctx); err != nil {
		return nil, err
	}
	return s.Server.FindTenant(ctx, req)
}

// RecordAccess implements RegistryService.
func (s registry) RecordAccess(
	ctx context.Context, req *pb.RecordAccessRequest,
) (_ *pb.RecordAccessResponse, err error) {
	defer s.convertError(ctx, &err)
	if _, err := s.peer(ctx); err != nil {
		return nil, err
	}
	if err := s.Server.RecordAccess(ctx, req.GetKey(),
		cell.TenantID(req.GetTenant()), req.GetCalls()); err != nil {
		return nil, fmt.Errorf("record an operator's access: %w", err)
	}
	return &pb.RecordAccessResponse{}, nil
}
