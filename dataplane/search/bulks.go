package search

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// SearchBulks returns the newest bulk operations.
func (s *Service) SearchBulks(
	ctx context.Context, req *pb.SearchBulksRequest,
) (*pb.SearchBulksResponse, error) {
	limit, err := sizeOf("limit", req.GetLimit(), pageDefault, pageMax)
	if err != nil {
		return nil, err
	}

	all, gaps, err := s.bulks(ctx, "", limit+1)
	if err != nil {
		return nil, err
	}

	return &pb.SearchBulksResponse{
		Bulks: all[:min(len(all), int(limit))], More: len(all) > int(limit), Gaps: gaps,
	}, nil
}

func (s *Service) bulks(
	ctx context.Context, id string, limit int32,
) ([]*pb.ClusterBulk, []*pb.SearchGap, error) {
	scan := &pb.ScanCellRequest{Kind: pb.ScanKind_SCAN_KIND_BULKS, BulkId: id, Limit: limit}
	cells, gaps, err := scanAll(ctx, s, scan,
		func(sum *[]*pb.ClusterBulk, _ string, resp *pb.ScanCellResponse) {
			*sum = append(*sum, resp.GetBulks()...)
		})
	return wire.MergeBulks(slices.Concat(cells...)), gaps, err
}

// GetClusterBulk returns the progress of a cross-tenant operation.
func (s *Service) GetClusterBulk(
	ctx context.Context, req *pb.GetClusterBulkRequest,
) (*pb.GetClusterBulkResponse, error) {
	if err := cell.CheckID("id", req.GetId()); err != nil {
		return nil, invalid(err)
	}
	found, gaps, err := s.bulks(ctx, req.GetId(), 1)
	if err != nil || len(found) == 0 {
		return nil, cmp.Or(err, notFound(req.GetId(), gaps))
	}
	return &pb.GetClusterBulkResponse{Bulk: found[0], Gaps: gaps}, nil
}

// notFound returns the error for an operation that no cell has reported.
func notFound(id string, gaps []*pb.SearchGap) error {
	if len(gaps) == 0 {
		return rejection.New(connect.CodeNotFound, &pb.Rejection{
			Reason: rejection.ReasonNotFound, Field: "id",
			Message: "there is no cross-tenant bulk operation " + id +
				": it was never started, or finished long ago",
		})
	}

	cells := wire.Each(gaps, (*pb.SearchGap).GetCell)
	return rejection.New(connect.CodeUnavailable, &pb.Rejection{
		Reason: rejection.ReasonOutcomeUnknown,
		Message: fmt.Sprintf(
			"the bulk operation %s was not found, but %.200s did not answer in full: try again",
			id, strings.Join(slices.Compact(cells), ", ")),
	})
}

// StartClusterBulk starts a part of the operation for every tenant with a matching job.
func (s *Service) StartClusterBulk(
	ctx context.Context, req *pb.StartClusterBulkRequest,
) (*pb.StartClusterBulkResponse, error) {
	id := cmp.Or(req.GetId(), fmt.Sprintf("bulk_%012x", rand.Uint64()>>16))
	spec := cmp.Or(req.GetSpec(), &pb.BulkSpec{})
	repeats, err := s.checkRepeat(ctx, req.GetId(), spec)
	if err != nil {
		return nil, err
	}

	shares, err := s.rateShares(ctx, spec, repeats)
	if err != nil {
		return nil, err
	}

	b, gaps, err := s.change(ctx, &pb.ChangeCellBulkRequest{Id: id, Spec: spec}, shares)
	if err != nil {
		return nil, err
	}

	if b == nil {
		now := timestamppb.Now()
		b = &pb.ClusterBulk{Bulk: &pb.Bulk{
			Id: id, Spec: spec, State: pb.BulkState_BULK_STATE_DONE, StartTime: now, EndTime: now,
			AllTenants: true,
		}}
	}
	return &pb.StartClusterBulkResponse{Bulk: b, Gaps: gaps}, nil
}

// checkRepeat reports whether the operation has already started. It returns an error if the id
// belongs to one with another spec. The cells cannot tell, because the two operations may concern
// different tenants.
func (s *Service) checkRepeat(ctx context.Context, id string, spec *pb.BulkSpec) (bool, error) {
	if id == "" {
		return false, nil
	}
	if err := cell.CheckID("id", id); err != nil {
		return false, invalid(err)
	}

	found, _, err := s.bulks(ctx, id, 1)
	if err != nil || len(found) == 0 {
		return false, err
	}

	// The stored parts have only the ids of jobs that exist.
	was, selected := found[0].GetBulk().GetSpec(), spec.GetFilter().GetJobIds()
	ids := was.GetFilter().GetJobIds()
	if len(ids) > 0 && len(selected) > 0 &&
		!slices.ContainsFunc(ids, func(id string) bool { return !slices.Contains(selected, id) }) {
		was.Filter.JobIds = selected
	}
	if proto.Equal(was, spec) {
		return true, nil
	}

	return false, rejection.New(connect.CodeAlreadyExists, &pb.Rejection{
		Reason: rejection.ReasonAlreadyExists, Field: "id",
		Message: "the id belongs to another bulk operation: use another id, or the same spec",
	})
}

// StopClusterBulk stops every part of the operation.
func (s *Service) StopClusterBulk(
	ctx context.Context, req *pb.StopClusterBulkRequest,
) (*pb.StopClusterBulkResponse, error) {
	b, gaps, err := s.change(ctx, &pb.ChangeCellBulkRequest{Id: req.GetId(), Stop: true}, nil)
	if err != nil || b == nil {
		return nil, cmp.Or(err, notFound(req.GetId(), gaps))
	}
	return &pb.StopClusterBulkResponse{Bulk: b, Gaps: gaps}, nil
}

// change sends a change to all cells, and returns the operation's sum, or nil if it has no part.
// shares holds the cells' shares of the rate.
func (s *Service) change(
	ctx context.Context, req *pb.ChangeCellBulkRequest, shares map[string]int64,
) (*pb.ClusterBulk, []*pb.SearchGap, error) {
	type result = cellResult[[]*pb.ClusterBulk]
	cells, gaps, err := gather(ctx, s,
		func(ctx context.Context, resume []byte, r *result) (*pb.ScanProgress, error) {
			piece := proto.CloneOf(req)
			piece.Resume, piece.RateSharePpm = resume, shares[r.cell]
			resp, err := s.scans.ChangeCellBulk(ctx, piece)
			r.sum, r.gaps = append(r.sum, resp.GetBulk()), append(r.gaps, resp.GetGaps()...)
			return resp.GetProgress(), err
		})
	if sums := wire.MergeBulks(slices.Concat(cells...)); len(sums) > 0 {
		return sums[0], gaps, err
	}
	return nil, gaps, err
}
