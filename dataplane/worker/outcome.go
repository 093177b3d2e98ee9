package worker

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The cell's limits on the size of an outcome.
const (
	// ResultBytesMax is a cell's default limit on a result. A result that exceeds the cell's limit
	// is not stored. The job still succeeds, and reading its result returns an error.
	ResultBytesMax = 64 << 10
	// ResultBytesHard is the highest result limit of any cell. A larger result is not even sent.
	ResultBytesHard = 1 << 20
	// ErrorBytesMax limits the text of a failure; the rest is cut off.
	ErrorBytesMax = 8 << 10

	stackBytesMax = 4 << 10
)

// Verdict is the kind of an attempt's outcome.
type Verdict uint8

// The verdicts.
const (
	VerdictSuccess Verdict = iota + 1 // the job ends with a result
	VerdictFailure                    // the attempt counts
	VerdictRelease                    // the job goes back, and the attempt does not count
	VerdictWait                       // like a release, but the job waits; see [Task.Wait]
)

func (v Verdict) String() string {
	switch v {
	case VerdictSuccess:
		return "success"
	case VerdictFailure:
		return "failure"
	case VerdictRelease:
		return "release"
	case VerdictWait:
		return "wait"
	default:
		return fmt.Sprintf("verdict(%d)", uint8(v))
	}
}

// Outcome is the reported result of one attempt.
type Outcome struct {
	Verdict    Verdict
	Result     client.Payload // of a success; may be none
	Error      string         // of a failure
	Fatal      bool           // of a failure: no further attempt
	RetryAfter *time.Duration // of a failure: see [RetryAfter]
	Delay      time.Duration  // of a release: how long the job waits before it runs again
	Unable     string         // of a release: why this worker cannot run such jobs; see [Unable]
	RunTime    time.Duration  // how long the handler ran
	Used       cell.Resources // the usage that the handler reported; see [Use]
	UsageFault string         // the first error in parsing that usage, if any
	Checkpoint client.Payload // unless a success: the last one, unless the cell has it
	TimedOut   bool           // of a failure: the execution timeout caused it
	// Log is the log that the cell keeps: that of an attempt that failed or was stopped, or whose
	// job asked to keep it. See [Task.Logger].
	Log Log
	// ResultError says why a success has no Result, although the handler returned one: it cannot be
	// encoded, or it exceeds [ResultBytesHard]. Readers of the result get this text as an error.
	ResultError string
	// Wait is what the job waits for, with [VerdictWait].
	Wait *pb.Wait
	// Children has the jobs that [Task.WaitFor] would have submitted. Only [Execute] sets it.
	Children []client.Job

	reported resourceSet // tells a reported zero in Used from no report
	// postponed is set if the handler of a job that runs at most once has asked for the release.
	// The cell fails such a job after any other release, unless the handler never started.
	postponed bool
	cause     outageCause // of Unable
	service   endpoint    // if the cause is causeService
	repeated  bool        // see [session.postponeRepeat]
}

// Execute runs task as a [Worker] would: through middleware, of which the first is the outermost,
// with the task's execution timeout, and with panics turned into failures. It returns a failure
// when reg has no handler for the task's operation. The children of a wait are not submitted, but
// returned in [Outcome.Children].
func Execute(ctx context.Context, reg *Registry, task *Task, middleware ...Middleware) Outcome {
	entry, _ := cell.MatchOffer(reg.Operations(), task.Operation)
	h := reg.handlers[entry]
	if h == nil {
		return Outcome{Verdict: VerdictFailure, Error: "no handler for operation " + task.Operation}
	}

	task = new(*task)
	task.viaPrefix = entry != task.Operation
	task.checkpoints = &checkpoints{draining: shutdownSignalsOf(ctx).draining}
	task.log = new(taskLog).begin(LogBytesDefault, task.Labels, nil)
	done := make(chan Outcome, 1)
	go func() {
		// Use a separate goroutine, because a handler may call runtime.Goexit.
		out := exitedOutcome
		defer func() { done <- out }()
		execute(ctx, wrap(h, middleware), task, &out)
	}()
	return <-done
}

func wrap(h HandlerFunc, middleware []Middleware) HandlerFunc {
	for _, m := range slices.Backward(middleware) {
		h = m(h)
	}
	return h
}

// exitedOutcome is the outcome of a handler that called runtime.Goexit.
var exitedOutcome = Outcome{
	Verdict: VerdictFailure,
	Error:   "handler ended its goroutine (runtime.Goexit): return an error instead",
}

// execute runs h and sets *out once it has returned or panicked. It leaves *out alone when h ends
// the goroutine.
func execute(ctx context.Context, h HandlerFunc, task *Task, out *Outcome) {
	if task.ExecutionTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, task.ExecutionTimeout, ErrTimedOut)
		defer cancel()
	}

	began, checkpoints := time.Now(), task.checkpoints
	checkpoints.began = began
	within := &attemptContext{Context: ctx, task: task}
	task.waits = &within.waits
	if checkpoints.session == nil {
		task.waits.supplied, _ = ctx.Value(sdkrpc.WaitedJobsKey{}).(map[string][]*pb.Job)
	}
	if task.usage != nil {
		task.usage.Store(&within.usage)
	}
	defer func() {
		if p := recover(); p != nil {
			task.err, _ = p.(error)
			*out = Outcome{Verdict: VerdictFailure, Error: clip(fmt.Sprintf("panic: %v\n%s",
				p, panicStack()))}
		}

		out.RunTime = time.Since(began)
		if task.AtMostOnce {
			out.RunTime = max(out.RunTime, 1) // a coarse clock must not hide the start
		}

		if out.Verdict != VerdictSuccess {
			unsent, _, _ := checkpoints.state()
			out.Checkpoint = client.PayloadOf(unsent)
		}

		stopped := ctx.Err() != nil && out.Verdict != VerdictSuccess
		out.Log = task.log.take(out.Verdict == VerdictFailure || stopped || out.Unable != "")
		var fault error
		out.Used, fault = within.usage.take()
		out.reported = within.usage.reportedResources()
		if fault != nil {
			out.UsageFault = clip(fault.Error())
		}
	}()

	result, err := h(within, task)
	children, dropped := within.waits.take()
	if err == nil {
		err = dropped
	}

	task.err = err
	*out = outcomeOf(result, err, context.Cause(ctx), task)
	out.Children = children
}

// outcomeOf converts a handler's return values to an outcome. A success counts even after the
// timeout. An error after a lost lease, a cancellation or a shutdown is attributed to that event
// and does not use an attempt.
func outcomeOf(result client.Payload, err, cause error, task *Task) Outcome {
	if err == nil {
		return successOf(result)
	}

	if v, ok := errors.AsType[*outcomeError](err); ok {
		postponed := (v.unable || v.snooze) && task.AtMostOnce && !v.interrupted
		switch {
		case v.unable:
			return Outcome{
				Verdict: VerdictRelease, Unable: clip(err.Error()), postponed: postponed,
				cause: v.cause, service: v.service,
			}
		case v.wait != nil:
			return Outcome{Verdict: VerdictWait, Wait: v.wait}
		case errors.Is(v, ErrYield) && !task.checkpoints.advanced() && !task.ShouldYield():
			return Outcome{Verdict: VerdictRelease, Delay: unchangedPause}
		case v.snooze:
			return Outcome{Verdict: VerdictRelease, Delay: v.delay, postponed: postponed}
		case v.hasDelay:
			return Outcome{Verdict: VerdictFailure, Error: clip(err.Error()), RetryAfter: &v.delay}
		default:
			return Outcome{Verdict: VerdictFailure, Error: clip(err.Error()), Fatal: v.fatal}
		}
	}

	switch {
	case isInvalidCheckpoint(err):
		return Outcome{Verdict: VerdictFailure, Fatal: true, Error: clip(err.Error())}
	case errors.Is(cause, ErrTimedOut):
		return Outcome{Verdict: VerdictFailure, TimedOut: true, Error: clip(fmt.Sprintf(
			"execution timeout of %v: %v", task.ExecutionTimeout, err))}
	case errors.Is(cause, ErrShutdown), errors.Is(cause, ErrLeaseLost),
		errors.Is(cause, ErrCancelled):
		return Outcome{Verdict: VerdictRelease}
	default:
		return Outcome{Verdict: VerdictFailure, Error: clip(err.Error())}
	}
}

func successOf(result client.Payload) Outcome {
	_, err := result.Proto()
	if n := len(result.Body()); err == nil && n > ResultBytesHard {
		err = fmt.Errorf("has %d bytes, but the limit is %d: store it elsewhere and return a "+
			"reference", n, ResultBytesHard)
	}
	if err != nil { // the work is done, so the job succeeds all the same
		result = resultError("result: " + err.Error())
	}

	if result.ContentType() == cell.ResultErrorType {
		return Outcome{Verdict: VerdictSuccess, ResultError: string(result.Body())}
	}
	return Outcome{Verdict: VerdictSuccess, Result: result}
}

// proto returns the outcome of the lease l in its wire form.
func (o Outcome) proto(l *pb.JobLease) *pb.Outcome {
	p := &pb.Outcome{JobId: l.GetJobId(), Token: l.GetToken()}
	if o.RunTime > 0 {
		p.RunTime = durationpb.New(o.RunTime)
	}

	p.Resources = o.reported.withZeros(o.Used.Map())
	p.Checkpoint, _ = o.Checkpoint.Proto() // record has validated it
	p.Log, p.LogTruncated = o.Log.Text, o.Log.Truncated

	switch o.Verdict {
	case VerdictSuccess:
		if o.ResultError != "" {
			o.Result = resultError(o.ResultError)
		}
		result, _ := o.Result.Proto() // successOf has validated it
		p.Result = &pb.Outcome_Success{Success: &pb.Success{Result: result}}
	case VerdictFailure:
		f := &pb.Failure{Error: o.Error, Fatal: o.Fatal, TimedOut: o.TimedOut}
		if o.RetryAfter != nil {
			f.RetryAfter = durationpb.New(*o.RetryAfter)
		}
		p.Result = &pb.Outcome_Failure{Failure: f}
	case VerdictRelease:
		r := &pb.Release{}
		if o.Delay > 0 || o.postponed {
			r.Delay = durationpb.New(o.Delay)
		}
		p.Result = &pb.Outcome_Release{Release: r}
	case VerdictWait:
		p.Result = &pb.Outcome_Wait{Wait: o.Wait}
	default:
		panic(fmt.Sprintf("worker: outcome of job %s has %v", l.GetJobId(), o.Verdict))
	}
	return p
}

// clip makes s valid UTF-8 of at most [ErrorBytesMax] bytes.
func clip(s string) string {
	const mark = " ... (cut)"
	s = strings.ToValidUTF8(s, "\uFFFD")
	if len(s) <= ErrorBytesMax {
		return s
	}
	return strings.ToValidUTF8(s[:ErrorBytesMax-len(mark)], "") + mark
}

// panicStack returns the frames from the one that panicked.
func panicStack() string {
	s := string(debug.Stack())
	if _, after, ok := strings.Cut(s, "\npanic("); ok {
		if _, frames, ok := strings.Cut(after, "\n"); ok { // the arguments of panic
			if _, frames, ok = strings.Cut(frames, "\n"); ok { // and its file
				s = frames
			}
		}
	}
	return s[:min(len(s), stackBytesMax)]
}
