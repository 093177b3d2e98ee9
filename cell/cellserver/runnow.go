package cellserver

import (
	"context"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// RunJobNow wakes a job.
func (h Jobs) RunJobNow(
	ctx context.Context, req *pb.RunJobNowRequest,
) (*pb.RunJobNowResponse, error) {
	ref, err := h.parseRef(ctx, req.GetJobId())
	if err != nil {
		return nil, h.server.Fail(ctx, err)
	}

	bulk := &leader.Bulk{
		Tenant: ref.tenant,
		Action: leader.ActionRunNow,
		Wakes:  true,
		Jobs:   []cell.JobID{ref.id},
		Epochs: ref.known,
		States: []engine.JobState{engine.Delayed, engine.Ready, engine.Leased},
	}
	if err := h.server.replica.Do(ctx, &leader.Call{Bulk: bulk}); err != nil {
		return nil, h.server.Fail(ctx, err)
	}

	result := bulk.Results[0]
	if result.Err != nil {
		return nil, h.server.Fail(ctx, h.server.withRedirect(result.Err, ref.tenant))
	}

	// The read confirms leadership, and reports a job that is missing or in another cell.
	job, err := h.read(ctx, req.GetJobId(), false)
	if err != nil {
		return nil, h.server.Fail(ctx, err)
	}

	if state := engine.JobState(job.GetState()); result.Duplicate && state.Ended() {
		asked := "run now: retry it instead"
		if successor := job.GetReplacedByJobId(); successor != "" {
			asked = "run now: it was replaced by " + successor
		}
		return nil, h.server.Fail(ctx, &engine.StateError{
			JobID: ref.id, State: state, Asked: asked,
		})
	}
	return &pb.RunJobNowResponse{Job: job, Changed: !result.Duplicate && !result.Early}, nil
}
