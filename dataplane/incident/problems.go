package incident

import (
	"context"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/dataplane/incident/summary"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/rejection"
)

// ListProblems returns one page of the objects that the health summary counts.
func (s *Service) ListProblems(
	ctx context.Context, req *pb.ListProblemsRequest,
) (*pb.ListProblemsResponse, error) {
	size, err := admit.Page("page_size", req.GetPageSize())
	if !problem.ValidToken(req.GetPageToken()) {
		err = &cell.FieldError{
			Field: "page_token", Problem: "does not belong to this list",
			Remedy: "pass the previous page's next_page_token, or none",
		}
	}
	if rejected, bad := rejection.Error(err); bad {
		return nil, rejected
	}
	cells, control, err := s.gather(ctx, req.GetCell(), &pb.GetSituationRequest{List: req})
	if err != nil {
		return nil, err
	}
	return summary.Problems(time.Now(), cells, control, req, size), nil
}
