package worker

import (
	"context"
	"errors"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// failureHookTimeout is how long an outcome and its slot wait for [Config.OnFailure].
const failureHookTimeout = 5 * time.Second

// Failure is a failed attempt, as passed to [Config.OnFailure].
type Failure struct {
	Task *Task
	// Err has the text that the job stores, and wraps the handler's error.
	Err error
	// Final is set if the job will not be retried. After a [RetryAfter] in the last attempt, the
	// hook is called a second time with Final if the cell counts that attempt.
	Final bool
}

// attemptError has a failure's reported text, and keeps its cause for error trackers.
type attemptError struct {
	text  string
	cause error
}

func (e *attemptError) Error() string { return e.text }
func (e *attemptError) Unwrap() error { return e.cause }

// notifyFailure calls the failure hook if the attempt failed. The hook cannot change the outcome.
func (s *session) notifyFailure(ctx context.Context, task *Task, out *Outcome) {
	if out.Verdict != VerdictFailure {
		return
	}
	s.callFailureHook(ctx, Failure{
		Task: task, Err: &attemptError{out.Error, task.err},
		// Only the cell knows whether a throttled attempt counts.
		Final: out.Fatal || task.LastAttempt && out.RetryAfter == nil,
	})
}

// notifyExhausted calls the failure hook if the cell has failed a job after a throttled attempt.
func (s *session) notifyExhausted(ctx context.Context, n note) {
	a := n.attempt
	failure := a.report.outcome.GetFailure()
	if s.cfg.OnFailure == nil || failure.GetRetryAfter() == nil ||
		n.result.GetState() != pb.JobState_JOB_STATE_FAILED {
		return
	}
	err := &attemptError{failure.GetError(), a.report.cause}
	final := Failure{Task: taskOf(a.lease), Err: err, Final: true}
	s.hooks.Go(func() { s.callFailureHook(ctx, final) })
}

// callFailureHook abandons a hook that outlasts its context, so that it cannot hold a slot.
func (s *session) callFailureHook(ctx context.Context, f Failure) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), failureHookTimeout)
	go func() {
		defer cancel()
		defer s.logPanic("the failure hook panicked", f.Task)
		s.cfg.OnFailure(ctx, f)
	}()
	<-ctx.Done()
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		s.log.Warn("the failure hook is too slow", "job", f.Task.ID, "limit", failureHookTimeout)
	}
}

// logPanic, when deferred, recovers from a panic in the application's code around a handler.
func (s *session) logPanic(message string, task *Task) {
	p := recover()
	if p != nil {
		s.log.Warn(message, "job", task.ID, "panic", p, "stack", panicStack())
	}
}
