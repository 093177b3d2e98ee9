package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/dataplane/internal/compression"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/tracing"
)

const (
	// streamWorthWithin is the longest gap between two unary calls that opens a stream. A program
	// that calls only occasionally never opens one.
	streamWorthWithin = streamIdleTicks * streamTick
	// streamPauseCut is the delay before a broken stream is reopened.
	streamPauseCut = 250 * time.Millisecond
	// streamPauseMin is the delay after a stream was rejected or went silent. It doubles up to
	// streamPauseMax, because a proxy rarely changes.
	streamPauseMin = 5 * time.Second
	streamPauseMax = 5 * time.Minute
	// streamCloseWait is how long Close waits for the server to end a stream, before it cuts it.
	streamCloseWait = 250 * time.Millisecond
)

// errStreamBroke is the cause of a call's failure when its stream ends before the response.
var errStreamBroke = errors.New("the stream that carried the call was broken")

// Streamed wraps plain, a method of a generated client for conn, so that it uses conn's shared
// stream. It never waits for the stream: it calls plain if the stream is not open, is full or does
// not support the procedure. It returns the same errors as plain, and a broken stream looks like a
// broken connection.
func Streamed[Q proto.Message, A any, PA interface {
	*A
	proto.Message
}](
	conn *Conn, procedure string, plain func(context.Context, Q) (PA, error),
) func(context.Context, Q) (PA, error) {
	ss := conn.streams
	if ss == nil {
		return plain
	}

	return func(ctx context.Context, req Q) (PA, error) {
		m, err := ss.call(ctx, procedure, req)
		if err != nil {
			return nil, err
		}

		if m == nil {
			answer, err := plain(ctx, req)
			if err == nil {
				ss.maybeOpen()
			}
			return answer, err
		}

		answer := PA(new(A))
		if err := readAnswer(m, answer); err != nil {
			return nil, err
		}
		return answer, nil
	}
}

// Streaming reports whether a stream takes the calls of [Streamed] now.
func (c *Conn) Streaming() bool {
	if c.streams == nil {
		return false
	}
	s := c.streams.current.Load()
	return s != nil && s.terms.Load() != nil
}

// streams opens and replaces a connection's streams. It is safe for concurrent use.
type streams struct {
	url         string
	bearer      *bearer
	compressMin int // calls this large are compressed; 0 disables
	traces      bool
	current     atomic.Pointer[stream] // the newest, which may be opening or over

	mu        sync.Mutex
	running   map[*stream]struct{}
	lastPlain time.Time
	notBefore time.Time
	pause     time.Duration // the current backoff; 0 after a clean end
}

// carriesStreams reports whether calls may bypass c by using a stream. Custom middleware must see
// every call, because it may set the API key or tenant from the context.
func carriesStreams(c *http.Client) bool {
	transport := c.Transport
	if transport == nil {
		transport = http.DefaultTransport
	}
	switch transport.(type) {
	case *http.Transport, *fallbackTransport:
		return c.Timeout == 0
	default:
		return false
	}
}

// call returns the response to a call, or nil if no stream accepted it.
func (ss *streams) call(
	ctx context.Context, procedure string, req proto.Message,
) (*pb.CallResponse, error) {
	s := ss.current.Load()
	if s == nil || ctx.Err() != nil {
		return nil, nil //nolint:nilerr // the plain call reports the error
	}

	terms := s.terms.Load()
	if !slices.Contains(terms.GetProcedures(), procedure) {
		return nil, nil
	}

	size := proto.Size(req)
	compress := ss.compressMin > 0 && size >= ss.compressMin
	if size > int(terms.GetBodyBytesMax()) || (compress && !terms.GetGzip()) {
		return nil, nil
	}

	body, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(make([]byte, 0, size), req)
	if err != nil {
		return nil, nil //nolint:nilerr // the plain call reports the error
	}

	m := &pb.CallRequest{
		Procedure: procedure, Body: body, Tenant: ss.bearer.tenantOf(ctx).tenant(),
		AcceptGzip: ss.compressMin > 0,
	}
	if compress {
		if smaller := compression.Compress(body); len(smaller) < len(body) {
			m.Body, m.Gzip = smaller, true
		}
	}

	if deadline, ok := ctx.Deadline(); ok {
		left := max(1, time.Until(deadline).Milliseconds())
		m.TimeoutMs = uint32(min(left, math.MaxUint32)) //nolint:gosec // bounded
	}

	if ss.traces {
		m.Traceparent = tracing.OfRequest(ctx, req)
	}
	return s.call(ctx, m)
}

// maybeOpen opens a stream in the background if one would help. It is called after a successful
// unary call, which shows that the server is up and accepts the API key.
func (ss *streams) maybeOpen() {
	if !ss.bearer.http2.Load() {
		return
	}

	ss.mu.Lock()
	defer ss.mu.Unlock()
	now, last := time.Now(), ss.lastPlain
	ss.lastPlain = now
	if now.Sub(last) > streamWorthWithin || now.Before(ss.notBefore) {
		return
	}
	if s := ss.current.Load(); s != nil && !s.replaceable.Load() {
		return
	}

	s := newStream()
	ss.current.Store(s)
	ss.running[s] = struct{}{}
	go func() {
		defer close(s.over)
		ss.ended(s, s.run(ss.url, ss.bearer))
	}()
}

func (ss *streams) ended(s *stream, how streamEnd) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	delete(ss.running, s)

	switch how {
	case endedCleanly:
		ss.pause = 0
	case endedCut:
		ss.notBefore = time.Now().Add(streamPauseCut)
	case endedUnusable:
		ss.pause = min(max(2*ss.pause, streamPauseMin), streamPauseMax)
		ss.notBefore = time.Now().Add(ss.pause)
	}
	s.replaceable.Store(true)
}

// close ends idle streams. The others end when their calls finish.
func (ss *streams) close() {
	ss.mu.Lock()
	running := slices.Collect(maps.Keys(ss.running))
	ss.lastPlain = time.Time{}
	ss.mu.Unlock()
	for _, s := range running {
		if !s.retire() {
			continue
		}
		cut := time.AfterFunc(streamCloseWait, s.cut)
		<-s.over
		cut.Stop()
	}
}

// readAnswer decodes m into answer, or returns the error that the plain call would have.
func readAnswer(m *pb.CallResponse, answer proto.Message) (err error) {
	if r := m.GetRejection(); r != nil {
		return rejection.New(FromRejection(r).Code, r)
	}

	body := m.GetBody()
	if m.GetGzip() {
		body, err = compression.Decompress(body, readBytesMax)
	}
	if err == nil {
		err = proto.Unmarshal(body, answer)
	}
	if err != nil {
		return connect.NewError(connect.CodeInternal,
			fmt.Errorf("the response cannot be read: %w", err))
	}
	return nil
}
