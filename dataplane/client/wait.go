package client

import (
	"context"
	"fmt"
	"iter"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	pollMax   = 25 * time.Second       // below the usual proxy timeouts of 30 s and 60 s
	pollMin   = 500 * time.Millisecond // below any realistic proxy timeout
	pollsHeld = 8                      // consecutive full polls before a longer one is tried
	waitSlack = 10 * time.Second       // extra time before a poll's response counts as lost
	// waitFast distinguishes a poll that the server held from one that returned immediately.
	waitFast = time.Second
	// silenceMax is how long the server may be out of reach before a wait ends.
	silenceMax = 5 * time.Minute
)

// polls adapts the length of long polls. It starts below the usual proxy timeouts, shortens the
// length when a poll is cut off, and later tries longer polls again. A cut costs only one more
// request.
type polls struct {
	length time.Duration
	held   int
}

// answered records a poll that lasted its full length.
func (p *polls) answered() {
	p.held++
	if p.held == pollsHeld {
		p.length, p.held = min(pollMax, p.length*5/4), 0
	}
}

// cut records a poll that was cut off without a response.
func (p *polls) cut(after time.Duration) {
	p.length, p.held = max(pollMin, min(after, p.length)*3/4), 0
}

// Wait returns the job once it has finished. Check its state for the outcome.
//
// If ctx ends, Wait returns an *[Error] that wraps the context's cause. It returns [ErrNotFound] if
// there is no such job, and [ErrUnavailable] if the server is unreachable for 5 minutes. It
// survives server restarts and proxies that cut off long requests.
func (c *Client) Wait(ctx context.Context, id string) (*pb.Job, error) {
	answer, err := lastOf(c.pollJob(ctx, id, func() time.Duration { return pollMax }))
	return answer.GetJob(), err
}

// lastOf returns the final value or the error of a watch.
func lastOf[T any](watch iter.Seq2[*T, error]) (last *T, err error) {
	for value, failure := range watch {
		last, err = value, failure
	}
	return last, err
}

// pollJob yields the response to each long poll, until the job has finished. A poll ends at a
// failed attempt, or after the time that lengthMax returns.
func (c *Client) pollJob(
	ctx context.Context, id string, lengthMax func() time.Duration,
) iter.Seq2[*pb.WaitJobResponse, error] {
	return func(yield func(*pb.WaitJobResponse, error) bool) {
		var answer *pb.WaitJobResponse
		var failed int32 // failed attempts yielded so far
		w := c.newWatch(func(ctx context.Context, d *durationpb.Duration) (news bool, err error) {
			req := &pb.WaitJobRequest{JobId: id, Timeout: d, FailedAttempts: new(failed)}
			answer, err = send(ctx, c, c.service.WaitJob, req)
			return answer.GetDone() || answer.GetJob().GetFailedAttempts() > failed, err
		})
		for {
			w.lengthMax = lengthMax()
			if err := w.next(ctx); err != nil {
				yield(nil, err)
				return
			}
			failed = max(failed, answer.GetJob().GetFailedAttempts())
			if !yield(answer, nil) || answer.GetDone() {
				return
			}
		}
	}
}

// pollFunc makes one long poll and reports whether the awaited event occurred.
type pollFunc func(ctx context.Context, length *durationpb.Duration) (news bool, err error)

func (c *Client) newWatch(ask pollFunc) *watch {
	return &watch{
		client: c, ask: ask, polls: polls{length: pollMax}, lengthMax: pollMax, heard: time.Now(),
	}
}

// watch is a series of long polls.
type watch struct {
	client *Client
	ask    pollFunc
	polls  polls
	// lengthMax shortens the next poll, without changing what polls has learned about proxies.
	lengthMax time.Duration

	heard time.Time // when the server answered last
	fast  int       // consecutive polls that returned immediately
}

// next polls until it gets a response. It returns an *[Error] on a permanent failure or when ctx
// ends.
func (w *watch) next(ctx context.Context) error {
	var last *Error
	for {
		length, began := min(w.polls.length, w.lengthMax), time.Now()
		news, err := w.poll(ctx, length)
		took := time.Since(began)
		if err == nil {
			return w.take(ctx, news, took, length)
		}

		e := AsError(err)
		if ctx.Err() != nil {
			return contextError(ctx, last, false)
		}

		last = e
		if e.Reason != "" {
			w.heard = time.Now()
		}

		if silent := time.Since(w.heard); !Transient(e) || silent >= silenceMax {
			if Transient(e) {
				e.Message = fmt.Sprintf("the server has been unreachable for %v: %s",
					silent.Round(time.Second), e.Message)
			}
			e.Unknown = false // waiting has no side effects
			return e
		}

		if took >= waitFast {
			w.polls.cut(took)
			w.fast = 0
			if Pause(ctx, w.client.retry.backoff.Next(1, 0)) != nil {
				return contextError(ctx, e, false)
			}
			continue // long requests are often cut off, so do not log it
		}

		if !w.pause(ctx, e) {
			return contextError(ctx, e, false)
		}
	}
}

func (w *watch) poll(ctx context.Context, length time.Duration) (news bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, length+waitSlack)
	defer cancel()
	return w.ask(ctx, durationpb.New(length))
}

// take processes the response to a poll.
func (w *watch) take(ctx context.Context, news bool, took, length time.Duration) error {
	w.heard = time.Now()
	switch {
	case took >= length:
		w.fast = 0
		if length == w.polls.length {
			w.polls.answered()
		}
	case news:
		w.fast = 0
	case took < waitFast && !w.pause(ctx, nil): // back off if the server did not hold the call
		return contextError(ctx, nil, false)
	}
	return nil
}

// pause backs off after a poll that returned immediately. It returns false if ctx ends.
func (w *watch) pause(ctx context.Context, e *Error) bool {
	w.fast++
	var asked time.Duration
	if e != nil {
		asked = min(e.RetryAfter, w.client.retry.backoff.Max)
	}
	d := w.client.retry.backoff.Next(w.fast, asked)
	if e != nil {
		w.client.retry.logRetry(ctx, w.fast, e, d)
	}
	return Pause(ctx, d) == nil
}
