package jobcmd

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobage"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/tracing"
)

// A large bulk file has several calls in flight, so that it does not wait a round trip for each. Only
// a call's first attempt runs concurrently. Its results and retries are handled in the file's order.
const (
	fileCallsMax      = 8
	fileCallsBytesMax = 4 * batchBytesMax
	// orderedBytesMax is the size of the largest file whose jobs are all accepted in its order.
	orderedBytesMax = 4 << 20
)

// isLarge reports whether a file saves enough round trips to give up the order of its jobs. A pipe
// and standard input (nil) have no size, and keep their order.
func isLarge(file *os.File) bool {
	if !rereadable(file) {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Size() > orderedBytesMax
}

// fileCall is one call with consecutive jobs of a bulk file.
type fileCall struct {
	jobs  []queued
	bytes int
	keys  map[jobKey]bool
	req   *pb.SubmitBatchRequest
	spans tracing.Submission

	done chan struct{} // closed once resp and err have the first attempt's outcome
	resp *pb.SubmitBatchResponse
	err  error
}

// jobKey is a key that makes a job's outcome depend on an earlier job with the same key.
type jobKey struct{ kind, name string }

func keysOf(spec *pb.JobSpec) [3]jobKey {
	return [...]jobKey{
		{"idempotency", spec.GetIdempotencyKey()},
		{"sequence", spec.GetSequence()},
		{"unique", spec.GetUniqueKey()},
	}
}

// flush sends the pending jobs and finishes all calls.
func (s *fileSubmitter) flush(ctx context.Context) error {
	err := s.send(ctx)
	for err == nil && len(s.calls) > 0 {
		err = s.finishOldest(ctx)
	}
	return err
}

// send starts a call with the pending jobs, as soon as the limits on calls in flight allow it.
func (s *fileSubmitter) send(ctx context.Context) error {
	if s.session == nil {
		return s.show()
	}
	if len(s.pending) == 0 {
		return nil
	}

	for s.mustWait() {
		if err := s.finishOldest(ctx); err != nil {
			return err
		}
	}

	call := s.startCall(ctx, s.pending)
	call.bytes = s.bytes
	s.calls = append(s.calls, call)
	s.pending, s.bytes = nil, 0
	return nil
}

// mustWait reports whether a call must finish before the pending jobs are sent. The first call goes
// alone, since the address or API key may be wrong. So does every call after a retry: the server or
// the link is then the limit, and more calls would only compete with each other.
func (s *fileSubmitter) mustWait() bool {
	if !s.large || !s.responded || s.retried {
		return len(s.calls) > 0
	}

	bytes := s.bytes
	for _, call := range s.calls {
		bytes += call.bytes
	}
	return len(s.calls) == fileCallsMax || bytes > fileCallsBytesMax
}

// finishRelated finishes the calls that share a key with a job, so that it cannot overtake them.
func (s *fileSubmitter) finishRelated(ctx context.Context, spec *pb.JobSpec) error {
	for _, key := range keysOf(spec) {
		for slices.ContainsFunc(s.calls, func(call *fileCall) bool { return call.keys[key] }) {
			if err := s.finishOldest(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// startCall makes the first attempt of a call in the background.
func (s *fileSubmitter) startCall(ctx context.Context, jobs []queued) *fileCall {
	call := &fileCall{
		jobs: jobs, keys: make(map[jobKey]bool, len(jobs)), req: &pb.SubmitBatchRequest{},
		done: make(chan struct{}),
	}
	for _, q := range jobs {
		call.req.Jobs = append(call.req.Jobs, q.spec)
		for _, key := range keysOf(q.spec) {
			if key.name != "" {
				call.keys[key] = true
			}
		}
	}

	call.spans = s.a.StartSubmission(ctx, call.req.GetJobs()...)
	s.callers.Go(func() {
		defer close(call.done)
		ctx, cancel := context.WithTimeout(ctx,
			min(s.session.Timeout, client.AttemptTimeoutDefault))
		defer cancel()
		s.try(ctx, call)
	})
	return call
}

// try makes one attempt of a call.
func (s *fileSubmitter) try(ctx context.Context, call *fileCall) {
	ages := make([]time.Duration, len(call.jobs))
	for i, q := range call.jobs {
		ages[i] = time.Since(q.read)
	}
	call.resp, call.err = s.session.Jobs.SubmitBatch(jobage.Attach(ctx, ages...), call.req)
}

// oldestDone returns the done channel of the oldest call, or nil if no call is in flight.
func (s *fileSubmitter) oldestDone() <-chan struct{} {
	if len(s.calls) == 0 {
		return nil
	}
	return s.calls[0].done
}

// finishOldest waits for the oldest call and reports its results. It retries the jobs rejected for
// lack of capacity for as long as some are accepted.
func (s *fileSubmitter) finishOldest(ctx context.Context) error {
	call := s.calls[0]
	s.calls = slices.Delete(s.calls, 0, 1)

	backoff := client.Backoff{Min: cli.RetryDelayMin, Max: cli.RetryDelayMax}
	for n, moved := 1, time.Now(); ; n++ {
		left, why, err := s.await(ctx, call)
		if err != nil || len(left) == 0 {
			return err
		}
		if len(left) < len(call.jobs) {
			n, moved = 1, time.Now()
		}

		s.retried = true
		if time.Since(moved) >= s.session.Timeout {
			return s.giveUp(ctx, left, why)
		}

		pause := backoff.Next(n, why.GetRetryAfter().AsDuration())
		s.progress.UpdateBeforef(pause, "%s; line %d is waiting and will be resent in %s: %s",
			s.counts(), left[0].line, output.Duration(max(pause.Round(time.Second), time.Second)),
			output.Safe(why.GetMessage()))
		if client.Pause(ctx, pause) != nil {
			return s.stopped(ctx, &failure.Problem{})
		}
		call = s.startCall(ctx, left)
	}
}

// giveUp rejects a single job for which there is no capacity. Several such jobs stop the submission.
func (s *fileSubmitter) giveUp(ctx context.Context, left []queued, why *pb.Rejection) error {
	first, code := left[0], failure.OfRejection(why)
	if len(left) > 1 {
		return s.stopped(ctx,
			failure.Newf(code, "no capacity for line %d and the lines after it", first.line).
				Because(why.GetMessage()))
	}

	s.reject(first.line, code, why.GetMessage())
	s.failed.Add(first.spec, first.line)
	return nil
}

// await waits for a call's response, through an outage if it must. It returns the jobs that may be
// accepted later, and the rejection of the first.
func (s *fileSubmitter) await(
	ctx context.Context, call *fileCall,
) (left []queued, why *pb.Rejection, err error) {
	outageMax := s.session.Timeout
	if s.responded {
		outageMax = max(outageMax, batchOutageMax)
	}
	doing := fmt.Sprintf("submit lines %d to %d", call.jobs[0].line, call.jobs[len(call.jobs)-1].line)

	first := true
	err = s.session.Retry(ctx, outageMax, s.responded, doing, func(ctx context.Context) error {
		if first {
			first = false
			<-call.done
		} else {
			s.retried = true
			s.try(ctx, call)
		}
		return call.err
	})
	results := call.resp.GetResults()
	cli.EndBatchSpans(call.spans, results, err)

	if r := rejection.From(err); r != nil && retryable(r) {
		s.responded = true
		return call.jobs, r, nil
	}
	if err != nil {
		return nil, nil, s.stopped(ctx, failure.Explain(err))
	}
	if len(results) != len(call.jobs) {
		return nil, nil, fmt.Errorf("the server returned %d results for %d jobs", len(results),
			len(call.jobs))
	}

	s.responded = true
	return s.record(call.jobs, results)
}

// record counts and prints the results of a call, and returns what await does.
func (s *fileSubmitter) record(
	jobs []queued, results []*pb.SubmitResult,
) (left []queued, why *pb.Rejection, err error) {
	var accepted []*pb.SubmitResult
	for i, r := range results {
		q := jobs[i]
		switch rejected := r.GetRejection(); {
		case rejected == nil:
			accepted = append(accepted, r)
			s.caveats.add(r)
			if r.GetDuplicate() {
				s.duplicates++
			}
		case retryable(rejected):
			left = append(left, q)
			if why == nil {
				why = rejected
			}
			continue
		default:
			s.reject(q.line, failure.OfRejection(rejected), rejected.GetMessage())
			s.failed.Add(q.spec, q.line)
		}
		s.lastSent = max(s.lastSent, q.line)
	}
	s.accepted += len(accepted)

	// On a terminal, the printed ids already show progress.
	if !s.a.Interactive || !s.a.OutIsTerminal {
		s.progress.Updatef("%s", s.counts())
	}
	return left, why, s.list.Add(accepted...)
}

// abandonCalls waits for the calls in flight without retrying them. It prints the jobs that they
// created, and returns their number.
func (s *fileSubmitter) abandonCalls() (int, error) {
	var accepted []*pb.SubmitResult
	for _, call := range s.calls {
		<-call.done
		cli.EndBatchSpans(call.spans, call.resp.GetResults(), call.err)
		for _, r := range call.resp.GetResults() {
			if r.GetRejection() == nil {
				accepted = append(accepted, r)
			}
		}
	}

	s.calls = nil
	if len(accepted) == 0 {
		return 0, nil
	}
	return len(accepted), s.list.Add(accepted...)
}

// retryable reports whether a rejected job may be accepted later without a change.
func retryable(r *pb.Rejection) bool {
	if r.GetLimit() == tenancy.LimitQuota.String() {
		return false // a quota may take hours to reset
	}
	return r.GetRetryAfter().AsDuration() > 0 || r.GetReason() == rejection.ReasonNotApplied ||
		r.GetReason() == rejection.ReasonOutcomeUnknown
}
