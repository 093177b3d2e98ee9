package forward

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// mergeCreateSchedule creates a schedule while the tenant's lanes are moving or apart. Its ID must
// be free in both lanes, so it first makes a dry run at the other class's home.
func mergeCreateSchedule(
	ctx context.Context, e *mergeRequest, req *pb.CreateScheduleRequest,
) (*pb.CreateScheduleResponse, error) {
	class, other := cell.ClassInteractive, cell.ClassBatch
	if req.GetSpec().GetJob().GetClass() == pb.Class_CLASS_BATCH {
		class, other = other, class
	}
	if e.first != nil {
		e.markRejected(e.firstCell, e.redirect.Class)
	}
	probe := proto.CloneOf(req)
	probe.DryRun = true
	ask := callCell[pb.CreateScheduleRequest, pb.CreateScheduleResponse]
	for {
		if e.lane().Apart() {
			to, err := e.target(ctx, other)
			if err != nil {
				return nil, err
			}
			if _, s, err := ask(ctx, e, to, probe, nil); err != nil && !s.rejected {
				return nil, err
			} else if s.rejected && s.redirect.Class == other {
				e.markRejected(to, other)
				continue
			}
		}
		to, err := e.target(ctx, class)
		if err != nil {
			return nil, err
		}
		resp, s, err := ask(ctx, e, to, req, nil)
		if !s.rejected {
			return resp, err
		}
		e.markRejected(to, class)
	}
}
