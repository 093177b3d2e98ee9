package cli

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// slowStatus responds after a delay.
type slowStatus struct {
	rpc.StatusServiceClient
	delay time.Duration
}

func (s slowStatus) GetStatus(
	ctx context.Context, _ *pb.GetStatusRequest,
) (*pb.GetStatusResponse, error) {
	return &pb.GetStatusResponse{}, client.Pause(ctx, s.delay)
}

func TestStatusesWaitOnlyForCellsThatAreUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Session{Status: slowStatus{delay: 20 * time.Second}, Timeout: config.DefaultRequestTimeout}
		check := func(got []CellStatus, err error) {
			t.Helper()
			if err != nil || got[0].Err != nil || got[1].Err == nil {
				t.Errorf("got %v, %v; want a status from only the first cell", got, err)
			}
		}

		check(s.StatusesOf(t.Context(), []*pb.Cell{{Name: "a", Leader: "a-1"}, {Name: "b"}}, nil))
		check(s.StatusesIn(t.Context(), &pb.GetOverviewResponse{Cells: []*pb.CellOverview{
			{Cell: "a"}, {Cell: "b", Problems: []pb.ProblemKind{pb.ProblemKind_PROBLEM_KIND_CELL_DOWN}},
		}}, nil))
	})
}

// A repeated creation would report that the schedule exists and nothing was changed.
func TestSlowChangeOfAPlanIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Session{Timeout: config.DefaultRequestTimeout}
		_, err := CallWithRetry(t.Context(), s.ForWholePlan(), s.Timeout, true, "create",
			slowStatus{delay: 2 * time.Minute}.GetStatus, nil)
		if err != nil {
			t.Error(err)
		}

		s.Timeout = time.Second
		if got := s.ForWholePlan().Timeout; got != time.Second {
			t.Errorf("a configured timeout of 1s became %v", got)
		}
	})
}
