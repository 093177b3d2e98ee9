package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// The kinds of [Error], for errors.Is.
var (
	// ErrInvalid is returned when a request field is invalid. [Error.Field] names the field.
	ErrInvalid = errors.New("invalid argument")
	// ErrNotFound is returned when there is no such job, or it is another tenant's.
	ErrNotFound = errors.New("not found")
	// ErrAlreadyExists is returned when the idempotency key belongs to a different job, which
	// [Error.ExistingJobID] names.
	ErrAlreadyExists = errors.New("already exists")
	// ErrDenied is returned when the API key does not permit the call.
	ErrDenied = errors.New("permission denied")
	// ErrUnauthenticated is returned when the API key is missing or not valid.
	ErrUnauthenticated = errors.New("unauthenticated")
	// ErrLimited is returned when the caller reaches one of its own limits. [Error.Limit], Value,
	// Bound and RetryAfter describe the limit.
	ErrLimited = errors.New("limited")
	// ErrUnavailable is returned when the server is unreachable or overloaded, or when something
	// other than Fairlead responds (see [ForeignError]).
	ErrUnavailable = errors.New("unavailable")
	// ErrNotNow is returned when the job's state does not allow the call, such as a retry of a
	// running job.
	ErrNotNow = errors.New("not in the job's present state")
	// ErrAborted is returned when the lease is no longer the job's current lease, or when a job was
	// not accepted because an earlier job of its sequence failed in the same call.
	ErrAborted = errors.New("aborted")
	// ErrClosed is returned after [Client.Close].
	ErrClosed = errors.New("client is closed")
)

// Error describes a failed call. It wraps the transport's error or the context's cause.
type Error struct {
	Code          connect.Code
	Reason        string        // a stable, machine-readable code, such as BACKLOG_JOBS_MAX
	Message       string        // for people: what happened, why, and what to do
	Field         string        // the invalid field, if any
	Limit         string        // the limit that was reached, if any
	Scope         string        // the limit's scope: lane, tenant or cell
	Value         int64         // the value that the call would have reached
	Bound         int64         // the largest value allowed
	RetryAfter    time.Duration // how long to wait before retrying; 0 if unspecified
	ExistingJobID string        // the job that has the idempotency key

	// Unknown is set if the call may have been applied. A submission can then safely be repeated
	// with the same idempotency key.
	Unknown bool

	cause error
}

func (e *Error) Error() string {
	s := e.Code.String() + ": " + e.Message
	if e.RetryAfter > 0 {
		s += fmt.Sprintf(" (try again in %v)", e.RetryAfter)
	}
	return s
}

// Unwrap returns the transport's error or the context's cause.
func (e *Error) Unwrap() error { return e.cause }

// Is reports whether target is the sentinel of e's code.
func (e *Error) Is(target error) bool {
	kind := kindByCode[e.Code]
	return kind != nil && kind == target
}

var kindByCode = map[connect.Code]error{
	connect.CodeInvalidArgument:    ErrInvalid,
	connect.CodeOutOfRange:         ErrInvalid,
	connect.CodeNotFound:           ErrNotFound,
	connect.CodeAlreadyExists:      ErrAlreadyExists,
	connect.CodePermissionDenied:   ErrDenied,
	connect.CodeUnauthenticated:    ErrUnauthenticated,
	connect.CodeResourceExhausted:  ErrLimited,
	connect.CodeUnavailable:        ErrUnavailable,
	connect.CodeFailedPrecondition: ErrNotNow,
	connect.CodeAborted:            ErrAborted,
}

// AsError converts any error to an *[Error], including the details that the server sent. It returns
// nil if err is nil.
func AsError(err error) *Error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}

	ce, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return &Error{Code: codeOfContext(err), Message: err.Error(), Unknown: true, cause: err}
	}

	if r := rejection.From(err); r != nil {
		e := FromRejection(r)
		e.Code, e.cause = ce.Code(), err
		e.Unknown = mayBeApplied(ce, r)
		return e
	}

	return &Error{Code: ce.Code(), Message: ce.Message(), Unknown: mayBeApplied(ce, nil), cause: err}
}

// FromRejection returns the error for the item of a batch that was rejected with r.
func FromRejection(r *pb.Rejection) *Error {
	var code connect.Code
	if err := code.UnmarshalText([]byte(r.GetCode())); err != nil {
		code = connect.CodeUnknown
	}
	return &Error{
		Code: code, Reason: r.GetReason(), Message: r.GetMessage(), Field: r.GetField(),
		Limit: r.GetLimit(), Scope: r.GetScope(), Value: r.GetValue(), Bound: r.GetBound(),
		RetryAfter: max(0, r.GetRetryAfter().AsDuration()), ExistingJobID: r.GetExistingJobId(),
		Unknown: r.GetReason() == rejection.ReasonOutcomeUnknown,
	}
}

// mayBeApplied returns false only if a typed rejection, a proxy's rejection or the error code shows
// that the call had no effect.
func mayBeApplied(ce *connect.Error, r *pb.Rejection) bool {
	if r.GetReason() != "" {
		return r.GetReason() == rejection.ReasonOutcomeUnknown
	}
	if foreign, ok := errors.AsType[*ForeignError](ce); ok {
		return foreign.MayBeApplied()
	}
	if ce.Code() == connect.CodeInvalidArgument && !connect.IsWireError(ce) {
		return true // a response arrived but could not be decoded
	}
	code := ce.Code()
	rejected := kindByCode[code] != nil || code == connect.CodeUnimplemented
	return code == connect.CodeUnavailable || !rejected
}

func codeOfContext(err error) connect.Code {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return connect.CodeDeadlineExceeded
	case errors.Is(err, context.Canceled):
		return connect.CodeCanceled
	default:
		return connect.CodeUnknown
	}
}

// contextError returns the error for a call whose context ended. last is the most recent failure,
// or nil.
func contextError(ctx context.Context, last *Error, unknown bool) *Error {
	cause := context.Cause(ctx)
	e := &Error{
		Code: codeOfContext(ctx.Err()), Message: cause.Error(), Unknown: unknown, cause: cause,
	}
	if last != nil {
		e.Message = fmt.Sprintf("%v, after: %v", cause, last)
		e.RetryAfter, e.Reason, e.Limit, e.Scope, e.Value, e.Bound = last.RetryAfter, last.Reason,
			last.Limit, last.Scope, last.Value, last.Bound
		e.cause = errors.Join(cause, last)
	}
	return e
}

func badField(field, problem, remedy string) *Error {
	return &Error{
		Code: connect.CodeInvalidArgument, Reason: rejection.ReasonBadField, Field: field,
		Message: field + " " + problem + ": " + remedy,
	}
}

// because sets the cause that e wraps.
func (e *Error) because(cause error) *Error {
	e.cause = cause
	return e
}
