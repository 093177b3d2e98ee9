package client

import (
	"context"

	rpc "github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Usage returns the tenant's remaining rate limits, quotas and credit, its rejections, and when the
// next job of operation will be accepted. The operation may be empty.
func (c *Client) Usage(ctx context.Context, operation string) (*pb.GetUsageResponse, error) {
	service := rpc.NewUsageServiceClient(c.conn.HTTP, c.conn.URL, c.conn.Options...)
	return call(ctx, c, service.GetUsage, &pb.GetUsageRequest{Operation: operation})
}
