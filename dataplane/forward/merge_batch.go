package forward

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobage"
	"github.com/fairlead/fairlead/proto/rejection"
)

// batch is a SubmitBatch during a migration. Each job follows its lane until a cell accepts it or
// rejects it for another reason. A job is never resent after that, so at worst its outcome is
// unknown.
type batch struct {
	*mergeRequest
	jobs    []*pb.JobSpec
	results []*pb.SubmitResult // in the order of jobs
	pending []int              // indexes of the jobs that no cell has accepted yet
}

// mergeBatch serves a SubmitBatch in which a cell redirected some jobs.
func mergeBatch(
	ctx context.Context, merge *mergeRequest, req *pb.SubmitBatchRequest,
) (*pb.SubmitBatchResponse, error) {
	b := &batch{mergeRequest: merge, jobs: req.GetJobs()}
	resp, err := decodeFirst[pb.SubmitBatchResponse](ctx, merge)
	switch {
	case err != nil && !isLaneRejection(rejection.From(err)):
		return nil, err
	case err != nil:
		b.results = make([]*pb.SubmitResult, len(b.jobs))
		for i := range b.jobs {
			b.pending = append(b.pending, i)
		}
	case len(resp.GetResults()) != len(b.jobs):
		return resp, nil // the results cannot be matched to the jobs
	default:
		b.results = resp.GetResults()
		for i, r := range b.results {
			if isLaneRejection(r.GetRejection()) {
				b.pending = append(b.pending, i)
			}
		}
	}

	for _, i := range b.pending {
		merge.rejectedBy[b.class(i).Index()] = merge.firstCell
	}

	for len(b.pending) > 0 {
		if err := b.round(ctx); err != nil {
			b.fail(b.pending, err)
			break
		}
	}
	return &pb.SubmitBatchResponse{Results: b.results}, nil
}

// round sends the pending jobs that have a target, one cell at a time. It returns a rejection for
// the remaining jobs once they have waited too long.
func (b *batch) round(ctx context.Context) error {
	var wanted [2]bool
	for _, i := range b.pending {
		wanted[b.class(i).Index()] = true
	}

	to, err := b.targets(ctx, wanted)
	if err != nil {
		return err
	}

	groups := map[cell.ID][]int{}
	for _, i := range b.pending {
		home := to[b.class(i).Index()]
		groups[home] = append(groups[home], i)
	}

	b.pending = groups[""]
	for _, home := range distinct(to) {
		b.send(ctx, home, groups[home])
	}
	return nil
}

// send sends some jobs to a cell and records their results.
func (b *batch) send(ctx context.Context, to cell.ID, items []int) {
	req := &pb.SubmitBatchRequest{}
	for _, i := range items {
		req.Jobs = append(req.Jobs, b.jobs[i])
	}

	resp, result, err := callCell[pb.SubmitBatchRequest, pb.SubmitBatchResponse](ctx,
		b.mergeRequest, to, req, b.agesOf(items))
	switch {
	case result.rejected:
		b.requeue(to, items...)
		return
	case err == nil && len(resp.GetResults()) != len(items):
		err = fmt.Errorf("the cell responded for %d of %d jobs", len(resp.GetResults()), len(items))
	}

	if err != nil {
		b.fail(items, err)
		return
	}

	for k, i := range items {
		r := resp.GetResults()[k]
		if isLaneRejection(r.GetRejection()) {
			b.requeue(to, i)
			continue
		}
		reindex(r.GetRejection(), k, i)
		b.results[i] = r
	}
}

// agesOf returns the header with the ages of some jobs, which replaces that of the whole batch.
func (b *batch) agesOf(items []int) http.Header {
	all, _ := jobage.Decode(b.c.header, jobage.Header, len(b.jobs))
	if all == nil {
		return nil // the cell rejects a malformed header
	}

	ages := make([]time.Duration, len(items))
	for k, i := range items {
		ages[k] = all[i]
	}
	return http.Header{jobage.Header: {jobage.Encode(ages...)}}
}

// requeue makes redirected jobs pending again.
func (b *batch) requeue(by cell.ID, items ...int) {
	for _, i := range items {
		b.rejectedBy[b.class(i).Index()] = by
	}
	b.pending = append(b.pending, items...)
	slices.Sort(b.pending) // preserves the batch's order within each lane
}

// fail gives some jobs the rejection of a whole call.
func (b *batch) fail(items []int, err error) {
	for _, i := range items {
		b.results[i] = &pb.SubmitResult{Rejection: itemRejection(err)}
	}
}

// class returns the class of job i. An invalid class counts as interactive, and the cell rejects
// it.
func (b *batch) class(i int) cell.Class {
	if b.jobs[i].GetClass() == pb.Class_CLASS_BATCH {
		return cell.ClassBatch
	}
	return cell.ClassInteractive
}

// reindex rewrites a rejection to use the job's index in the caller's batch.
func reindex(r *pb.Rejection, is, was int) {
	if r == nil || is == was {
		return
	}
	from, to := fmt.Sprintf("jobs[%d].", is), fmt.Sprintf("jobs[%d].", was)
	if rest, ok := strings.CutPrefix(r.GetField(), from); ok {
		r.Field = to + rest
		r.Message = strings.ReplaceAll(r.GetMessage(), from, to)
	}
}
