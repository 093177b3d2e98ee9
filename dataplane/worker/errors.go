package worker

import (
	"errors"
	"fmt"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The causes of a handler's cancellation, as returned by [context.Cause].
var (
	// ErrCancelled is the cause when the cell stops the attempt because the job was cancelled,
	// preempted or reassigned.
	ErrCancelled = errors.New("job was cancelled")
	// ErrLeaseLost is the cause when [Config.StopAtLeaseEnd] is set and the lease could not be
	// extended in time. Another worker may have the job.
	ErrLeaseLost = errors.New("lease was lost")
	// ErrTimedOut is the cause when the attempt ran longer than the job's execution timeout.
	ErrTimedOut = errors.New("execution timeout")
	// ErrShutdown is the cause when the worker is stopping and the drain timeout has passed. The
	// job is released without using an attempt.
	ErrShutdown = errors.New("worker is shutting down")
)

// ErrUnable matches errors from [Unable] in errors.Is, so that middleware can override them.
var ErrUnable = errors.New("this worker cannot run the job")

// Fatal wraps err so that the job fails without further retries.
func Fatal(err error) error { return &outcomeError{err: err, fatal: true} }

// RetryAfter wraps err so that the job is retried after at least d, as for HTTP 429. It normally
// uses an attempt and affects no other job. If several jobs are refused and few succeed, the cell
// pauses their rate budgets, or else the tenant's operation, and attempts are free during that
// pause. To wait without using an attempt, use [Snooze].
func RetryAfter(err error, d time.Duration) error {
	return &outcomeError{err: err, hasDelay: true, delay: max(0, d)}
}

// RetryAfterHeader is [RetryAfter] for the text of a Retry-After header, with seconds or a date.
// The delay is between 1 second and 1 day. An empty or unreadable header gives 1 second.
func RetryAfterHeader(err error, header string) error {
	return RetryAfter(err, max(retryAfterDelay(header), time.Second))
}

// Snooze returns an error that postpones the job for d. The attempt does not count, so only a
// deadline ends a job that keeps snoozing.
func Snooze(d time.Duration) error {
	return &outcomeError{err: errors.New("snoozed"), snooze: true, delay: max(0, d)}
}

// Unable wraps err to report a problem with the worker instead of the job, such as a missing
// program or a lack of file descriptors. The job is released to other workers, and the attempt does
// not count. This worker stops leasing the operation for 1 s, backing off to 30 s, and logs the
// start and end of the outage. If it offers the operation through a prefix, the prefix's other
// operations continue. If the operation has run on this worker before, or on none, the worker then
// keeps leasing its jobs, and postpones them by up to 30 s.
func Unable(err error) error { return &outcomeError{err: err, unable: true} }

// unableBecause is [Unable] for a cause that no job can influence.
func unableBecause(cause outageCause, err error) error {
	return &outcomeError{err: err, unable: true, cause: cause}
}

// unableToReach is [Unable] for a service that accepts no connection.
func unableToReach(service endpoint, err error) error {
	return &outcomeError{err: err, unable: true, cause: causeService, service: service}
}

// unableMidway is [Unable] for a program that has started.
func unableMidway(err error) error {
	return &outcomeError{err: err, unable: true, interrupted: true}
}

// errStoppedWithWorker releases the job of a program that got the worker's stop signal too.
var errStoppedWithWorker error = &outcomeError{
	err: errors.New("snoozed"), snooze: true, interrupted: true,
}

// outcomeError is an error with which a handler chooses the attempt's outcome.
type outcomeError struct {
	err      error
	fatal    bool
	snooze   bool
	unable   bool
	hasDelay bool
	delay    time.Duration
	wait     *pb.Wait
	// interrupted marks a release that the job did not ask for, after it may have done some work.
	interrupted bool
	cause       outageCause // if unable is set
	service     endpoint    // if the cause is causeService
}

// isOutcomeError reports whether err wraps a [outcomeError].
func isOutcomeError(err error) bool { return errors.As(err, new(*outcomeError)) }

func (e *outcomeError) Error() string {
	switch {
	case e.err == nil:
		return "unspecified error"
	case e.snooze && e != ErrYield: //nolint:errorlint // its identity, not a wrapper's
		return fmt.Sprintf("%v for %v", e.err, e.delay)
	default:
		return e.err.Error()
	}
}

func (e *outcomeError) Unwrap() error { return e.err }

// Is reports whether target is [ErrUnable] and e was made by [Unable].
func (e *outcomeError) Is(target error) bool { return target == ErrUnable && e.unable }
