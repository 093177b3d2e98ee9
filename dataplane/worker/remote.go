package worker

import (
	"context"

	"github.com/fairlead/fairlead/dataplane/client"
	rpc "github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Connect returns the Service that a worker uses when [Config.Service] is nil. Leases and outcomes
// use conn's stream. They fall back to unary calls over HTTP/1.1, behind a proxy that buffers or
// cuts streams, and with [client.Config.PlainCalls].
func Connect(conn *client.Conn) Service { return newRemote(conn) }

func newRemote(conn *client.Conn) *remote {
	plain := rpc.NewWorkerServiceClient(conn.HTTP, conn.URL, conn.Options...)
	return &remote{
		conn:   conn,
		plain:  plain,
		lease:  client.Streamed(conn, rpc.WorkerServiceLeaseProcedure, plain.Lease),
		report: client.Streamed(conn, rpc.WorkerServiceReportProcedure, plain.Report),
	}
}

type remote struct {
	conn   *client.Conn
	plain  Service
	lease  func(context.Context, *pb.LeaseRequest) (*pb.LeaseResponse, error)
	report func(context.Context, *pb.ReportRequest) (*pb.ReportResponse, error)
}

// Lease implements [Service].
func (r *remote) Lease(ctx context.Context, req *pb.LeaseRequest) (*pb.LeaseResponse, error) {
	return r.lease(ctx, req)
}

// Report implements [Service].
func (r *remote) Report(ctx context.Context, req *pb.ReportRequest) (*pb.ReportResponse, error) {
	if len(req.GetOutcomes()) == 0 {
		// Extensions are rare, and a short lease could end before a stalled stream is given up.
		return r.plain.Report(ctx, req)
	}
	return r.report(ctx, req)
}
