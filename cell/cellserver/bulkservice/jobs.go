package bulkservice

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// bulkJobsMax limits the jobs that one call changes, bulkPiece those sent to the leader
	// together, and bulkTime the call's duration. The caller thus sees progress, and a lost
	// response is cheap to retry.
	bulkJobsMax = 2000
	bulkPiece   = 500
	bulkTime    = time.Second
	// bulkScanMax limits the jobs that one call visits.
	bulkScanMax = 200_000
)

// CountJobs counts the matching jobs.
func (h Jobs) CountJobs(
	ctx context.Context, req *pb.CountJobsRequest,
) (*pb.CountJobsResponse, error) {
	s := h.service
	var resp *pb.CountJobsResponse
	err := s.replica.Read(ctx, func() error {
		f, err := filterOf(req.GetFilter())
		if err != nil {
			return convert.Under("filter.", err)
		}

		w, err := s.newWalk(ctx, f, req.GetPageToken())
		if err != nil {
			return err
		}

		resp = &pb.CountJobsResponse{}
		w.total = &resp.Jobs
		err = w.next(ctx, func(*engine.Job) bool {
			resp.Jobs++
			return true
		})
		resp.NextPageToken = w.token()
		return err
	})
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}
	return resp, nil
}

// CancelJobs cancels a page of the matching jobs.
func (h Jobs) CancelJobs(
	ctx context.Context, req *pb.CancelJobsRequest,
) (*pb.CancelJobsResponse, error) {
	b, err := h.bulk(ctx, req.GetFilter(), req.GetPageToken(), leader.ActionCancel, engine.RetryOverrides{})
	if err != nil {
		return nil, h.service.server.Fail(ctx, err)
	}
	return &pb.CancelJobsResponse{Cancelled: b.changed, Passed: b.passed, NextPageToken: b.token()}, nil
}

// RetryJobs retries a page of the matching jobs.
func (h Jobs) RetryJobs(
	ctx context.Context, req *pb.RetryJobsRequest,
) (*pb.RetryJobsResponse, error) {
	s := h.service
	err := cmp.Or(cellserver.CheckOverrides(req), s.replica.CheckCapacity())
	var b *bulk
	if err == nil {
		b, err = h.bulk(ctx, req.GetFilter(), req.GetPageToken(), leader.ActionRetry, cellserver.OverridesOf(req))
	}
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	return &pb.RetryJobsResponse{
		Retried: b.changed, Passed: b.passed, Refused: b.refused,
		Rejection: s.server.ItemRejection(ctx, b.why), NextPageToken: b.token(),
	}, nil
}

// bulk is the progress of one CancelJobs or RetryJobs call.
type bulk struct {
	*walk
	action                   leader.Action
	overrides                engine.RetryOverrides
	changed, passed, refused int64
	why                      error // the last rejection
	full                     bool  // a limit allows no more jobs
}

// statesFor returns the job states that allow an action, and the default states for a filter
// without any.
func statesFor(action leader.Action) (may, usual []engine.JobState) {
	live := []engine.JobState{engine.Delayed, engine.Ready, engine.Leased}
	ended := []engine.JobState{
		engine.Failed, engine.Expired, engine.Quarantined, engine.Cancelled, engine.Succeeded,
	}
	switch action {
	case leader.ActionRetry:
		return ended[:4], ended[:3]
	case leader.ActionDelete:
		return ended, ended
	case leader.ActionPrioritize:
		return live[:2], live[:2]
	case leader.ActionRunNow:
		return live[:1], live[:1]
	case leader.ActionCancel:
	}
	return live, live
}

// filterFor returns the filter of an action, which always has states.
func filterFor(action leader.Action, m *pb.JobFilter) (filter, error) {
	f, err := filterOf(m)
	if err != nil {
		return f, convert.Under("filter.", err)
	}

	may, usual := statesFor(action)
	for _, st := range f.states {
		if !slices.Contains(may, st) {
			return f, cell.Invalidf("filter.states", "leave it out",
				"has %s, which does not allow this change", st.String())
		}
	}

	if len(f.states) == 0 {
		f.states = usual
	}

	// A pending webhook reports on work that has already finished.
	f.exceptWebhooks = action == leader.ActionCancel && !NamesWebhooks(m)
	return f, nil
}

// bulk changes matching jobs until it reaches the limits of one call.
func (h Jobs) bulk(
	ctx context.Context, m *pb.JobFilter, token string, action leader.Action,
	overrides engine.RetryOverrides,
) (*bulk, error) {
	s := h.service
	f, err := filterFor(action, m)
	if err != nil {
		return nil, err
	}

	w, err := s.newWalk(ctx, f, token)
	if err != nil {
		return nil, err
	}

	b := &bulk{walk: w, action: action, overrides: overrides}
	term, until, first := s.replica.Term(), time.Now().Add(bulkTime), w.walkPosition.class
	for !b.full && !w.done && w.walkPosition.class == first && w.scanned < bulkScanMax &&
		b.changed < bulkJobsMax && time.Now().Before(until) {
		if err := b.piece(ctx); err != nil {
			if b.changed == 0 {
				return nil, err
			}
			break // report the progress; the next call finds the error again
		}
	}
	return b, s.replica.ConfirmRejection(ctx, term)
}

// piece changes the next group of jobs.
func (b *bulk) piece(ctx context.Context) error {
	x := &leader.Bulk{
		Tenant: b.tenant, Action: b.action, Overrides: b.overrides, States: b.states, Epochs: b.known,
	}
	positions, err := b.collect(ctx, x, bulkPiece)
	if len(x.Jobs) == 0 {
		return err
	}
	if err == nil {
		err = b.service.replica.Do(ctx, &leader.Call{Bulk: x})
	}

	if err != nil {
		b.walkPosition, b.done = positions[0], false
		return err
	}

	for i, r := range x.Results {
		switch full := leader.TemporaryLimit(r.Err); {
		case full != nil, errors.As(r.Err, new(*engine.LaneError)):
			b.walkPosition, b.done = positions[i], false
			if full == nil {
				return r.Err
			}
			b.why, b.full = full, true
		case r.Duplicate:
			b.passed++
		case r.Err != nil:
			b.refused, b.why = b.refused+1, r.Err
		default:
			b.changed++
		}
	}
	return nil
}
