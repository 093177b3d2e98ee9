package incident

import (
	"cmp"
	"context"
	"time"

	"github.com/fairlead/fairlead/cell/health"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/dataplane/incident/summary"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// GetSeries returns the sum of the cells' recent activity.
func (s *Service) GetSeries(
	ctx context.Context, req *pb.GetSeriesRequest,
) (*pb.GetSeriesResponse, error) {
	window := cmp.Or(req.GetWindow().AsDuration(), time.Hour)
	slotsWindow := req.GetSlotsWindow().AsDuration()
	step, err := health.Step("window", window)
	if err == nil && slotsWindow != 0 {
		err = measure.CheckTimelineWindow("slots_window", slotsWindow)
	}
	if rejected, bad := rejection.Error(err); bad {
		return nil, rejected
	}

	names, err := s.cells(req.GetCell())
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	cells := askCells(names, func(name string) *pb.GetCellSeriesResponse {
		resp, _ := s.situations.GetCellSeries(forCell(ctx, name),
			&pb.GetCellSeriesRequest{Window: req.GetWindow(), SlotsWindow: req.GetSlotsWindow()})
		return resp // nil is listed as missing
	})
	sum := summary.Series(time.Now(), window, step, names, cells)
	if slotsWindow != 0 {
		sum.Slots = summary.Slots(cells)
	}
	return sum, nil
}

// ListPlanMeasures returns the sum of the cells' statistics by plan.
func (s *Service) ListPlanMeasures(
	ctx context.Context, req *pb.ListPlanMeasuresRequest,
) (*pb.ListPlanMeasuresResponse, error) {
	window := cmp.Or(req.GetWindow().AsDuration(), time.Hour)
	if rejected, bad := rejection.Error(measure.CheckWindow("window", window)); bad {
		return nil, rejected
	}

	names, err := s.cells(req.GetCell())
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	cells := askCells(names, func(name string) *pb.GetCellPlansResponse {
		resp, _ := s.situations.GetCellPlans(forCell(ctx, name),
			&pb.GetCellPlansRequest{Window: req.GetWindow()})
		return resp // nil is listed as missing
	})
	return summary.Plans(names, cells), nil
}
