package incident

import (
	"context"
	"errors"
	"slices"
	"time"

	"connectrpc.com/connect"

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
		err = cell.Invalidf("page_token", "pass the previous page's next_page_token, or none",
			"does not belong to this list")
	}
	if rejected, bad := rejection.Error(err); bad {
		return nil, rejected
	}

	cells, control, err := s.gather(ctx, req.GetCell(), &pb.GetSituationRequest{List: req})
	if err != nil {
		return nil, err
	}

	// The filter would hide that the control plane is down, and an empty list means all is well.
	fromControl := []pb.ProblemKind{
		problem.RejectedKeys, problem.ExpiringKeys, problem.ExpiredCertificates,
		problem.DeadAgents, problem.StuckOutbox, problem.HeldMigrations, problem.StaleBackup,
		problem.CostCopies, problem.SharedMachine, problem.TenantsRejected, problem.StalledDeletions,
		problem.OnHold,
	}
	for _, p := range control.GetProblems() {
		if p.GetKind() == problem.ControlDown && slices.Contains(fromControl, req.GetKind()) {
			return nil, connect.NewError(connect.CodeUnavailable,
				errors.New("the control plane does not respond: "+p.GetDetail()))
		}
	}

	part := &pb.Health{Problems: control.GetProblems()}
	return summary.Problems(time.Now(), cells, part, req, size), nil
}
