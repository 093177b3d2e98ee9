package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// CheckpointBytesMax limits the encoded size of a checkpoint.
const CheckpointBytesMax = 16 << 10

const (
	// checkpointWaitMax is how long Checkpoint waits for the cell, so that an outage slows a job
	// down but does not stop it.
	checkpointWaitMax = 10 * time.Second
	// checkpointEvery is the interval between extensions while a job uses checkpoints. It limits
	// both the work that a crash loses and the delay of a request to yield.
	checkpointEvery = time.Second
	// unchangedPause prevents a busy loop with a job that yields, or an endpoint that asks to be
	// called again, without a new checkpoint.
	unchangedPause = time.Second
	// A job that makes progress yields when this percentage of its timeout is left, or time for
	// fewer than this many of its longest steps.
	marginPercent, marginSteps = 20, 2
	// reportCheckpointsMax keeps a Report well below the gateway's request size limit.
	reportCheckpointsMax = 32
)

// ErrYield is the error that a handler returns to give its slot back. The job keeps its place in
// the queue, spends no attempt, and resumes from its last checkpoint. A job that yields unasked and
// without a new checkpoint waits for a second.
var ErrYield error = &outcomeError{err: errors.New("yielded"), snooze: true}

// Checkpoint stores state with the job. Later attempts get it in [Task.LastCheckpoint], even after
// a crash, a failure or a migration. The state is encoded like a result: as JSON, unless it is a
// []byte or a [client.Payload].
//
// Checkpoint returns once the state is on disk. If the cell is unreachable or rejects it, the
// worker logs a warning and the job continues after at most 10 s. The errors are a
// *[cell.FieldError] for state that cannot be encoded in [CheckpointBytesMax], the cause of ctx,
// and [ErrNoAttempt] for a Task that is not being run. If the handler returns the first of them,
// the job fails permanently, because a retry would only repeat the work.
func (t *Task) Checkpoint(ctx context.Context, state any) error {
	if err := t.checkpoints.record(client.Encode(state)); err != nil {
		return err
	}
	return t.checkpoints.flush(ctx)
}

// ShouldYield reports whether the job should store a checkpoint and return [ErrYield], because
// another tenant waits for its slot, its usage has spent a budget, the worker is draining, or an
// attempt with a new checkpoint is close to its execution timeout. A job may ignore the request.
// The cell asks only jobs that have called ShouldYield and have a checkpoint.
func (t *Task) ShouldYield() bool {
	c := t.checkpoints
	if c == nil {
		return false
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if !c.polled.IsZero() {
		c.stepMax = max(c.stepMax, now.Sub(c.polled))
	}

	c.polled = now
	asked := c.asked
	if c.outOfTimeLocked(now, t.ExecutionTimeout) {
		// Below feature level 16, a job past its deadline would expire instead of resuming.
		asked = t.Deadline.IsZero() || now.Before(t.Deadline)
	}
	return asked && !c.rejected
}

// outOfTimeLocked reports whether a drain or the timeout will soon stop the attempt. The timeout
// counts only after progress, so that it still ends a job that makes none.
func (c *checkpoints) outOfTimeLocked(now time.Time, timeout time.Duration) bool {
	select {
	case <-c.draining:
		return true
	default:
	}
	left, margin := timeout-now.Sub(c.began), max(timeout/100*marginPercent, marginSteps*c.stepMax)
	return c.latest != c.lease.GetCheckpoint() && 0 < left && left < margin
}

// Iterate runs a loop over a cursor as a job that checkpoints and yields. It calls step with the
// cursor of the last checkpoint, or else with first, and then with each cursor that step returns,
// until step is done or fails. Return its error from the handler: it may be [ErrYield].
//
// The cursor is stored as JSON about once a second without delaying the loop, and when the attempt
// ends. After a crash, the steps since the last checkpoint run again. A job yields only between
// steps, so keep them to about a second. It also yields once the usage that its steps report with
// [Use] has spent a budget.
//
// Each new cursor reaches step decoded from its JSON, as after a resume: unexported fields are
// lost, and a number in an interface is a float64.
func Iterate[C any](
	ctx context.Context, task *Task, first C,
	step func(ctx context.Context, cursor C) (next C, done bool, err error),
) error {
	cursor, state := first, task.LastCheckpoint
	if state.IsZero() {
		state = client.JSON(first)
	}
	var decoded client.Payload
	for stepped := false; ; stepped = true {
		if err := task.checkpoints.record(state); err != nil {
			return Fatal(err)
		}
		if stepped {
			task.finishStep(ctx)
		}

		// Decoding an unchanged cursor would repeat one step forever if only unexported fields
		// move.
		if !bytes.Equal(state.Body(), decoded.Body()) {
			cursor, decoded = *new(C), state
			if err := state.Decode(&cursor); err != nil {
				return fmt.Errorf("checkpoint does not fit %T: %w", cursor, err)
			}
		}
		if task.ShouldYield() && stepped {
			return ErrYield
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		next, done, err := step(ctx, cursor)
		if done || err != nil {
			return err
		}
		cursor, state = next, client.JSON(next)
	}
}

// finishStep follows a step whose checkpoint was recorded. If the cell is due a report of the usage,
// it waits for the response, which says whether the budget is spent.
func (t *Task) finishStep(ctx context.Context) {
	c := t.checkpoints
	c.stepped.Store(true)
	if u, ok := ctx.Value(usageKey{}).(*usage); ok && c.takeUsageDue(u) {
		_ = c.flush(ctx) // the next step notices that ctx has ended
	}
}

// takeUsageDue reports whether the usage has grown enough since it last returned true. It is false
// while checkpoints are not stored, because the job could not yield and would only be delayed.
func (c *checkpoints) takeUsageDue(u *usage) bool {
	every := c.lease.GetReportUsageEvery()
	if len(every) == 0 {
		return false
	}
	used := u.soFar().Map()

	c.mu.Lock()
	defer c.mu.Unlock()
	for resource, amount := range every {
		if !c.rejected && used[resource]-c.usageReported[resource] >= amount {
			c.usageReported = used
			return true
		}
	}
	return false
}

// RequestYield returns a context for [Execute] in which [Task.ShouldYield] is true.
func RequestYield(ctx context.Context) context.Context {
	signals := newShutdownSignals()
	close(signals.draining)
	return context.WithValue(ctx, shutdownKey{}, signals)
}

// checkpoints passes an attempt's checkpoints from its handler to the session, and requests to
// yield the other way.
type checkpoints struct {
	session  *session // nil in Execute
	lease    *pb.JobLease
	draining <-chan struct{}
	wake     chan struct{} // asks for an extension now
	began    time.Time     // when the handler started
	stepped  atomic.Bool   // a step has returned the next cursor in this attempt

	mu       sync.Mutex
	latest   *pb.Payload   // replaced, never modified
	stored   *pb.Payload   // equal to latest as a pointer once the cell has it
	answered chan struct{} // closed when Checkpoint may return; nil if no call waits
	polled   time.Time     // when the handler last called ShouldYield
	stepMax  time.Duration // the longest time between two such calls
	asked    bool          // the cell has asked it to yield
	rejected bool          // the last checkpoint sent was not stored

	usageReported map[string]float64 // see takeUsageDue
}

// begin prepares c for a handler, and returns it.
func (c *checkpoints) begin(s *session, a *attempt) *checkpoints {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.session, c.lease, c.draining = s, a.lease, s.shutdown.draining
	c.wake = a.pipeline.checkpointWake
	c.latest, c.stored = a.lease.GetCheckpoint(), a.lease.GetCheckpoint()
	return c
}

// record makes state the checkpoint to send next.
func (c *checkpoints) record(state client.Payload) error {
	if c == nil {
		return ErrNoAttempt
	}

	m, err := state.Proto()
	if n := len(state.Body()); err == nil && n > CheckpointBytesMax {
		err = fmt.Errorf("has %d bytes, but the limit is %d", n, CheckpointBytesMax)
	} else if err == nil && m == nil {
		err = errors.New("is empty")
	}

	if err != nil {
		return &cell.FieldError{
			Field: fieldCheckpoint, Problem: err.Error(),
			Remedy: "store a small value, such as a cursor or a reference to the data",
		}
	}
	if data, ok := m.GetBody().(*pb.Payload_Data); ok {
		data.Data = bytes.Clone(data.Data) // the handler may reuse its buffer
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if !proto.Equal(m, c.latest) {
		c.latest = m
	}
	return nil
}

// fieldCheckpoint is the field that the errors of record name.
const fieldCheckpoint = "checkpoint"

// isInvalidCheckpoint reports whether err wraps the rejection of a state by record.
func isInvalidCheckpoint(err error) bool {
	invalid, ok := errors.AsType[*cell.FieldError](err)
	return ok && invalid.Field == fieldCheckpoint
}

// advanced reports whether the attempt has recorded a new checkpoint.
func (c *checkpoints) advanced() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latest != c.lease.GetCheckpoint()
}

// flush waits until the cell has answered for the latest checkpoint.
func (c *checkpoints) flush(ctx context.Context) error {
	c.mu.Lock()
	if c.session == nil || c.latest == c.stored {
		c.mu.Unlock()
		return context.Cause(ctx)
	}

	if c.answered == nil {
		c.answered = make(chan struct{})
	}

	answered := c.answered
	c.mu.Unlock()
	notify(c.wake)

	select {
	case <-answered:
	case <-ctx.Done():
	case <-time.After(checkpointWaitMax):
		c.reject("no response in " + checkpointWaitMax.String())
	}
	return context.Cause(ctx)
}

// reject logs the first of a series of checkpoints that were not stored.
func (c *checkpoints) reject(why string) {
	c.mu.Lock()
	first := !c.rejected
	c.rejected = true
	c.mu.Unlock()
	if first {
		c.session.log.Warn("a checkpoint was not stored; the job continues",
			"job", c.lease.GetJobId(), "tenant", c.lease.GetTenant(), "error", why)
	}
}

// state returns the checkpoint that the cell does not have yet, or nil, whether the handler waits
// for it, and whether the handler can yield.
func (c *checkpoints) state() (unsent *pb.Payload, waits, canYield bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest != c.stored {
		unsent = c.latest
	}
	return unsent, c.answered != nil, !c.polled.IsZero() && !c.rejected && c.latest != nil
}

// extended takes the cell's response to an extension that carried the checkpoint sent, which may be
// nil. There is no result if the lease is no longer valid.
func (c *checkpoints) extended(sent *pb.Payload, result *pb.CheckpointResult, yield bool) {
	rejection := result.GetRejection()
	if rejection != nil {
		c.reject(rejection.GetMessage())
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = yield
	if sent != nil && result != nil && rejection == nil {
		c.stored, c.rejected = sent, false
	}

	if c.answered != nil && sent == c.latest && rejection.GetRetryAfter() == nil {
		close(c.answered)
		c.answered = nil
	}
}

// extension returns the attempt's extension. The caller holds session.mu.
func (a *attempt) extension() *pb.Extension {
	x := &pb.Extension{
		JobId: a.key.job, Token: a.key.token, Progress: a.progress.Load(),
		Unstarted: a.started.IsZero(),
	}
	if u := a.usage.Load(); u != nil {
		x.Resources = u.soFar().Map()
	}

	if a.phase == phaseRunning && !a.revoked {
		x.Checkpoint, _, x.CanYield = a.checkpoints.state()
		x.Stepped = a.checkpoints.stepped.Load()
		a.log.addTo(x)
	}
	return x
}

// answerCheckpoints passes the response to an extension on to the handlers.
func answerCheckpoints(chunk []*attempt, req *pb.ReportRequest, answer *pb.ReportResponse) {
	results, yields := map[leaseKey]*pb.CheckpointResult{}, map[leaseKey]bool{}
	for _, r := range answer.GetCheckpoints() {
		results[keyOf(r)] = r
	}
	for _, ref := range answer.GetYields() {
		yields[keyOf(ref)] = true
	}
	for i, a := range chunk {
		sent := req.GetExtensions()[i].GetCheckpoint()
		a.checkpoints.extended(sent, results[a.key], yields[a.key])
	}
}

// extensionChunk returns the attempts at the start of list that fit in one Report, and their
// extensions. The caller holds session.mu.
func extensionChunk(list []*attempt) (chunk []*attempt, extensions []*pb.Extension) {
	most := min(len(list), reportExtensionsMax)
	for n, logs := 0, 0; len(extensions) < most && n < reportCheckpointsMax &&
		logs < reportLogBytesMax; {
		x := list[len(extensions)].extension()
		logs += len(x.GetLog())
		extensions = append(extensions, x)
		if x.GetCheckpoint() != nil {
			n++
		}
	}
	return list[:len(extensions)], extensions
}
