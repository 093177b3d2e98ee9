package worker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Task is one attempt of a job, as passed to a handler. It is read-only.
type Task struct {
	ID               string
	Tenant           string
	Operation        string
	Class            cell.Class
	Payload          client.Payload
	Attempt          int // 1 for the first
	Labels           map[string]string
	Traceparent      string        // W3C trace context: the attempt's if traced, else the job's
	CreateTime       time.Time     // when the job was accepted
	NotBefore        time.Time     // the earliest start time, or zero
	Deadline         time.Time     // the latest start time, or zero
	ExecutionTimeout time.Duration // how long this attempt may run; 0 when there is no bound
	// FireTime is the time for which a schedule submitted the job, or zero. Retries and delays do
	// not change it.
	FireTime time.Time
	// LastCheckpoint is the state that an earlier attempt stored with [Task.Checkpoint]. It is zero
	// if there is none.
	LastCheckpoint client.Payload
	// LastAttempt is set if no attempt is left. A new checkpoint or a [RetryAfter] can still earn
	// another.
	LastAttempt bool
	// AtMostOnce is set if the job fails instead of running again, unless the handler snoozes,
	// waits or yields. See [client.RetryPolicy].
	AtMostOnce bool
	// Sequence is the job's sequence, if any. Its later jobs wait until this one has finished.
	Sequence string
	// BatchID is the job's batch, and BatchParent lets this attempt add jobs to it. Both are empty
	// if the job is in no batch. See [Task.Child].
	BatchID     string
	BatchParent client.Token
	// Waits has the records of the job's earlier waits, oldest first. See [Task.Wait].
	Waits []*pb.WaitRecord

	err         error                  // what the handler returned or panicked with
	checkpoints *checkpoints           // set while a handler runs
	log         *taskLog               // likewise
	waits       *waitState             // likewise
	usage       *atomic.Pointer[usage] // where lease extensions find the usage; may be nil
	viaPrefix   bool                   // the handler is registered for a prefix
	unproven    bool                   // the cell knows of no worker that can run the operation
}

// Child returns job as a member of the task's own batch, which accepts it even after it was closed.
// Submit it before the handler returns. Give it an idempotency key that does not depend on the
// attempt, so that a retry does not add it again. If the task is in no batch, job is unchanged.
func (t *Task) Child(job client.Job) client.Job {
	if t.BatchID != "" {
		job.BatchID, job.BatchParent, job.Class = t.BatchID, t.BatchParent, t.Class
	}
	return job
}

// Job is a [Task] whose payload was decoded into Args.
type Job[T any] struct {
	*Task
	Args T
}

// HandlerFunc runs one attempt and returns the job's result, or the zero Payload for none. It may
// be called concurrently.
//
// An error fails the attempt, and the job's retry policy applies unless the error comes from
// [Fatal], [RetryAfter], [Snooze] or a wait. The context is cancelled when the attempt should stop,
// and [context.Cause] returns the reason.
type HandlerFunc func(ctx context.Context, task *Task) (client.Payload, error)

// Middleware wraps every handler of a worker, for example to add tracing, metrics or transactions.
type Middleware func(next HandlerFunc) HandlerFunc

func taskOf(l *pb.JobLease) *Task {
	t := &Task{
		ID:               l.GetJobId(),
		Tenant:           l.GetTenant(),
		Operation:        l.GetOperation(),
		Class:            cell.Class(l.GetClass()), // the numbers are the same
		Payload:          client.PayloadOf(l.GetPayload()),
		Attempt:          int(l.GetAttempt()),
		Labels:           l.GetLabels(),
		Traceparent:      l.GetTraceparent(),
		Sequence:         l.GetSequence(),
		FireTime:         fireTimeOf(l.GetLabels()),
		ExecutionTimeout: l.GetExecutionTimeout().AsDuration(),
		LastCheckpoint:   client.PayloadOf(l.GetCheckpoint()),
		LastAttempt:      l.GetAttemptsMax() > 0 && l.GetAttemptsFailed()+1 >= l.GetAttemptsMax(),
		AtMostOnce:       l.GetAtMostOnce(),
		Waits:            l.GetWaits(),
	}
	t.BatchID = t.Labels["fairlead.batch"]
	if t.BatchID != "" {
		t.BatchParent = client.Token(t.ID + ":" + l.GetToken())
	}
	if l.CreateTime != nil {
		t.CreateTime = l.CreateTime.AsTime()
	}
	if l.NotBefore != nil {
		t.NotBefore = l.NotBefore.AsTime()
	}
	if l.Deadline != nil {
		t.Deadline = l.Deadline.AsTime()
	}
	return t
}

// fireTimeOf returns the fire time in a job's labels. Any submitter can set the label, so an
// invalid value counts as none.
func fireTimeOf(labels map[string]string) time.Time {
	text := labels["fairlead.fire-time"]
	if text == "" {
		return time.Time{} // the usual case allocates no error
	}

	fired, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return time.Time{}
	}
	return fired.UTC()
}
