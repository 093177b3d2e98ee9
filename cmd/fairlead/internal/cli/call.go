package cli

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"syscall"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

const (
	outageDelayMax = 2 * time.Second
	// quietFor is how long a call is retried silently. An election takes less time.
	quietFor = time.Second
	// rateWaitMax is the longest retry time of a rate limit that a command waits for.
	rateWaitMax = 5 * time.Second
)

// Call makes one call within the session's timeout. doing describes the call in errors. For a few
// seconds, it retries requests that the server reports as not applied or over a rate limit.
func Call[Req, Resp any](
	ctx context.Context, s *Session, doing string,
	method func(context.Context, Req) (Resp, error), req Req,
) (Resp, error) {
	return CallWithTimeout(ctx, s, s.Timeout, doing, method, req)
}

// Do is like [Call], for the call that the command is named after. Errors describe it by the
// command's name and argument, as in "get the budget sms".
func Do[Req, Resp any](
	ctx context.Context, s *Session, method func(context.Context, Req) (Resp, error), req Req,
) (Resp, error) {
	return Call(ctx, s, s.Cmd.Name()+" the "+s.Cmd.Parent().Name()+" "+s.Arg, method, req)
}

// CallWithTimeout is like [Call], but with its own timeout.
func CallWithTimeout[Req, Resp any](
	ctx context.Context, s *Session, timeout time.Duration, doing string,
	method func(context.Context, Req) (Resp, error), req Req,
) (resp Resp, err error) {
	err = s.call(ctx, timeout, doing, func(ctx context.Context) (err error) {
		resp, err = method(ctx, req)
		return err
	})
	return resp, err
}

// attempt sends a request once. It keeps the retry loops free of type parameters, so that they are
// not compiled again for every RPC.
type attempt func(context.Context) error

func (s *Session) call(
	ctx context.Context, timeout time.Duration, doing string, try attempt,
) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	backoff := client.Backoff{Min: RetryDelayMin, Max: RetryDelayMax}
	started := time.Now()
	for n := 1; ; n++ {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if awaitRateLimit(ctx, err, min(timeout, RetryWindow)-time.Since(started)) {
			continue
		}

		r := rejection.From(err)
		if r.GetReason() != rejection.ReasonNotApplied || time.Since(started) > RetryWindow {
			return s.CallError(doing, InterruptOr(ctx, err))
		}

		if cause := client.Pause(ctx, backoff.Next(n, r.GetRetryAfter().AsDuration())); cause != nil {
			if errors.Is(cause, failure.ErrInterrupted) {
				err = cause
			}
			return s.CallError(doing, err)
		}
	}
}

// CallError wraps the error of a call with the context needed to explain it.
func (s *Session) CallError(doing string, err error) *failure.Call {
	return &failure.Call{
		Doing: doing, Addr: s.Target.Addr, Identity: s.Target.KeyName, Flags: s.targetFlags,
		Err: err,
	}
}

// CallWithRetry retries an idempotent call until the server itself handles it, which excludes a
// proxy's response, a broken connection and a server without a leader. It gives up after most. It
// fails immediately if nothing listens on a local address or the scheme is wrong, unless known says
// that the server has responded before.
func CallWithRetry[Req, Resp any](
	ctx context.Context, s *Session, most time.Duration, known bool, doing string,
	method func(context.Context, Req) (Resp, error), req Req,
) (resp Resp, err error) {
	err = s.Retry(ctx, most, known, doing, func(ctx context.Context) (err error) {
		resp, err = method(ctx, req)
		return err
	})
	return resp, err
}

// Retry is [CallWithRetry] for a function that sends its own request.
func (s *Session) Retry(
	ctx context.Context, most time.Duration, known bool, doing string, try attempt,
) error {
	backoff := client.Backoff{Min: RetryDelayMin, Max: outageDelayMax}
	timeout := cmp.Or(s.attemptTimeout, min(s.Timeout, client.AttemptTimeoutDefault))
	began, reported := time.Now(), false
	for n := 1; ; n++ {
		call, cancel := context.WithTimeout(ctx, timeout)
		err := try(call)
		cancel()
		if err == nil {
			return nil
		}

		e := client.AsError(err)
		if cause := context.Cause(ctx); cause != nil {
			return s.CallError(doing, cause)
		}

		left := most - time.Since(began)
		if awaitRateLimit(ctx, err, min(most, RetryWindow)-time.Since(began)) {
			continue
		}

		wrongAddr := localServerDown(s.Target.Addr, err) || failure.RightScheme(err) != ""
		if !client.Transient(e) || e.Limit != "" || left <= 0 || (!known && wrongAddr) {
			return s.CallError(doing, InterruptOr(ctx, err))
		}

		if !reported && time.Since(began) >= quietFor {
			reported = true
			what := "did not respond like a Fairlead server"
			if e.Reason != "" { // the response came from Fairlead
				what = "is temporarily unavailable"
			}
			s.Notef("%s %s; retrying for %s: %s", s.Target.Addr, what,
				output.Duration(left.Round(time.Second)), output.Safe(e.Message))
		}

		if cause := client.Pause(ctx, min(backoff.Next(n, min(e.RetryAfter, outageDelayMax)), left)); cause != nil {
			return s.CallError(doing, cause)
		}
	}
}

// awaitRateLimit waits for a rate limit that will admit the call soon and within left, and reports
// whether it did. The retry times of other limits, such as a full backlog, are only guesses.
func awaitRateLimit(ctx context.Context, err error, left time.Duration) bool {
	r := rejection.From(err)
	switch r.GetLimit() {
	case "submit_rate", "submit_cost_rate", "request_rate", "quota_share":
		wait := max(r.GetRetryAfter().AsDuration(), RetryDelayMin)
		return wait <= min(rateWaitMax, left) && client.Pause(ctx, wait) == nil
	default:
		return false
	}
}

// localServerDown reports whether a connection to this machine was refused. A user who forgot to
// start the server should find out immediately.
func localServerDown(addr string, err error) bool {
	u, parseErr := url.Parse(addr)
	return parseErr == nil && setting.Loopback(u.Hostname()) && errors.Is(err, syscall.ECONNREFUSED)
}

// InterruptOr returns the cause of ctx's cancellation if the user interrupted, and err otherwise.
func InterruptOr(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, failure.ErrInterrupted) {
		return cause
	}
	return err
}

// RejectionOf returns the server's rejection in the error of a call, or nil.
func RejectionOf(err error) *pb.Rejection {
	if c, ok := errors.AsType[*failure.Call](err); ok {
		return rejection.From(c.Err)
	}
	return nil
}

// Denied reports whether the API key may not make a call, or a proxy does not pass it on.
func Denied(err error) bool {
	if foreign, ok := errors.AsType[*client.ForeignError](err); ok {
		return foreign.Status == http.StatusNotFound
	}
	return connect.CodeOf(err) == connect.CodePermissionDenied
}
