package client

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/ordering"
)

// SubmitAll submits any number of jobs, and returns one result per job, in order. The error is nil
// only if every job was accepted. Otherwise it wraps the first failed job's *[Error], and the
// results say which jobs exist or may exist. If a job cannot be encoded, SubmitAll returns no
// results and submits nothing.
//
// It retries as [Client.Submit] does, but [Config.RetryFor] and [Config.AttemptsMax] count from the
// last accepted job. Under a rate limit, it therefore continues for as long as jobs are accepted,
// or until ctx ends. When the retries run out, all remaining jobs fail.
//
// A job that is invalid or exceeds a quota fails at once. The later jobs of its sequence then fail
// with [ErrAborted], so submitting the failed jobs again keeps the order.
func (c *Client) SubmitAll(ctx context.Context, jobs []Job) ([]BatchResult, error) {
	s := &listSubmission{client: c, window: batchJobsMax, tries: c.retry.tries()}
	s.stopsAtLimit = ctx.Value(sdkrpc.StopAtLimitKey{}) != nil
	results, err := c.submitInParts(ctx, jobs, s.sendPart)
	if err != nil {
		return results, err
	}

	first, failed := 0, 0
	for i, r := range slices.Backward(results) {
		if r.Err != nil {
			first, failed = i, failed+1
		}
	}

	if failed == 0 {
		return results, nil
	}
	return results, fmt.Errorf("%d of %d jobs could not be submitted, starting with jobs[%d]: %w",
		failed, len(jobs), first, results[first].Err)
}

// listSubmission is the state of one call of [Client.SubmitAll].
type listSubmission struct {
	client   *Client
	tries    *tries
	begun    int                      // the number of jobs in the earlier parts
	began    time.Time                // of the present part
	window   int                      // the most jobs in the next request
	failures ordering.Failures[error] // only final ones
	gaveUp   *Error                   // why nothing more is sent

	// stopsAtLimit is set for a handler that must give up its slot instead of waiting for capacity.
	stopsAtLimit bool
}

// pendingJob is a job that has been neither accepted nor given up.
type pendingJob struct {
	index    int // in the caller's list
	spec     *pb.JobSpec
	result   *BatchResult
	mayExist bool // an attempt may have created it
}

// sendPart sends jobs that fit into one request, until each has a result.
func (s *listSubmission) sendPart(ctx context.Context, specs []*pb.JobSpec, results []BatchResult) {
	pending := make([]*pendingJob, len(specs))
	for i, spec := range specs {
		pending[i] = &pendingJob{index: s.begun + i, spec: spec, result: &results[i]}
	}
	s.begun, s.began = s.begun+len(specs), time.Now()
	s.tries.restart()

	for {
		pending = slices.DeleteFunc(pending, s.failIfStopped)
		if len(pending) == 0 {
			return
		}
		pending = s.attempt(ctx, pending)
	}
}

// failIfStopped fails a job that must not be sent, and reports whether it did.
func (s *listSubmission) failIfStopped(job *pendingJob) bool {
	switch earlier, blocked := s.failures.Before(job.spec); {
	case blocked:
		s.fail(job, behind(earlier))
	case s.gaveUp != nil:
		s.fail(job, s.gaveUp)
	default:
		return false
	}
	return true
}

// attempt sends the first of the jobs, backs off if necessary, and returns those still pending.
func (s *listSubmission) attempt(ctx context.Context, pending []*pendingJob) []*pendingJob {
	// The server forgets a generated idempotency key. A job that may exist is therefore in every
	// request, and the other jobs' progress does not extend its time.
	size, wasInDoubt := len(pending), anyMayExist(pending)
	if !wasInDoubt {
		size = min(size, s.window)
	}
	sent, unsent := pending[:size], pending[size:]

	answers := s.request(ctx, sent)
	if answers == nil {
		s.window = batchJobsMax // a revoked API key must not cost a request for every few jobs
		return unsent
	}

	again, accepted, cause := s.record(sent, answers)
	s.window = nextWindow(s.window, accepted, cause)
	stillInDoubt := wasInDoubt && anyMayExist(again)
	if accepted > 0 && !stillInDoubt {
		s.tries.restart()
	}

	if cause != nil && !s.tries.again(ctx, cause) {
		s.gaveUp = cause
		if ctx.Err() != nil {
			s.gaveUp = contextError(ctx, cause, false)
		}
	}
	return append(again, unsent...)
}

// request returns an answer for each job. If the request fails despite its own retries, it fails
// the jobs and returns nil.
func (s *listSubmission) request(ctx context.Context, jobs []*pendingJob) []*pb.SubmitResult {
	specs := make([]*pb.JobSpec, len(jobs))
	for i, job := range jobs {
		specs[i] = job.spec
	}

	repeated := false
	answers, err := s.client.sendBatch(ctx, s.client.actingAs, specs,
		func(int) time.Time { return s.began }, func() { repeated = true })
	if err == nil {
		for i, job := range jobs {
			why := answers[i].GetRejection()
			undecided := repeated && why != nil && Transient(FromRejection(why))
			job.mayExist = job.mayExist || undecided
		}
		return answers
	}

	e := AsError(err)
	for _, job := range jobs {
		job.mayExist = job.mayExist || e.Unknown
		s.fail(job, e)
	}
	if Transient(e) || ctx.Err() != nil {
		s.gaveUp = e // or each further request would wait as long again
	}
	return nil
}

// record stores the final results among the answers. It returns the jobs to send again, the number
// of accepted jobs, and the rejection that asks for the longest wait, if any job is sent again.
func (s *listSubmission) record(
	sent []*pendingJob, answers []*pb.SubmitResult,
) (again []*pendingJob, accepted int, cause *Error) {
	var retried ordering.Failures[*Error]
	for i, job := range sent {
		if answers[i].GetRejection() == nil {
			job.result.Submitted = submittedOf(job.spec, answers[i])
			accepted++
			continue
		}

		e := FromRejection(answers[i].GetRejection())
		job.mayExist = e.Unknown || (job.mayExist && !provesAbsence(e))

		// A job of a sequence is sent again or given up together with the job before it.
		_, followsRetry := retried.Before(job.spec)
		_, followsFailure := s.failures.Before(job.spec)
		switch {
		case followsRetry:
			again = append(again, job)
		case s.stopsAtLimit && e.Limit != "":
			s.gaveUp = e
			fallthrough
		case followsFailure || !s.client.retry.canOutwait(e):
			s.fail(job, renameJob(e, fmt.Sprintf("jobs[%d]", job.index)))
		default:
			again = append(again, job)
			retried.Add(job.spec, e)
			if cause == nil || e.RetryAfter > cause.RetryAfter {
				cause = e
			}
		}
	}
	return again, accepted, cause
}

// fail gives the job its own copy of the error, because only some jobs may exist.
func (s *listSubmission) fail(job *pendingJob, cause *Error) {
	e := *cause
	e.Unknown = job.mayExist
	job.result.Err = &e
	s.failures.Add(job.spec, &e)
}

func anyMayExist(jobs []*pendingJob) bool {
	return slices.ContainsFunc(jobs, func(job *pendingJob) bool { return job.mayExist })
}

// nextWindow returns how many jobs to send next: under a limit, a few more than were accepted. A
// rate limit applies to all jobs alike. Any other may block only the first jobs, so without
// progress the window grows until the later ones are tried too.
func nextWindow(window, accepted int, cause *Error) int {
	limited := cause != nil && cause.Limit != ""
	if limited && (accepted > 0 || isRateLimit(cause)) {
		return accepted + accepted/2 + 1
	}
	return min(2*window, batchJobsMax)
}

func isRateLimit(e *Error) bool {
	return e.Limit == tenancy.LimitSubmitRate.String() ||
		e.Limit == tenancy.LimitSubmitCostRate.String()
}

// provesAbsence reports whether no earlier attempt created the job. These limits never reject a
// duplicate.
func provesAbsence(e *Error) bool {
	return isRateLimit(e) || strings.HasPrefix(e.Limit, "backlog_")
}
