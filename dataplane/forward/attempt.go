package forward

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/proto/wire"
)

// retryableBytesMax is the part of a response that is buffered, so that a truncated response can be
// retried or reported as an error. The rest of a longer response is streamed.
const retryableBytesMax = 256 << 10

// outcome is the result of one attempt.
type outcome uint8

const (
	outcomeAnswered  outcome = iota + 1 // the agent responded, successfully or not
	outcomeNotLeader                    // nothing was done
	outcomeNotSent                      // nothing was done: the agent cannot have the whole request
	outcomeLost                         // the request may have been applied
)

// forward tries c until an agent responds, or returns a rejection.
func (u *upstream) forward(ctx context.Context, c *call, w http.ResponseWriter) error {
	until := c.began.Add(u.f.cfg.ParkMax)
	var tried []*replica
	restarts := 0
	for {
		r, changed := u.pick(tried, c.clientStream)
		if r == nil {
			if u.waitsInVain(c) {
				return u.gaveUp(ctx)
			}
			if err := u.wait(ctx, until, changed); err != nil {
				return err
			}
			tried = tried[:0]
			continue
		}

		tried = append(tried, r)
		out, hint, err := u.attempt(ctx, c, r, w)
		switch out {
		case outcomeAnswered:
			u.markServed(r)
			return nil
		case outcomeNotLeader:
			u.markNotLeader(r, hint)
		case outcomeNotSent:
			if ctx.Err() == nil { // a caller that gives up says nothing about the agent
				u.markUnreachable(r)
			}
		case outcomeLost:
			if !c.safe || c.clientStream {
				return u.lost(ctx, r, err)
			}

			// A report that has run for longer than ParkMax would get no second attempt.
			if c.isReport() && !time.Now().Before(until) && restarts < reportRestartsMax {
				until = time.Now().Add(u.f.cfg.ParkMax)
				restarts++
			}
		}

		if ctx.Err() != nil || !time.Now().Before(until) {
			return u.gaveUp(ctx)
		}
		if c.clientStream && out != outcomeNotSent {
			// Part of the stream may be consumed, so it cannot be sent again
			return rejectNotApplied(u)
		}
	}
}

// wait parks a request briefly, or until the leader may have changed. It returns a rejection once
// the time is up.
func (u *upstream) wait(ctx context.Context, until time.Time, changed <-chan struct{}) error {
	left := time.Until(until)
	if left <= 0 {
		return u.gaveUp(ctx)
	}
	if err := u.park(); err != nil {
		return err
	}
	defer u.unpark()

	t := time.NewTimer(min(roundDelay, left))
	defer t.Stop()
	select {
	case <-changed:
	case <-t.C:
	case <-ctx.Done():
		return u.gaveUp(ctx)
	}
	return nil
}

// gaveUp returns the rejection for a request that no agent accepted.
func (u *upstream) gaveUp(ctx context.Context) error {
	if ctx.Err() != nil {
		return rejectDeadline(u, false)
	}
	return rejectNotApplied(u)
}

// lost returns the rejection for a request whose response was lost.
func (u *upstream) lost(ctx context.Context, r *replica, err error) error {
	if ctx.Err() != nil { // the caller canceled or timed out
		return rejectDeadline(u, true)
	}
	u.f.log.WarnContext(ctx, "outcome of a forwarded request is unknown",
		"upstream", u.name(), "peer", r.Name, "error", err)
	return rejectUnknown(u, r.Name)
}

// attempt sends c to r once. It returns the outcome, the leader that r named if it is a follower,
// and the cause of a failure.
func (u *upstream) attempt(
	ctx context.Context, c *call, r *replica, w http.ResponseWriter,
) (out outcome, hint string, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	tracked, stream := u.track(r, cancel)
	defer u.untrack(r, tracked)
	c.setHeld()

	if !c.cellStreamed || c.verb != http.MethodPost {
		return c.sendPlain(ctx, r, w)
	}
	if stream != nil {
		if out, hint, err = c.sendOn(ctx, stream, w); out != outcomeNotSent || ctx.Err() != nil {
			u.f.attempts.streamed.Add(1)
			return out, hint, err
		}
	}

	u.f.attempts.plain.Add(1)
	return c.sendPlain(ctx, r, w)
}

// sendPlain is an attempt with an HTTP request of its own.
func (c *call) sendPlain(
	ctx context.Context, r *replica, w http.ResponseWriter,
) (out outcome, hint string, err error) {
	sent := &sendTracker{}
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { sent.connected.Store(true) },
	})
	resp, err := r.calls.RoundTrip(c.requestTo(ctx, r, sent))
	if err != nil {
		// A rejected certificate aborts the handshake, which the client may consider complete
		// before the server does. The agent has not read the request then.
		if !sent.seal(len(c.body) > 0 || c.clientStream) ||
			(!c.clientStream && certificateFault(err, r.Name) != "") {
			return outcomeNotSent, "", causeOf(ctx, err)
		}
		return outcomeLost, "", causeOf(ctx, err)
	}
	defer func() { _ = resp.Body.Close() }() // fully read, or not needed

	if resp.Header.Get(wire.HeaderNotLeader) == "1" {
		return outcomeNotLeader, resp.Header.Get(wire.HeaderLeader), nil
	}

	if c.holds(resp.Header) {
		if c.response, err = bufferResponse(resp); err != nil {
			return outcomeLost, "", causeOf(ctx, err)
		}
		return outcomeAnswered, "", nil
	}

	if c.serverStream {
		copyResponse(w, resp, nil)
		return outcomeAnswered, "", nil
	}

	held, err := io.ReadAll(io.LimitReader(resp.Body, retryableBytesMax))
	if err != nil {
		return outcomeLost, "", causeOf(ctx, err)
	}

	copyResponse(w, resp, held)
	return outcomeAnswered, "", nil
}

// holds reports whether a response with these headers is buffered instead of passed on.
func (c *call) holds(h http.Header) bool {
	return c.buffersAll || (c.follows && (h[wire.HeaderLane] != nil || namesUnknownJob(h)))
}

// causeOf returns the reason why the forwarder canceled the attempt, or else err.
func causeOf(ctx context.Context, err error) error {
	return cmp.Or(context.Cause(ctx), err)
}

// requestTo builds the outgoing request for replica r.
func (c *call) requestTo(ctx context.Context, r *replica, sent *sendTracker) *http.Request {
	out := &http.Request{
		Method: c.verb, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Header: c.header.Clone(),
		Host: r.Address,
		URL:  &url.URL{Scheme: "https", Host: r.Address, Path: c.procedure, RawQuery: c.query},
	}
	if c.streamed != nil {
		gateway.SetTimeout(out.Header, c.streamed.Timeout)
	}

	switch {
	case c.clientStream:
		// A follower then redirects before the stream is read, so the leader can still get it.
		out.Header.Set("Expect", "100-continue")
		out.Body, out.ContentLength = sent.body(c.plain.Body), -1
	case len(c.body) > 0:
		out.ContentLength = int64(len(c.body))
		out.GetBody = func() (io.ReadCloser, error) {
			return sent.body(io.NopCloser(bytes.NewReader(c.body))), nil
		}
		out.Body = sent.body(io.NopCloser(bytes.NewReader(c.body)))
	default:
		out.Body = http.NoBody
	}
	return out.WithContext(ctx)
}

// sendTracker tracks how much of a request can have reached the agent.
type sendTracker struct {
	connected atomic.Bool // a connection was obtained

	mu      sync.Mutex
	touched bool // the transport has read from the body
	sealed  bool // further reads fail
}

// seal stops the send and reports whether the agent may have the whole request. A request with a
// body cannot have been applied if none of the body was read.
func (s *sendTracker) seal(hasBody bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sealed = true
	if hasBody {
		return s.touched
	}
	return s.connected.Load()
}

func (s *sendTracker) body(r io.ReadCloser) io.ReadCloser {
	return &sentBody{ReadCloser: r, sending: s}
}

// sentBody reports reads to its sendTracker.
type sentBody struct {
	io.ReadCloser
	sending *sendTracker
}

var errSealed = errors.New("gateway: the request was abandoned")

// Read implements [io.Reader].
func (b *sentBody) Read(p []byte) (int, error) {
	b.sending.mu.Lock()
	if b.sending.sealed {
		b.sending.mu.Unlock()
		return 0, errSealed
	}
	b.sending.touched = true
	b.sending.mu.Unlock()
	return b.ReadCloser.Read(p)
}

// copyResponse writes resp, of which held has been read already, and flushes as data arrives. If
// the rest breaks off, it aborts the caller's connection, because the status has been sent.
func copyResponse(w http.ResponseWriter, resp *http.Response, held []byte) {
	copyHeaders(w, resp.Header)
	w.WriteHeader(resp.StatusCode)
	out := http.NewResponseController(w)
	if _, err := w.Write(held); err != nil {
		return // the caller has disconnected
	}

	size := 32 << 10
	if len(held) > 0 && len(held) < retryableBytesMax {
		size = 1 // only EOF is left to read
	}

	buf := make([]byte, size)
	if held == nil {
		_ = out.Flush() // send a stream's headers before its first message, if possible
	}

	for {
		n, err := resp.Body.Read(buf)
		if n > 0 {
			if _, wErr := w.Write(buf[:n]); wErr != nil {
				return // the caller has disconnected
			}
			_ = out.Flush() // best effort
		}

		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			panic(http.ErrAbortHandler)
		}
	}
	copyTrailers(w, resp.Trailer)
}

// copyHeaders passes on a response's headers, apart from those of agents.
func copyHeaders(w http.ResponseWriter, h http.Header) {
	if refusal, ok := h[wire.HeaderRefusal]; ok {
		w.Header()[wire.HeaderRefusal] = refusal // the gateway reads and removes it
	}
	gateway.CopyHeaders(w.Header(), h)
}

func copyTrailers(w http.ResponseWriter, trailer http.Header) {
	if len(trailer) == 0 {
		return
	}
	public := http.Header{}
	gateway.CopyHeaders(public, trailer)
	for name, values := range public {
		w.Header()[http.TrailerPrefix+name] = values
	}
}
