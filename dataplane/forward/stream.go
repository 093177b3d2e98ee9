package forward

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/fairlead/fairlead/dataplane/cellstream"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/proto/wire"
)

// A stream is only a faster way to make one attempt. No call waits for one: a call is a plain
// request while its leader has no stream, and whenever the stream does not take it. The probes open
// and retire streams, so an agent that offers none is never asked for one.

const (
	// dialTimeout limits the time to open a stream.
	dialTimeout = 5 * time.Second
	// dialBackoff is the pause after a failure to open one.
	dialBackoff = 5 * time.Second
)

// Attempts returns how often submissions, leases and reports were sent on a stream, and how often
// as plain requests.
func (f *Forwarder) Attempts() (streamed, plain int64) {
	return f.attempts.streamed.Load(), f.attempts.plain.Load()
}

// syncStreamLocked opens or retires r's stream after a probe. ctx ends when probing does.
func (u *upstream) syncStreamLocked(ctx context.Context, r *replica) {
	if !u.wantsStreamLocked(r) {
		r.retireStream()
		return
	}
	if r.dialing || (r.stream != nil && r.stream.Accepts()) || time.Now().Before(r.dialAfter) {
		return
	}
	r.dialing = true
	u.f.streams.Go(func() { u.runStream(ctx, r) })
}

func (u *upstream) wantsStreamLocked(r *replica) bool {
	return u.f.cfg.Dial != nil && u.f.cfg.Stream.BytesMax > 0 && u.probing &&
		!r.gone && r.status.Leader && r.status.Stream == cellstream.Version
}

// runStream opens a stream to r and serves it until it ends.
func (u *upstream) runStream(ctx context.Context, r *replica) {
	stream, err := u.dial(ctx, r)
	u.mu.Lock()
	r.dialing, r.stream = false, stream

	if err != nil {
		r.dialAfter = time.Now().Add(dialBackoff)
	} else if !u.wantsStreamLocked(r) {
		r.retireStream()
	}

	u.mu.Unlock()
	if err == nil {
		err = stream.Run(context.WithoutCancel(ctx)) // its calls outlive the probes
	}
	if err != nil && ctx.Err() == nil {
		u.f.log.InfoContext(ctx, "no stream to the leader; using plain requests meanwhile",
			"upstream", u.name(), "leader", r.Name, "error", err)
	}
}

func (u *upstream) dial(ctx context.Context, r *replica) (*cellstream.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	cfg := &u.f.cfg
	conn, err := cfg.Dial(ctx, gateway.Peer{
		Role: wire.RoleCell, Name: r.Name, Cell: string(u.cell),
	}, r.Address)
	if err != nil {
		return nil, err
	}
	return cellstream.Open(ctx, conn, r.Address, cfg.Stream, cfg.Recheck)
}

// retireStream lets r's stream end after its open calls.
func (r *replica) retireStream() {
	if r.stream != nil {
		r.stream.Retire()
		r.stream = nil
	}
}

// sendOn is an attempt on a stream. Unlike for a plain request, outcomeNotSent does not mean that
// the agent is unreachable.
func (c *call) sendOn(
	ctx context.Context, stream *cellstream.Client, w http.ResponseWriter,
) (out outcome, hint string, err error) {
	resp, err := stream.Call(ctx, &cellstream.Request{
		Procedure: c.procedure, Tenant: string(c.caller.Tenant), Header: c.header, Body: c.body,
	})
	switch {
	case errors.Is(err, cellstream.ErrNotSent):
		return outcomeNotSent, "", causeOf(ctx, err)
	case err != nil:
		return outcomeLost, "", causeOf(ctx, err)
	case resp.Header.Get(wire.HeaderNotLeader) == "1":
		return outcomeNotLeader, resp.Header.Get(wire.HeaderLeader), nil
	}

	response := bufferedResponse{
		status: resp.Status, header: resp.Header, trailer: cutTrailers(resp.Header),
		body: resp.Body,
	}
	if c.holds(resp.Header) {
		c.response = new(response)
	} else {
		response.writeTo(w)
	}
	return outcomeAnswered, "", nil
}

// cutTrailers moves the trailers out of a streamed response's headers.
func cutTrailers(h http.Header) (trailer http.Header) {
	for name, values := range h {
		if plain, ok := strings.CutPrefix(name, http.TrailerPrefix); ok {
			if trailer == nil {
				trailer = http.Header{}
			}
			trailer[http.CanonicalHeaderKey(plain)] = values
			delete(h, name)
		}
	}
	return trailer
}
