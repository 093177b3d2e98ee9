package worker

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file decides whether a handler's wait is over or ends its run. The cell stores a record of
// each wait and sends the records with every lease, so nothing is replayed: the handler runs again
// from the top, and a call whose wait has ended returns its record.

// The cell's limits on a wait.
const (
	waitNameBytesMax = 64
	waitTargetsMax   = 1_000
	waitTimeoutMax   = 365 * 24 * time.Hour
)

// ErrWaiting matches, in errors.Is, the errors with which [Task.Wait] and [Task.WaitFor] end a run.
// They are not failures. Middleware should pass them on, like [ErrYield].
var ErrWaiting = errors.New("the job waits")

// WaitOption configures [Task.Wait] or [Task.WaitFor].
type WaitOption func(*waitOptions)

type waitOptions struct {
	jobs, batches []string
	hasTargets    bool // the caller gave jobs or batches, even if the lists are empty
	timeout       *durationpb.Duration
}

// ForJobs makes [Task.Wait] wait for jobs of the task's class. Without IDs, it adds nothing to wait
// for, and does not turn the call into a wait for a wake-up.
func ForJobs(ids ...string) WaitOption {
	return func(o *waitOptions) { o.jobs, o.hasTargets = append(o.jobs, ids...), true }
}

// ForBatches is like [ForJobs], for closed job batches.
func ForBatches(ids ...string) WaitOption {
	return func(o *waitOptions) { o.batches, o.hasTargets = append(o.batches, ids...), true }
}

// WithTimeout ends the wait after d, which must be positive and at most 365 days. It cancels no
// job. By default a wait has no limit.
func WithTimeout(d time.Duration) WaitOption {
	return func(o *waitOptions) { o.timeout = durationpb.New(d) }
}

func waitOptionsOf(options []WaitOption) (o waitOptions) {
	for _, apply := range options {
		apply(&o)
	}
	return o
}

// Wait gives up the job's slot until the jobs and batches in the options have finished, or else
// until [client.Client.RunNow] wakes it. It does no I/O and uses no attempt.
//
// The first call returns an [ErrWaiting], which the handler must return. When the wait is over, the
// handler runs again from the top with its checkpoint, and the call with the same name returns the
// result. The name has 1 to 64 letters, digits and . _ : -, and is unique within the job. An
// invalid wait returns a [Fatal] error.
//
// Anybody may wake a job, so check your own condition in a loop. A wait for a wake-up returns its
// result once in each run, and then waits again:
//
//	for !approved(task.ID) {
//		waited, err := task.Wait("approval", worker.WithTimeout(24*time.Hour))
//		if err != nil {
//			return err
//		}
//		if waited.TimedOut {
//			return worker.Fatal(errors.New("nobody approved it"))
//		}
//	}
func (t *Task) Wait(name string, options ...WaitOption) (Waited, error) {
	o, kind := waitOptionsOf(options), waitsForWakeUp
	wait := &pb.Wait{Name: name, JobIds: o.jobs, BatchIds: o.batches, Timeout: o.timeout}
	if o.hasTargets {
		kind = t.kindOf(name, o.jobs, o.batches, waitsForJobs)
	}

	record, err := t.findWait(name, kind)
	switch {
	case err != nil:
		return Waited{}, err
	case hasEnded(record):
		return t.waited(record), nil
	case record != nil:
		wait.JobIds, wait.BatchIds = record.GetJobIds(), record.GetBatchIds()
	case o.hasTargets && len(o.jobs)+len(o.batches) == 0:
		return Waited{}, nil
	}

	if err := checkWait(wait); err != nil {
		return Waited{}, Fatal(err)
	}
	return Waited{}, t.waits.endRun(waitError(wait))
}

// waitKind names the type of a wait in error messages.
type waitKind string

const (
	waitsForWakeUp   waitKind = "a wake-up"
	waitsForJobs     waitKind = "given jobs"
	waitsForChildren waitKind = "children"
)

// kindOf returns the kind of a wait for the jobs and batches, or ifEmpty if there are none.
func (t *Task) kindOf(name string, jobs, batches []string, ifEmpty waitKind) waitKind {
	switch {
	case slices.Contains(batches, t.childBatch(name)):
		return waitsForChildren
	case len(jobs)+len(batches) > 0:
		return waitsForJobs
	default:
		return ifEmpty
	}
}

// childBatch returns the ID of the batch that the cell keeps for the children of a wait.
func (t *Task) childBatch(name string) string { return "wait:" + t.ID + ":" + name }

// findWait returns the record that answers a call, or nil if the call begins a new wait.
func (t *Task) findWait(name string, kind waitKind) (*pb.WaitRecord, error) {
	if t.waits == nil {
		return nil, ErrNoAttempt
	}
	if err := checkWaitName(name); err != nil {
		return nil, Fatal(err)
	}

	var record *pb.WaitRecord
	for _, r := range t.Waits {
		if r.GetName() == name {
			record = r
		}
	}

	earlier, repeated := t.waits.use(name, kind)
	if _, supplied := t.waits.supplied[name]; record != nil && !supplied {
		earlier = t.kindOf(name, record.GetJobIds(), record.GetBatchIds(), waitsForWakeUp)
	}
	if earlier != kind {
		return nil, Fatal(cell.Invalidf("wait.name", "give each wait its own name",
			"%q is used to wait both for %s and for %s", name, earlier, kind))
	}

	if repeated && kind == waitsForWakeUp {
		return nil, nil // the wake-up was not the one that the handler needs
	}
	return record, nil
}

func hasEnded(record *pb.WaitRecord) bool {
	result := record.GetResult()
	return result == pb.WaitResult_WAIT_RESULT_FINISHED ||
		result == pb.WaitResult_WAIT_RESULT_WOKEN || result == pb.WaitResult_WAIT_RESULT_TIMED_OUT
}

func checkWaitName(name string) error {
	if len(name) > waitNameBytesMax || cell.CheckID("", name) != nil {
		return cell.Invalidf("wait.name",
			"use 1 to 64 letters, digits and . _ : -, starting with a letter or digit",
			"is %.80q", name)
	}
	return nil
}

// checkWait rejects a wait that could spoil a Report, which other jobs' outcomes share. Callers
// check only a wait that they will send: a timeout that was computed from a fixed time is negative
// in the run after it has passed.
func checkWait(wait *pb.Wait) error {
	if err := checkWaitName(wait.GetName()); err != nil {
		return err
	}
	if d := wait.GetTimeout().AsDuration(); wait.Timeout != nil && (d <= 0 || d > waitTimeoutMax) {
		return cell.Invalidf("wait.timeout",
			"give a positive duration of at most 365 days, or none for no limit", "is %v", d)
	}
	if n := len(wait.GetJobIds()) + len(wait.GetBatchIds()); n > waitTargetsMax {
		return cell.Invalidf("wait", "put the jobs into a batch", "names %d jobs and batches", n)
	}

	for _, id := range wait.GetJobIds() {
		if _, err := cell.ParseJobID("wait.job_ids", id); err != nil {
			return err
		}
	}
	for _, id := range wait.GetBatchIds() {
		if err := cell.CheckID("wait.batch_ids", id); err != nil {
			return err
		}
	}
	return nil
}

// waitError returns the error that ends a run with a valid wait.
func waitError(wait *pb.Wait) error {
	return &outcomeError{err: fmt.Errorf("%w for %q", ErrWaiting, wait.GetName()), wait: wait}
}

// waitState is what one run of a handler knows about its waits.
type waitState struct {
	supplied map[string][]*pb.Job // the jobs of the waits that a test has finished

	mu       sync.Mutex
	kinds    map[string]waitKind // of the calls so far
	ending   error               // the first ErrWaiting that a call has returned
	children []client.Job        // submitted without a server, in Execute
}

// use notes a call. It returns the kind of the first call with that name, and whether that was an
// earlier one.
func (w *waitState) use(name string, kind waitKind) (first waitKind, repeated bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	first, repeated = w.kinds[name]
	if repeated {
		return first, true
	}

	if w.kinds == nil {
		w.kinds = map[string]waitKind{}
	}
	w.kinds[name] = kind
	return kind, false
}

// endRun remembers err and returns it. A handler that drops the error then still waits, instead of
// succeeding as if its children had finished.
func (w *waitState) endRun(err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ending == nil {
		w.ending = err
	}
	return err
}

// collect stands in for a server that accepts the children.
func (w *waitState) collect(children []client.Job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.children = append(w.children, children...)
}

// take returns the collected children, and the error that should have ended the run, if any.
func (w *waitState) take() ([]client.Job, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.children, w.ending
}
