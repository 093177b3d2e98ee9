package cellserver

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/ordering"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file follows a job through the cell, from Submit to its reply. The reply says that the job
// will survive a crash, so it must wait until a majority of the replicas have the job on disk.
//
// The handlers Submit and SubmitBatch share the method submit, so read that first. The Go client's
// Submit arrives at SubmitBatch, even with one job, because concurrent calls share a request.
//
// A gateway has authenticated the caller, applied its rate limit and forwarded the request to the
// cell's leader (dataplane/README.md). Suppose that the request has three jobs: one is new, one
// has no operation, and one repeats the idempotency key and the body of yesterday's job 17.
//
//  1. The handler validates each job, gives it an id and encodes it as a fact (intake.go). The job
//     without an operation is rejected here. This step is outside the cell's lock.
//  2. replica.Do (replica/calls.go) queues the other two as one call, behind the log entry that is
//     being written, and blocks.
//  3. The leader seals the next entry from the queued calls (leader/leader_seal.go). It finds job
//     17 for the duplicate. It checks the new job against limits and quotas, and adds it to the
//     entry (leader/calls_submit.go). If a worker is waiting, the same entry can lease the job.
//  4. Raft commits the entry. Each replica applies it, which creates the job
//     (engine/apply_submit.go). Only then is the call finished (replica/apply.go), and replica.Do
//     returns.
//  5. The duplicate's result came from memory, which is outdated if this replica no longer leads.
//     The handler therefore confirms its leadership with a majority. If all of the leader's
//     results come from the log, the commit is proof enough.
//
// The reply has three results, in the order of the request. If leadership or the connection is lost
// after step 2, the outcome is unknown, and the caller submits again with the same idempotency key.

// Submit accepts one job. The Go client does not use it; see SubmitBatch.
func (h Jobs) Submit(ctx context.Context, req *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	job := req.GetJob()
	h.server.inheritTrace(ctx, job)

	call := &leader.Submit{}
	results, err := h.submit(ctx, call, []*pb.JobSpec{job}, func(int) string { return "job." })
	if err == nil {
		err = results[0].Err // the rejection of the only job is the request's error
	}
	if err != nil {
		return nil, h.failSubmit(ctx, err, job)
	}

	result := &results[0]
	return &pb.SubmitResponse{
		JobId:           result.JobID.String(),
		State:           convert.StateTo(result.State),
		Duplicate:       result.Duplicate,
		Sidelined:       result.Sidelined,
		DeadlineWarning: call.DeadlineWarning(result.JobID),
		QuotaWarning:    quotaWarning(call.Standings, job.GetOperation()),
		ReplacedJobId:   optionalID(result.Replaced),
	}, nil
}

// SubmitBatch accepts or rejects each job separately, and returns a result for each.
func (h Jobs) SubmitBatch(
	ctx context.Context, req *pb.SubmitBatchRequest,
) (*pb.SubmitBatchResponse, error) {
	s := h.server
	jobs := req.GetJobs()
	if err := admit.Batch("jobs", len(jobs)); err != nil {
		return nil, s.failUnread(ctx, err)
	}

	call := &leader.Submit{}
	fieldPrefix := func(i int) string { return fmt.Sprintf("jobs[%d].", i) }
	results, err := h.submit(ctx, call, jobs, fieldPrefix)
	if err != nil {
		return nil, h.failSubmit(ctx, err, jobs...)
	}

	resp := &pb.SubmitBatchResponse{Results: make([]*pb.SubmitResult, len(results))}
	items := make([]pb.SubmitResult, len(results)) // one allocation for all of them
	var redirect RedirectHint
	for i := range results {
		result := &results[i]
		item := &items[i]
		resp.Results[i] = item

		if result.Err != nil {
			redirect.AddError(result.Err)
			item.Rejection = s.ItemRejection(ctx, result.Err)
			continue
		}

		item.JobId = result.JobID.String()
		item.State = convert.StateTo(result.State)
		item.Duplicate = result.Duplicate
		item.Sidelined = result.Sidelined
		item.DeadlineWarning = call.DeadlineWarning(result.JobID)
		item.QuotaWarning = quotaWarning(call.Standings, jobs[i].GetOperation())
		item.ReplacedJobId = optionalID(result.Replaced)
	}

	h.measureRejections(ctx, jobs, func(i int) *pb.Rejection { return items[i].GetRejection() })

	// A gateway does not decode the response, so headers tell it about rejections and moved lanes.
	setRefusalForItems(ctx, resp.Results)
	redirect.Send(ctx)
	return resp, nil
}

// submit fills the empty call with the jobs, passes it to the leader, and returns one result per
// job. fieldPrefix names a job in errors. After an error the leader may still be using the call.
func (h Jobs) submit(
	ctx context.Context, call *leader.Submit, jobs []*pb.JobSpec, fieldPrefix func(int) string,
) ([]engine.Result, error) {
	s := h.server
	tenant, epochs, err := s.CallerLanes(ctx)
	if err != nil {
		return nil, err
	}

	ages, err := agesOf(ctx, len(jobs))
	if err != nil {
		return nil, err
	}

	// A cell that is full or draining should not spend time on validation.
	results := make([]engine.Result, len(jobs))
	if noCapacity := s.replica.CheckCapacity(); noCapacity != nil {
		return results, s.rejectAll(ctx, noCapacity, tenant, epochs, jobs, results)
	}

	call.Epochs = epochs
	in := s.prepareAll(tenant, call, jobs, ages, fieldPrefix, results)
	if len(call.Items) == 0 {
		return results, nil
	}

	// Other submissions may have filled the disk in the meantime.
	if noCapacity := s.replica.CheckCapacity(); noCapacity != nil {
		return results, s.rejectAll(ctx, noCapacity, tenant, epochs, jobs, results)
	}
	if allValid := len(call.Items) == len(jobs); allValid {
		call.Results = results // saves the leader an allocation under the cell's lock
	}

	// Without a reservation, concurrent requests would all count on the same free space.
	bytes := submittedBytes(call.Items)
	s.replica.ReserveDisk(bytes)
	defer s.replica.ReleaseDisk(bytes)

	// The request's own work is done, so the next large one may start and share the commit. This
	// does not block: the wait for the commit is in replica.Do.
	if s.cfg.OnPrepared != nil {
		s.cfg.OnPrepared(ctx)
	}

	// Steps 2 to 4.
	term := s.replica.Term()
	if err := s.replica.Do(ctx, &leader.Call{Submit: call}); err != nil {
		return nil, err
	}

	// An apparent conflict of idempotency keys may be a duplicate that was hashed in another way.
	if err := h.retryOtherHashes(ctx, call, jobs, in.positions); err != nil {
		return nil, err
	}

	// The call has only the valid jobs, so its results go back to their places in the request.
	anyUnlogged := false
	for k, i := range in.positions {
		result := &results[i]
		*result = call.Results[k]
		if result.Err != nil {
			result.Err = s.withRedirect(result.Err, tenant)
		}
		anyUnlogged = anyUnlogged || result.Err != nil || result.Duplicate
	}
	s.putIntake(in)

	s.rejections.recordSubmission(tenant, results, call.Hits)
	s.countShed(tenant, call)
	setRateLimitHeaders(ctx, call.Standings, jobs)

	// Step 5.
	if anyUnlogged {
		return results, s.replica.ConfirmRejection(ctx, term)
	}
	return results, nil
}

// prepareAll puts the valid jobs into the call, and the errors of the others into results. ages
// may be nil.
func (s *Server) prepareAll(
	tenant cell.TenantID, call *leader.Submit, jobs []*pb.JobSpec, ages []time.Duration,
	fieldPrefix func(int) string, results []engine.Result,
) *intake {
	in := s.getIntake()
	now := s.replica.Now()
	limits := s.LimitsOf(tenant)

	var invalid ordering.Failures[error]
	for i, job := range jobs {
		// The later jobs of a sequence must not overtake an invalid one.
		if earlier, failed := invalid.Before(job); failed {
			results[i].Err = &leader.BehindError{Earlier: earlier}
			continue
		}

		f := engine.SubmitFact{ID: newJobID(now), Tenant: tenant}
		err := s.validate(now, limits, job, in, &f)
		switch {
		case in.mayBeLateRetry(err):
			// Only the leader can tell whether it is a duplicate, so the error goes with the job.
			if call.Late == nil {
				call.Late = map[cell.JobID]error{}
			}
			call.Late[f.ID] = convert.Under(fieldPrefix(i), err)

		case err != nil:
			s.countOversize(tenant, err, len(in.job.Payload.Data) > limits.PayloadBytesMax)
			results[i].Err = convert.Under(fieldPrefix(i), err)
			invalid.Add(job, results[i].Err)
			continue
		}

		if ages != nil {
			s.labelOutage(now, ages[i], job, &in.job)
		}
		s.pack(job, in, &f)
		setRank(call, f.ID, job.GetRank())
		in.facts = append(in.facts, f)
		in.positions = append(in.positions, i)
	}

	call.Items = in.facts
	return in
}

// submittedBytes returns the backlog size of some jobs.
func submittedBytes(items []engine.SubmitFact) (bytes int64) {
	for i := range items {
		bytes += items[i].Spec.Bytes()
	}
	return bytes
}

// rejectAll rejects every job with noCapacity. A job whose lane is served elsewhere gets the lane's
// error instead, because that cell may have capacity. If no job is such, rejectAll also returns
// noCapacity, which rejects the request as a whole.
func (s *Server) rejectAll(
	ctx context.Context, noCapacity error, tenant cell.TenantID, epochs leader.Epochs,
	jobs []*pb.JobSpec, results []engine.Result,
) error {
	return s.replica.ReadView(ctx, func(v replica.View) error {
		anyRedirected := false
		for i, job := range jobs {
			results[i].Err = noCapacity

			class, err := wire.ParseClass("class", job.GetClass())
			lane := v.State.Lane(cell.Lane{Tenant: tenant, Class: class})
			if err != nil || lane == nil {
				continue
			}

			err = lane.CheckLane(epochs[class.Index()])
			if laneErr, ok := errors.AsType[*engine.LaneError](err); ok {
				results[i].Err = laneErr
				anyRedirected = true
			}
		}

		if anyRedirected {
			return nil // the gateway needs each job's result, to resend those that have moved
		}
		return noCapacity
	})
}

// newJobID returns a version 7 UUID (RFC 9562): the time in milliseconds, then 74 random bits. The
// runtime's ChaCha8 is sufficient, since an id is not a secret: the API key determines access to a
// job.
func newJobID(now cell.Instant) cell.JobID {
	millis := uint64(now.Time().UnixMilli()) //nolint:gosec // after 1970

	var id cell.JobID
	binary.BigEndian.PutUint64(id[:8], millis<<16|rand.Uint64()>>48)
	binary.BigEndian.PutUint64(id[8:], rand.Uint64())

	id[6] = id[6]&0x0f | 0x70 // the version
	id[8] = id[8]&0x3f | 0x80 // the variant
	return id
}
