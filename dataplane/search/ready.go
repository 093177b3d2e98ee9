package search

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	reasonCountIncomplete = "COUNT_INCOMPLETE"

	// incompleteRetryAfter is about the time of an election or of a migration's switch.
	incompleteRetryAfter = time.Second
)

// readyPart is one cell's part of a count of ready jobs. It has the counts of all pieces, with the
// prefixes of each in the request's order.
type readyPart []*pb.ReadyCount

// CountReadyJobs returns the ready jobs and the oldest wait for each operation prefix. It fails
// instead of leaving out a cell or a tenant, because autoscalers remove workers on a low count.
func (s *Service) CountReadyJobs(
	ctx context.Context, req *pb.CountReadyJobsRequest,
) (*pb.CountReadyJobsResponse, error) {
	prefixes := req.GetOperationPrefixes()
	if err := wire.CheckOperationPrefixes(prefixes); err != nil {
		return nil, invalid(err)
	}

	// The caller may lack the scope for a scan. It controls nothing but the prefixes, and receives
	// nothing but the sums.
	parts, gaps, err := gather(s.cfg.AsScanner(ctx), s, s.readyPiece(prefixes))
	if err != nil {
		return nil, err
	}

	if len(gaps) > 0 {
		return nil, rejectIncomplete(gaps[0])
	}
	return &pb.CountReadyJobsResponse{Counts: sumReady(prefixes, parts)}, nil
}

// readyPiece returns the function that counts a piece of a cell.
func (s *Service) readyPiece(prefixes []string) pieceFunc[readyPart] {
	return func(
		ctx context.Context, resume []byte, r *cellResult[readyPart],
	) (*pb.ScanProgress, error) {
		resp, err := s.scans.ScanCell(ctx, &pb.ScanCellRequest{
			Kind: pb.ScanKind_SCAN_KIND_READY, OperationPrefixes: prefixes, Limit: 1, Resume: resume,
		})
		r.sum = append(r.sum, resp.GetReadyCounts()...)
		return resp.GetProgress(), err
	}
}

// sumReady adds up the cells' counts.
func sumReady(prefixes []string, parts []readyPart) []*pb.ReadyCount {
	sums := make([]*pb.ReadyCount, len(prefixes))
	for i, prefix := range prefixes {
		sums[i] = &pb.ReadyCount{OperationPrefix: prefix}
	}

	for _, part := range parts {
		for i, count := range part {
			if count.GetJobs() == 0 {
				continue
			}

			sum := sums[i%len(sums)]
			wait := max(sum.GetOldestWait().AsDuration(), count.GetOldestWait().AsDuration())
			sum.Jobs, sum.OldestWait = sum.GetJobs()+count.GetJobs(), durationpb.New(wait)
		}
	}
	return sums
}

func rejectIncomplete(gap *pb.SearchGap) error {
	missing := "cell " + gap.GetCell()
	if gap.GetTenant() != "" {
		missing = "tenant " + gap.GetTenant()
	}

	return rejection.New(connect.CodeUnavailable, &pb.Rejection{
		Reason: reasonCountIncomplete, RetryAfter: durationpb.New(incompleteRetryAfter),
		Message: fmt.Sprintf("the count would leave out %s (%s): try again",
			missing, gap.GetProblem()),
	})
}
