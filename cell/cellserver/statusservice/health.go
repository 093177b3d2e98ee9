package statusservice

import (
	"context"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// GetTenantHealth returns an empty result.
func (Measures) GetTenantHealth(
	context.Context, *pb.GetTenantHealthRequest,
) (*pb.GetTenantHealthResponse, error) {
	return &pb.GetTenantHealthResponse{}, nil
}

// GetCellSeries returns an empty result.
func (Situation) GetCellSeries(
	context.Context, *pb.GetCellSeriesRequest,
) (*pb.GetCellSeriesResponse, error) {
	return &pb.GetCellSeriesResponse{}, nil
}

// GetCellPlans returns an empty result.
func (Situation) GetCellPlans(
	context.Context, *pb.GetCellPlansRequest,
) (*pb.GetCellPlansResponse, error) {
	return &pb.GetCellPlansResponse{}, nil
}
