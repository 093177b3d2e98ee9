package client

import (
	"fmt"
	"reflect"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Operation defines a kind of job with the payload type P, the result type R and default options.
// Applications and workers share it, so an application does not import the handler:
//
//	var Export = client.Operation[Invoice, string]{Name: "invoice.export", Class: cell.ClassBatch}
//
// Values are converted with [Encode] and [Decode]. The options mean the same as in [Job].
type Operation[P, R any] struct {
	Name             string
	Class            cell.Class
	Retry            RetryPolicy
	ExecutionTimeout time.Duration
	Priority         time.Duration
	Retention        time.Duration
}

// Job returns a job with the operation's defaults, which the caller may still change.
func (o Operation[P, R]) Job(payload P) Job {
	return Job{
		Operation: o.Name, Payload: Encode(payload), Class: o.Class, Retry: o.Retry,
		ExecutionTimeout: o.ExecutionTimeout, Priority: o.Priority, Retention: o.Retention,
	}
}

// Result decodes the result of a job that [Client.Wait] or [Client.Get] returned. It returns an
// error with the job's state and last error if the job has not succeeded, and an *[Error] that
// is [ErrNotFound] if its result was not stored or is no longer kept.
func (o Operation[P, R]) Result(job *pb.Job) (result R, err error) {
	switch {
	case job.GetOperation() != o.Name:
		return result, fmt.Errorf("job %s has the operation %q, not %q",
			job.GetId(), job.GetOperation(), o.Name)
	case job.GetState() != pb.JobState_JOB_STATE_SUCCEEDED:
		return result, fmt.Errorf("job %s has no result in %v (last error: %q)",
			job.GetId(), job.GetState(), job.GetError())
	}

	// An operation whose result type is empty, such as struct{}, has no result that could expire.
	expected := reflect.TypeFor[R]().Size() > 0 || job.GetResultError() != ""
	if err := missingResult(job); err != nil && expected {
		return result, err
	}
	return Decode[R](PayloadOf(job.GetResult()))
}

// missingResult tells a lost result from an empty one, for which it returns nil.
func missingResult(job *pb.Job) error {
	var reason, problem string
	switch {
	case job.GetResultExpired():
		reason, problem = "RESULT_EXPIRED", "is no longer kept"
	case job.GetResultError() != "":
		reason, problem = "RESULT_NOT_STORED", "was not stored: "+job.GetResultError()
	default:
		return nil
	}
	return &Error{
		Code: connect.CodeNotFound, Reason: reason,
		Message: job.GetId() + " succeeded, but its result " + problem,
	}
}
