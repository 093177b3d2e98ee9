package controlserver

import (
	"context"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// GetClusterHealth returns an empty result.
func (clusterService) GetClusterHealth(
	context.Context, *pb.GetClusterHealthRequest,
) (*pb.GetClusterHealthResponse, error) {
	return &pb.GetClusterHealthResponse{}, nil
}

// ReportOutbox returns an empty result.
func (clusterService) ReportOutbox(
	context.Context, *pb.ReportOutboxRequest,
) (*pb.ReportOutboxResponse, error) {
	return &pb.ReportOutboxResponse{}, nil
}
