package search

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/dataplane/gateway"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// startingCells notes the share of the rate with which each cell starts an operation.
type startingCells struct {
	fakeCells

	mu     sync.Mutex
	shares map[string]int64
}

func (f *startingCells) ChangeCellBulk(
	ctx context.Context, req *pb.ChangeCellBulkRequest,
) (*pb.ChangeCellBulkResponse, error) {
	info, _ := connect.CallInfoForHandlerContext(ctx)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.shares[info.RequestHeader().Get(wire.HeaderCell)] = req.GetRateSharePpm()
	return &pb.ChangeCellBulkResponse{}, nil
}

// matching answers for a cell with some matching jobs, and with the operations that have started.
func matching(jobs int64, started ...*pb.ClusterBulk) scanFunc {
	return func(*pb.ScanCellRequest) (*pb.ScanCellResponse, error) {
		return &pb.ScanCellResponse{
			Groups: []*pb.ScanGroup{{Group: &pb.FailureGroup{Jobs: jobs}}}, Bulks: started,
		}, nil
	}
}

func TestCellsShareTheRate(t *testing.T) {
	spec := &pb.BulkSpec{Action: pb.BulkAction_BULK_ACTION_RETRY, Rate: 5}
	started := wire.BulkPart("acme", &pb.Bulk{Id: "all", Spec: spec, AllTenants: true})

	for name, c := range map[string]struct {
		a, b scanFunc
		want [2]int64
	}{
		"by their jobs":     {matching(30), matching(10), [2]int64{725_000, 275_000}},
		"one has no jobs":   {matching(30), matching(0), [2]int64{950_000, 50_000}},
		"neither has jobs":  {matching(0), matching(0), [2]int64{500_000, 500_000}},
		"one does not tell": {matching(30), failing(connect.CodeUnavailable), [2]int64{500_000, 500_000}},
		"one starts later":  {matching(0, started), matching(90), [2]int64{50_000, 500_000}},
	} {
		cells := &startingCells{
			scans:  map[string]scanFunc{"a": c.a, "b": c.b},
			shares: map[string]int64{},
		}
		_, handler := rpc.NewCellScanServiceHandler(cells)
		s := New(Config{
			API:   gateway.Local{Handler: handler},
			Cells: func() []string { return slices.Sorted(maps.Keys(cells.scans)) },
		})

		_, err := s.StartClusterBulk(t.Context(), &pb.StartClusterBulkRequest{Id: "all", Spec: spec})
		if got := [2]int64{cells.shares["a"], cells.shares["b"]}; err != nil || got != c.want {
			t.Errorf("%s: got %v and %v, want %v", name, got, err, c.want)
		}
	}
}
