package worker

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// pageJobsMax is the largest page of a list.
const pageJobsMax = 500

// Waited is the result of a wait that has ended.
type Waited struct {
	// These count the jobs by their state at the end of the wait. Every final state but succeeded
	// counts as failed. Only a timeout leaves jobs unfinished.
	Succeeded, Failed, Unfinished int
	// Woken is set if [client.Client.RunNow] ended the wait, and TimedOut if its timeout did.
	Woken, TimedOut bool

	task   *Task
	record *pb.WaitRecord // nil if there was nothing to wait for
}

func (t *Task) waited(record *pb.WaitRecord) Waited {
	return Waited{
		Succeeded: int(record.GetSucceeded()), Failed: int(record.GetFailed()),
		Unfinished: int(record.GetUnfinished()),
		Woken:      record.GetResult() == pb.WaitResult_WAIT_RESULT_WOKEN,
		TimedOut:   record.GetResult() == pb.WaitResult_WAIT_RESULT_TIMED_OUT,
		task:       t, record: record,
	}
}

// errStopped is returned when the consumer of an iterator has left its loop.
var errStopped = errors.New("stopped")

// Jobs yields the jobs that were waited for, as they are now, with their payloads and results. See
// [client.Operation.Result]. The order is not that of their submission. It fetches pages on demand,
// and the API key needs the scope read.
//
// Iteration stops after an error. That is a [client.ErrNotFound] if some jobs are no longer kept.
func (w Waited) Jobs(ctx context.Context) iter.Seq2[*pb.Job, error] {
	return func(yield func(*pb.Job, error) bool) {
		if w.record == nil {
			return
		}

		found, want := 0, w.Succeeded+w.Failed+w.Unfinished
		err := w.visit(ctx, func(job *pb.Job) error {
			found++
			if !yield(job, nil) {
				return errStopped
			}
			return nil
		})
		if err == nil && found < want {
			err = fmt.Errorf("%w: only %d of %d are still kept", client.ErrNotFound, found, want)
		}

		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, fmt.Errorf("cannot read the jobs of %q: %w",
				w.record.GetName(), withScopeAdvice(err)))
		}
	}
}

func (w Waited) visit(ctx context.Context, visit func(*pb.Job) error) error {
	c, err := w.task.childClient()
	if err != nil {
		return err
	}
	if c == nil {
		for _, job := range w.task.waits.supplied[w.record.GetName()] {
			if err := visit(job); err != nil {
				return err
			}
		}
		return nil
	}

	for _, id := range w.record.GetJobIds() {
		job, err := c.Get(ctx, id)
		if err != nil {
			return err
		}
		if err := visit(job); err != nil {
			return err
		}
	}

	for _, id := range w.record.GetBatchIds() {
		if err := visitBatch(ctx, c, id, visit); err != nil {
			return err
		}
	}
	return nil
}

// visitBatch stops at the batch's last job, because the list would go on to search all the older
// jobs of the tenant.
func visitBatch(ctx context.Context, c *client.Client, id string, visit func(*pb.Job) error) error {
	batch, err := c.GetBatch(ctx, id)
	left := batch.GetCounts().GetTotal()
	if err != nil || left == 0 {
		return err
	}

	members := client.Filter{
		Labels: map[string]string{"fairlead.batch": id}, PageSize: int(min(left, pageJobsMax)),
		Class: cell.Class(batch.GetClass()),
	}
	for job, err := range c.ListWhole(ctx, members) {
		if err != nil {
			return err
		}

		left--
		if err := visit(job); err != nil || left == 0 {
			return err
		}
	}
	return nil
}
