package client

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/dataplane/internal/limit"
)

// Backoff is exponential backoff with full jitter (Brooker, "Exponential Backoff And Jitter",
// 2015).
type Backoff struct {
	Min time.Duration // the longest delay before the first retry
	Max time.Duration // the cap on the delay
}

// Next returns the delay after the nth consecutive failure, counting from 1. The delay is at least
// retryAfter, the wait that the server requested.
func (b Backoff) Next(n int, retryAfter time.Duration) time.Duration {
	return max(0, retryAfter) + rand.N(max(1, limit.Backoff(n, b.Min, b.Max)))
}

// retrier retries calls within a budget. The budget is a token bucket: each new call adds a
// fraction of a token, and each retry takes one.
type retrier struct {
	backoff        Backoff
	attemptsMax    int           // 0 for no bound
	repeatFor      time.Duration // 0 for no bound
	attemptTimeout time.Duration
	ratio          float64 // tokens added per new call
	floor          float64 // tokens added per second
	burst          float64 // the bucket's size
	log            *slog.Logger

	mu     sync.Mutex
	tokens float64 // negative while retries are waiting for tokens
	at     time.Time
}

func newRetrier(cfg Config) *retrier {
	return &retrier{
		backoff:     Backoff{Min: cfg.RetryDelayMin, Max: cfg.RetryDelayMax},
		attemptsMax: cfg.AttemptsMax, repeatFor: cfg.RetryFor,
		attemptTimeout: cfg.AttemptTimeout, log: cfg.Log, ratio: cfg.RetryRatio,
		floor: cfg.RetryFloor, burst: cfg.RetryBurst, tokens: cfg.RetryBurst, at: time.Now(),
	}
}

func (r *retrier) addCalls(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tokens = min(r.burst, r.tokens+r.ratio*float64(n))
}

// reserve takes a token and returns the time until it is available, or false if that exceeds most.
// During an outage, callers therefore queue for tokens instead of failing.
func (r *retrier) reserve(most time.Duration) (time.Duration, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	r.tokens = min(r.burst, r.tokens+r.floor*now.Sub(r.at).Seconds())
	r.at = now
	seconds := max(0, 1-r.tokens) / r.floor
	if seconds > most.Seconds() {
		return 0, false
	}
	r.tokens--
	return time.Duration(seconds * float64(time.Second)), true
}

// logRetry logs the reason for a retry after n attempts.
func (r *retrier) logRetry(ctx context.Context, n int, why *Error, in time.Duration) {
	if r.log == nil {
		return
	}
	level := slog.LevelDebug
	if n == 1 {
		level = slog.LevelWarn
	}
	r.log.Log(ctx, level, "retrying a call to Fairlead", "error", why, "in", in)
}

// tries tracks the attempts of one call.
type tries struct {
	of     *retrier
	n      int // failures since began
	logged int // retries, including those before a restart
	began  time.Time
}

func (r *retrier) tries() *tries { return &tries{of: r, began: time.Now()} }

// restart gives a call that has made progress all its time and attempts again.
func (t *tries) restart() { t.n, t.began = 0, time.Now() }

// canOutwait reports whether e may pass within the time that a call has for its retries.
func (r *retrier) canOutwait(e *Error) bool {
	return Transient(e) && (r.repeatFor == 0 || e.RetryAfter < r.repeatFor)
}

// again backs off after an attempt that failed with e, and reports whether to retry. It returns
// false if e is permanent, ctx ends, or the time, attempts or retry budget run out.
func (t *tries) again(ctx context.Context, e *Error) bool {
	t.n++
	r := t.of
	if (r.attemptsMax > 0 && t.n >= r.attemptsMax) || !Transient(e) || ctx.Err() != nil {
		return false
	}

	asked := e.RetryAfter
	if e.Reason == "" {
		asked = min(asked, r.backoff.Max) // a proxy does not know when the server is back
	}

	d, left := r.backoff.Next(t.n, asked), time.Duration(math.MaxInt64)
	if r.repeatFor > 0 {
		left = r.repeatFor - time.Since(t.began)
		if left <= 0 || asked > left {
			return false
		}
		d = min(d, left) // make the last attempt at the time limit
	}

	if deadline, ok := ctx.Deadline(); ok {
		// Leave half the remaining time for the response. An attempt that times out would only
		// replace this error with a less useful one.
		spare := time.Until(deadline) - asked
		if spare < 2*r.backoff.Min {
			return false
		}
		left, d = min(left, asked+spare/2), min(d, asked+spare/2)
	}

	if !e.ownLimit() { // a rate-limited tenant must not drain the shared retry budget
		turn, ok := r.reserve(left)
		if !ok {
			return false
		}
		d = max(d, turn)
	}

	t.logged++
	r.logRetry(ctx, t.logged, e, d)
	return Pause(ctx, d) == nil
}

func (e *Error) ownLimit() bool {
	return e.Code == connect.CodeResourceExhausted && (e.Scope == "tenant" || e.Scope == "lane")
}

// Transient reports whether a retry may succeed: the server was unreachable, did not respond, or
// asked for a later retry. Only the server's own errors, which have a Reason, are permanent. Any
// other error may come from a proxy while the server is restarting or being configured.
func Transient(e *Error) bool {
	if errors.Is(e.cause, ErrClosed) {
		return false
	}

	wire, own := connect.IsWireError(e.cause), e.Reason != "" || e.cause == nil
	switch e.Code {
	case connect.CodeUnavailable, connect.CodeDeadlineExceeded:
		return true
	case connect.CodeResourceExhausted, connect.CodeAborted:
		// A quota resets after hours or weeks, so the caller decides whether to wait.
		return e.RetryAfter > 0 && e.Limit != tenancy.LimitQuota.String()
	case connect.CodeUnauthenticated, connect.CodePermissionDenied, connect.CodeNotFound,
		connect.CodeUnimplemented:
		return !own
	case connect.CodeCanceled, connect.CodeUnknown, connect.CodeInternal,
		connect.CodeInvalidArgument:
		// From a server these codes are permanent, even without a Reason. Generated locally, they
		// mean a broken connection or an unreadable response.
		return !own && !wire
	case connect.CodeAlreadyExists, connect.CodeFailedPrecondition, connect.CodeOutOfRange,
		connect.CodeDataLoss:
		return false
	default:
		return false
	}
}

// repeatMax limits the retries of a submission that may have been applied. The server keeps a
// generated idempotency key slightly longer: see JobSpec.retry_key.
const repeatMax = 150 * time.Second

// callWithRetries makes a unary call. It stops retrying once most has passed since the first
// attempt that may have been applied. Zero means no limit.
func callWithRetries[Q, A any](
	ctx context.Context, r *retrier, most time.Duration, do method[Q, A], req *Q,
) (*A, error) {
	var since time.Time // start of the first attempt with an unknown outcome
	var last *Error
	unknown, resent := false, false
	for tries := r.tries(); ; {
		began := time.Now()
		attempt, cancel := context.WithTimeout(ctx, r.attemptTimeout)
		answer, err := do(attempt, req)
		cancel()
		if err == nil {
			return answer, nil
		}

		e := AsError(err)
		if e.Unknown && !unknown {
			unknown, since = true, began
		}
		if ctx.Err() != nil {
			return nil, contextError(ctx, last, unknown)
		}

		last = e
		late := most > 0 && unknown && time.Since(since)+e.RetryAfter+r.backoff.Max > most
		if !late && !resent && errors.Is(err, errStreamBroke) {
			// A proxy may cut streams and pass plain calls, so this try does not count.
			resent = true
			continue
		}

		if late || !tries.again(ctx, e) {
			if ctx.Err() != nil {
				return nil, contextError(ctx, e, unknown)
			}
			e.Unknown = e.Unknown || resent || (unknown && Transient(e))
			return nil, e
		}
	}
}

// Pause waits for d. If ctx ends first, it returns the context's cause.
func Pause(ctx context.Context, d time.Duration) error {
	if sleep.For(ctx, d) == nil {
		return nil
	}
	return context.Cause(ctx)
}
