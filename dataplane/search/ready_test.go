package search

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/gateway"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

type scanFunc func(*pb.ScanCellRequest) (*pb.ScanCellResponse, error)

// fakeCells answers each scan with the function of the cell that it names.
type fakeCells struct {
	rpc.UnimplementedCellScanServiceHandler
	scans map[string]scanFunc
}

func (f fakeCells) ScanCell(
	ctx context.Context, req *pb.ScanCellRequest,
) (*pb.ScanCellResponse, error) {
	info, _ := connect.CallInfoForHandlerContext(ctx)
	return f.scans[info.RequestHeader().Get(wire.HeaderCell)](req)
}

// countReady counts the prefixes a and b in the cells cell-1 and cell-2.
func countReady(t *testing.T, first, second scanFunc) (*pb.CountReadyJobsResponse, error) {
	t.Helper()
	_, handler := rpc.NewCellScanServiceHandler(
		fakeCells{scans: map[string]scanFunc{"cell-1": first, "cell-2": second}})
	s := New(Config{
		API: gateway.Local{Handler: handler}, AsScanner: gateway.AsScanner,
		Cells: func() []string { return []string{"cell-1", "cell-2"} },
	})
	return s.CountReadyJobs(t.Context(),
		&pb.CountReadyJobsRequest{OperationPrefixes: []string{"a", "b"}})
}

// countsOf returns counts with jobs for the prefix a, and none for b.
func countsOf(jobs int64, wait time.Duration) []*pb.ReadyCount {
	return []*pb.ReadyCount{
		{OperationPrefix: "a", Jobs: jobs, OldestWait: durationpb.New(wait)}, {OperationPrefix: "b"},
	}
}

func holding(jobs int64, wait time.Duration) scanFunc {
	return func(*pb.ScanCellRequest) (*pb.ScanCellResponse, error) {
		return &pb.ScanCellResponse{ReadyCounts: countsOf(jobs, wait)}, nil
	}
}

func failing(code connect.Code) scanFunc {
	return func(*pb.ScanCellRequest) (*pb.ScanCellResponse, error) {
		return nil, connect.NewError(code, errors.New("no"))
	}
}

func fenced(*pb.ScanCellRequest) (*pb.ScanCellResponse, error) {
	return &pb.ScanCellResponse{
		ReadyCounts: countsOf(0, 0),
		Progress:    &pb.ScanProgress{Switches: []*pb.LaneSwitch{{Tenant: "acme", Fenced: true}}},
	}, nil
}

func TestReadyJobsAreSummedOverCellsAndPieces(t *testing.T) {
	inTwoPieces := func(req *pb.ScanCellRequest) (*pb.ScanCellResponse, error) {
		if len(req.GetResume()) > 0 {
			return holding(20, time.Minute)(req)
		}
		return &pb.ScanCellResponse{
			ReadyCounts: countsOf(300, time.Second), Progress: &pb.ScanProgress{Resume: []byte{1}},
		}, nil
	}

	got, err := countReady(t, inTwoPieces, holding(1, 2*time.Second))
	want := &pb.CountReadyJobsResponse{Counts: countsOf(321, time.Minute)}
	if err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v and %v, want %v", got, err, want)
	}
}

func TestReadyCountWaitsForASwitch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opens := time.Now().Add(time.Second)
		switching := func(req *pb.ScanCellRequest) (*pb.ScanCellResponse, error) {
			if time.Now().Before(opens) {
				return fenced(req)
			}
			return holding(5, time.Second)(req)
		}

		got, err := countReady(t, holding(1, time.Second), switching)
		if err != nil || got.GetCounts()[0].GetJobs() != 6 {
			t.Errorf("got %v and %v, want 6 jobs", got, err)
		}
	})
}

func TestReadyCountIsNeverPartial(t *testing.T) {
	for name, c := range map[string]struct {
		second        scanFunc
		code          connect.Code
		reason, names string
	}{
		"a cell without a leader": {
			failing(connect.CodeUnavailable), connect.CodeUnavailable, "COUNT_INCOMPLETE", "cell-2",
		},
		"a stuck migration": {fenced, connect.CodeUnavailable, "COUNT_INCOMPLETE", "acme"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got, err := countReady(t, holding(1, time.Second), c.second)
				r := rejection.From(err)
				if got != nil || connect.CodeOf(err) != c.code || r.GetReason() != c.reason ||
					!strings.Contains(r.GetMessage(), c.names) {
					t.Errorf("got %v and %v, want %s for %s", got, err, c.reason, c.names)
				}
			})
		})
	}
}
