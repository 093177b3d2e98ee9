// Package workertest runs a worker's handlers in tests, without a server.
//
// [Run] treats a task as a [worker.Worker] does, with middleware, payload decoding, the execution
// timeout and panic recovery, and returns the outcome that would be reported. The package keeps no
// state between calls, and a failed outcome does not fail the test. A [Recorder] gives a
// handler a client, and records the jobs that it submits.
//
// The outcome of a handler that waits has the wait and its children. [WithFinishedWait],
// [WithWakeUp] and [WithTimedOutWait] then run the handler's next step.
package workertest

import (
	"context"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
	"github.com/fairlead/fairlead/dataplane/worker"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Option changes how a task is run.
type Option func(*run)

type run struct {
	tb         testing.TB
	waited     map[string][]*pb.Job // by the wait's name
	ctx        func(context.Context) context.Context
	task       worker.Task
	middleware []worker.Middleware
	yield      bool
	keepLog    bool
}

// WithTask changes the task before it runs: its attempt, tenant, labels, execution timeout.
func WithTask(change func(*worker.Task)) Option { return func(r *run) { change(&r.task) } }

// WithMiddleware wraps the handler, the first outermost, after any middleware of earlier options.
func WithMiddleware(m ...worker.Middleware) Option {
	return func(r *run) { r.middleware = append(r.middleware, m...) }
}

// WithContext derives the handler's context from the test's, such as one that is cancelled with
// [worker.ErrCancelled].
func WithContext(derive func(context.Context) context.Context) Option {
	return func(r *run) { r.ctx = derive }
}

// WithCheckpoint resumes the job from a checkpoint, such as the one in an earlier outcome.
func WithCheckpoint(state client.Payload) Option {
	return func(r *run) { r.task.LastCheckpoint = state }
}

// WithYieldRequest asks the job to yield from the start. [worker.Iterate] then takes one step.
func WithYieldRequest() Option { return func(r *run) { r.yield = true } }

// WithKeepLog runs a job that was submitted with KeepLog, so that the outcome has the handler's log
// even if it succeeds.
func WithKeepLog() Option { return func(r *run) { r.keepLog = true } }

// WithAtMostOnce runs a job that was submitted with [client.RetryPolicy.AtMostOnce].
func WithAtMostOnce() Option {
	return func(r *run) { r.task.AtMostOnce, r.task.LastAttempt = true, true }
}

// Run runs the handler that reg has for operation or for a prefix of it, and returns the outcome.
// The job is the first attempt of an interactive one of tenant "test", unless options say
// otherwise. The context ends with the test. The outcome's log, if any, also goes to the test's
// log.
func Run(
	tb testing.TB, reg *worker.Registry, operation string, payload client.Payload,
	options ...Option,
) worker.Outcome {
	tb.Helper()
	r := &run{
		tb: tb, waited: map[string][]*pb.Job{},
		ctx: func(ctx context.Context) context.Context { return ctx },
		task: worker.Task{
			ID: "job_00000000-0000-7000-8000-000000000001", Tenant: "test", Operation: operation,
			Class:   cell.ClassInteractive,
			Payload: payload, Attempt: 1, CreateTime: time.Now(), ExecutionTimeout: time.Hour,
		},
	}
	for _, o := range options {
		o(r)
	}

	ctx := context.WithValue(r.ctx(tb.Context()), sdkrpc.WaitedJobsKey{}, r.waited)
	if r.yield {
		ctx = worker.RequestYield(ctx)
	}

	keep := func(next worker.HandlerFunc) worker.HandlerFunc {
		return func(ctx context.Context, task *worker.Task) (client.Payload, error) {
			if r.keepLog {
				task.KeepLog()
			}
			return next(ctx, task)
		}
	}
	out := worker.Execute(ctx, reg, &r.task, append([]worker.Middleware{keep}, r.middleware...)...)
	if out.Log.Text != "" {
		tb.Logf("log of %s:\n%s", operation, out.Log.Text)
	}
	return out
}

// RunFunc is [Run] for a handler that is in no registry, such as one of [worker.Exec] or
// [worker.HTTP].
func RunFunc(
	tb testing.TB, h worker.HandlerFunc, payload client.Payload, options ...Option,
) worker.Outcome {
	tb.Helper()
	const operation = "test"
	reg := worker.NewRegistry()
	if err := reg.Add(operation, h); err != nil {
		tb.Fatalf("workertest: %v", err)
	}
	return Run(tb, reg, operation, payload, options...)
}
