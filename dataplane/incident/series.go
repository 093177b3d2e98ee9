package incident

import (
	"context"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// GetSeries returns an empty result.
func (*Service) GetSeries(
	context.Context, *pb.GetSeriesRequest,
) (*pb.GetSeriesResponse, error) {
	return &pb.GetSeriesResponse{}, nil
}

// ListPlanMeasures returns an empty result.
func (*Service) ListPlanMeasures(
	context.Context, *pb.ListPlanMeasuresRequest,
) (*pb.ListPlanMeasuresResponse, error) {
	return &pb.ListPlanMeasuresResponse{}, nil
}
