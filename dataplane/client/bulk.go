package client

import (
	"context"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Changed reports the progress of [Client.CancelAll] or [Client.RetryAll].
type Changed struct {
	// Jobs counts the changed jobs. Passed counts jobs that were skipped because they had left the
	// requested state.
	Jobs, Passed int64
	// Refused counts jobs that could not be retried, for example because their payload was dropped.
	// Why is the *[Error] for the last of them. If its Limit is set, a limit was reached and the
	// remaining jobs were not examined.
	Refused int64
	Why     error
}

// Count returns how many jobs match.
func (c *Client) Count(ctx context.Context, f Filter) (int64, error) {
	if err := f.check(); err != nil {
		return 0, err
	}

	req := &pb.CountJobsRequest{Filter: f.message()}
	for n := int64(0); ; {
		answer, err := call(ctx, c, c.service.CountJobs, req)
		if err != nil {
			return n, err
		}
		n += answer.GetJobs()
		req.PageToken = answer.GetNextPageToken()
		if req.GetPageToken() == "" {
			return n, nil
		}
	}
}

// CancelAll cancels every matching job that existed when the call began. A filter without states
// matches all unfinished jobs. If progress is not nil, it is called after each request, which
// changes about 2,000 jobs. After an error the work may be partly done; call CancelAll again to
// continue.
//
// To keep the work going after the caller exits, use [Client.StartBulk].
func (c *Client) CancelAll(ctx context.Context, f Filter, progress func(Changed)) (Changed, error) {
	if err := f.check(); err != nil {
		return Changed{}, err
	}

	req := &pb.CancelJobsRequest{Filter: f.message()}
	return changeAll(progress, func(sum *Changed) (more bool, err error) {
		answer, err := call(ctx, c, c.service.CancelJobs, req)
		if err != nil {
			return false, err
		}
		sum.Jobs, sum.Passed = sum.Jobs+answer.GetCancelled(), sum.Passed+answer.GetPassed()
		req.PageToken = answer.GetNextPageToken()
		return req.GetPageToken() != "", nil
	})
}

// RetryAll requeues every matching job that had finished when the call began. A filter without
// states matches failed, expired and quarantined jobs. RetryAll stops early at a capacity limit
// (see [Changed]) and otherwise behaves like [Client.CancelAll].
func (c *Client) RetryAll(ctx context.Context, f Filter, progress func(Changed)) (Changed, error) {
	return c.RetryAllWith(ctx, f, RetryOptions{}, progress)
}

// RetryAllWith is [Client.RetryAll] with options for every job. Without DropDeadline, expired jobs
// are counted as refused.
func (c *Client) RetryAllWith(
	ctx context.Context, f Filter, o RetryOptions, progress func(Changed),
) (Changed, error) {
	if err := f.check(); err != nil {
		return Changed{}, err
	}

	req := &pb.RetryJobsRequest{
		Filter: f.message(), Now: o.Now, DropDeadline: o.DropDeadline,
		ExecutionTimeout: durationProto(o.ExecutionTimeout),
	}
	return changeAll(progress, func(sum *Changed) (more bool, err error) {
		answer, err := call(ctx, c, c.service.RetryJobs, req)
		if err != nil {
			return false, err
		}

		sum.Jobs += answer.GetRetried()
		sum.Passed += answer.GetPassed()
		sum.Refused += answer.GetRefused()
		if r := answer.GetRejection(); r != nil {
			sum.Why = FromRejection(r)
		}

		req.PageToken = answer.GetNextPageToken()
		return req.GetPageToken() != "" && answer.GetRejection().GetLimit() == "", nil
	})
}

func changeAll(progress func(Changed), step func(*Changed) (bool, error)) (Changed, error) {
	var sum Changed
	for {
		more, err := step(&sum)
		if err != nil {
			return sum, err
		}
		if progress != nil {
			progress(sum)
		}
		if !more {
			return sum, nil
		}
	}
}

// check rejects the values that the wire form would turn into no condition at all.
func (f *Filter) check() error {
	const remedy = "give at least one, or leave the field nil"
	switch {
	case f.States != nil && len(f.States) == 0:
		return badField("filter.states", "is empty", remedy)
	case f.Labels != nil && len(f.Labels) == 0:
		return badField("filter.labels", "is empty", remedy)
	case f.OlderThan < 0:
		return badField("filter.older_than", "is negative", "give a positive age")
	case f.NewerThan < 0:
		return badField("filter.newer_than", "is negative", "give a positive age")
	default:
		return nil
	}
}

func (f *Filter) message() *pb.JobFilter {
	return &pb.JobFilter{
		States: f.States, Operation: f.Operation, Class: classProto(f.Class), Labels: f.Labels,
		OlderThan: durationProto(f.OlderThan), NewerThan: durationProto(f.NewerThan),
		ErrorContains: f.ErrorContains, ErrorGroup: f.ErrorGroup,
		SubmittedAfter: timeProto(f.SubmittedAfter), SubmittedBefore: timeProto(f.SubmittedBefore),
		EndedAfter: timeProto(f.EndedAfter), EndedBefore: timeProto(f.EndedBefore),
	}
}
