package controlserver

import (
	"context"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

const listDeletions = "deletions"

// deletionService implements DeletionService.
type deletionService struct{ *Server }

// Deletions returns the handler of DeletionService.
func (s *Server) Deletions() rpc.DeletionServiceHandler { return deletionService{s} }

// DeleteTenant implements DeletionService.
func (s deletionService) DeleteTenant(
	ctx context.Context, r *pb.DeleteTenantRequest,
) (_ *pb.DeleteTenantResponse, err error) {
	defer s.convertError(ctx, &err)
	id, err := cell.ParseTenantID("id", r.GetId())
	if err != nil {
		return nil, err
	}

	c := command.DeleteTenant{Tenant: id, Time: s.instant()}
	if t := r.GetCreateTime(); t != nil {
		c.Created = max(1, cell.InstantOf(t.AsTime())) // 0 would match any tenant
	}

	res, err := s.propose(ctx, c)
	if err != nil {
		return nil, err
	}
	if !res.Repeated {
		s.cfg.Log.InfoContext(ctx, "tenant deleted; erasing it in the cells", "tenant", string(id))
	}
	s.awaitRecorded(ctx)
	return &pb.DeleteTenantResponse{Deletion: s.deletionMessage(res.Deletion)}, nil
}

// GetDeletion implements DeletionService.
func (s deletionService) GetDeletion(
	ctx context.Context, r *pb.GetDeletionRequest,
) (_ *pb.GetDeletionResponse, err error) {
	defer s.convertError(ctx, &err)
	id, err := cell.ParseTenantID("id", r.GetId())
	if err != nil {
		return nil, err
	}

	d, ok := s.machine.View().Deletion(id)
	if err := s.verify(ctx); err != nil {
		return nil, err
	}
	if !ok {
		return nil, &state.NotFoundError{Kind: state.KindDeletion, ID: string(id)}
	}
	return &pb.GetDeletionResponse{Deletion: s.deletionMessage(d)}, nil
}

// ListDeletions implements DeletionService.
func (s deletionService) ListDeletions(
	ctx context.Context, r *pb.ListDeletionsRequest,
) (_ *pb.ListDeletionsResponse, err error) {
	defer s.convertError(ctx, &err)
	size, after, err := pageOf(listDeletions, r)
	if err != nil {
		return nil, err
	}
	rows := s.machine.View().Deletions(cell.TenantID(after))
	name := func(d state.Deletion) string { return string(d.Tenant) }
	deletions, next := page(listDeletions, size, rows, name, s.deletionMessage)
	return &pb.ListDeletionsResponse{Deletions: deletions, NextPageToken: next}, s.verify(ctx)
}

func (s deletionService) deletionMessage(d state.Deletion) *pb.Deletion {
	m := &pb.Deletion{
		Tenant: string(d.Tenant), BeginTime: wire.Time(d.Begun), FinishTime: wire.Time(d.Finished),
		ApiKeys: int64(d.Keys), Migration: string(d.Migration), CellsWithout: int32(d.Absent),
		Remains: []string{
			"the tenant's id, in this receipt and in the cells that held the tenant",
			"its settings, in the files of a cell that had no other data of it, until compaction",
			"the audit log: changes and reads, with the settings and display name that were given",
			"flight recorders, until they roll over: operations, concurrency keys, times and sizes",
			"hourly sums of cost, the agents' own logs, and exported metrics and traces",
			"backups until they expire, snapshots and exports that were saved, " +
				"and any data that workers kept",
		},
	}
	lead := s.leadership.Load()
	if lead != nil {
		m.BackupExpireTime = lead.backups.LastExpiry(d)
	}

	for _, e := range d.Erasures {
		p := &pb.DeletionPlace{
			Cell: string(e.Cell), Index: e.Index,
			Stage:     pb.DeletionStage(e.Stage) + pb.DeletionStage_DELETION_STAGE_PENDING,
			CloseTime: wire.Time(e.Closed), PurgeTime: wire.Time(e.Purged),
			Replicas: wire.Strings(e.Replicas), FormerReplicas: wire.Strings(e.Former),
		}
		if e.Cell != "" && e.Closed != 0 {
			p.Records = &pb.ErasedRecords{
				Jobs: e.Jobs, IdempotencyKeys: e.Keys, Objects: e.Objects, Bytes: e.Bytes,
			}
		}

		if lead != nil && !e.Stage.Ended() {
			p.Waiting = lead.waitOf(erasureKey{e.Cell, d.Tenant}).what
		}
		m.Places = append(m.Places, p)
	}
	return m
}

// withoutDeleted drops the deleted tenants from a policy file: a restart must not bring them back.
func withoutDeleted(v state.View, objects []policy.Object) []policy.Object {
	return slices.DeleteFunc(slices.Clone(objects), func(o policy.Object) bool {
		return o.Kind == policy.KindTenant && v.Deleted(cell.TenantID(o.ID))
	})
}
