package incident

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/incident/summary"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// earlierCell is a cell whose release lists its workers only in its status.
type earlierCell struct {
	rpc.SituationServiceClient
	rpc.StatusServiceClient

	statusErr error
	unshared  bool // it has a worker that serves no other cell
}

func (earlierCell) GetSituation(
	context.Context, *pb.GetSituationRequest,
) (*pb.GetSituationResponse, error) {
	return &pb.GetSituationResponse{Health: &pb.Health{}, Cell: &pb.CellOverview{
		State: summary.Kept, Slots: 7, UsedBatch: 5, Workers: 2, WorkersShared: 1,
	}}, nil
}

func (c earlierCell) GetStatus(context.Context, *pb.GetStatusRequest) (*pb.GetStatusResponse, error) {
	if c.statusErr != nil {
		return nil, c.statusErr
	}
	workers := []*pb.WorkerStatus{
		{Session: "shared", Slots: 16, Shared: true},
		{Session: "gone", Slots: 8, Shared: true, Gone: true},
	}
	if c.unshared {
		workers = append(workers, &pb.WorkerStatus{Session: "a tenant's own", Slots: 100})
	}
	return &pb.GetStatusResponse{Workers: workers}, nil
}

func TestTheSlotsOfAnEarlierReleaseAreCounted(t *testing.T) {
	for c, want := range map[earlierCell]string{
		{}:                                  "; 10 of 16 slots are in use.",
		{unshared: true}:                    "; 10 slots are in use.",
		{statusErr: errors.New("too slow")}: "; 10 slots are in use.",
	} {
		s := New(Config{Cells: func() []string { return []string{"cell-a", "cell-b"} }})
		s.situations, s.statuses = c, c

		cells, err := s.situationsOf(t.Context(), "", &pb.GetSituationRequest{})
		got := summary.Overview(time.Now(), cells, nil).GetVerdict().GetHeadline()
		if err != nil || !strings.HasSuffix(got, want) {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
}
