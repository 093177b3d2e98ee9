package world

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// latency is the one-way delay of a healthy link.
	latency = time.Millisecond
	// dialTimeout is how long a caller takes to notice that a message was dropped.
	dialTimeout = 2 * time.Second
	// delayMax bounds the delay of a late or repeated request.
	delayMax = 4 * time.Second
)

var (
	errUnreachable = errors.New("the host is unreachable")
	errReset       = errors.New("the connection was reset")
)

// network carries HTTP requests between hosts in memory. It can isolate a host, cut a link,
// and drop, delay and repeat the calls between agents.
type network struct {
	world    *world
	dispatch traffic

	mu    sync.Mutex
	rand  *rand.Rand
	hosts map[string]*host // by agent name
	lossy int              // the number of active faults that disturb calls
	cuts  map[string]int   // likewise for the faults that cut an agent off from the control plane
}

// host is the network interface of a running process.
type host struct {
	handler  http.Handler
	isolated bool
	// online ends when the host crashes or is isolated, which resets its connections.
	online     context.Context //nolint:containedctx // it stands for the host's connections
	disconnect context.CancelFunc
}

// callFaults holds the faults that the network injects into one call.
type callFaults struct {
	dropRequest, dropResponse bool
	delay                     time.Duration // of the request
	repeatAfter               time.Duration // when a copy of the request arrives; 0 for never
}

// attach serves handler under name until ctx ends.
func (n *network) attach(ctx context.Context, name string, handler http.Handler, isolated bool) {
	h := &host{handler: handler, isolated: isolated}
	h.online, h.disconnect = context.WithCancel(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	if old := n.hosts[name]; old != nil {
		old.disconnect()
	}
	n.hosts[name] = h
}

func (n *network) addLoss(delta int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lossy += delta
}

func (n *network) addCut(name string, delta int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cuts[name] += delta
}

// route looks up both ends of a call and picks its faults. The test's own clients have no host, and
// their calls to the gateway are never disturbed.
func (n *network) route(from gateway.Peer, r *http.Request) (source, target *host, f callFaults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	source, target = n.hosts[from.Name], n.hosts[r.URL.Hostname()]
	if source == nil || target == nil {
		return source, target, f
	}
	late := time.Duration(1 + n.rand.Int64N(int64(delayMax)))
	switch roll := n.rand.IntN(100); {
	case source.isolated || target.isolated,
		from.Name == controlName && n.cuts[r.URL.Hostname()] > 0,
		r.URL.Hostname() == controlName && n.cuts[from.Name] > 0:
		f.dropRequest = true
	case n.lossy == 0:
	case roll < 6:
		f.dropRequest = true
	case roll < 12:
		f.dropResponse = true
	case roll < 22:
		f.delay = late
	case roll < 32 && r.Header.Get(wire.HeaderCaller) == "":
		// Agents repeat their own calls, but nothing repeats a forwarded one after it has left
		// the gateway.
		f.repeatAfter = late
	}
	return source, target, f
}

// transport is one process's access to the network. The address of a host is its agent's name.
type transport struct {
	net  *network
	from gateway.Peer
	// alive ends with the process.
	alive context.Context //nolint:containedctx // http.RoundTripper has no place for it
}

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		r.Body = http.NoBody
	}
	defer r.Body.Close()
	source, target, f := t.net.route(t.from, r)
	switch {
	case f.dropRequest:
		pause(r.Context(), dialTimeout)
		return nil, errUnreachable
	case target == nil || target.online.Err() != nil || t.alive.Err() != nil:
		pause(r.Context(), latency)
		return nil, errUnreachable
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	x := newExchange(r.Context(), source, target)
	if isDispatch(r) {
		x.counted = &t.net.dispatch
		x.counted.calls.Add(1)
		x.counted.bytes.Add(int64(len(body)))
	}
	t.deliver(x, r, body, latency+f.delay)
	if f.repeatAfter > 0 {
		duplicate := newExchange(r.Context(), nil, target)
		duplicate.hangUp()
		t.deliver(duplicate, r, body, f.repeatAfter)
	}
	select {
	case <-x.responded:
		pause(x.open, latency)
	case <-x.open.Done():
	}
	if f.dropResponse {
		pause(x.open, dialTimeout)
		x.hangUp()
	}
	if err := x.broken(); err != nil {
		x.hangUp()
		return nil, err
	}
	return &http.Response{
		StatusCode: x.status, Status: http.StatusText(x.status), ProtoMajor: 2, Header: x.sent,
		Body: x, ContentLength: -1, Request: r,
	}, nil
}

// peerKey holds the calling agent in a request's context, in place of its certificate.
type peerKey struct{}

func peerOf(ctx context.Context) (gateway.Peer, bool) {
	p, _ := ctx.Value(peerKey{}).(gateway.Peer)
	return p, p.Name != ""
}

// deliver serves a request after a delay. A request that outlasts its caller is still served.
func (t transport) deliver(x *exchange, r *http.Request, body []byte, delay time.Duration) {
	ctx, cancel := context.WithCancel(context.WithValue(x.target.online, peerKey{}, t.from))
	in := r.Clone(ctx)
	in.Body, in.ProtoMajor, in.RemoteAddr = io.NopCloser(bytes.NewReader(body)), 2, "127.0.0.1:1"
	in.Header.Del("Accept-Encoding") // compression would take most of the test's CPU time
	in.Header.Del("Connect-Accept-Encoding")
	t.net.world.tasks.Go(func() {
		defer cancel()
		defer x.finish()
		growStack(0)
		if !pause(ctx, delay) {
			return
		}
		if x.open.Err() == nil {
			defer context.AfterFunc(x.open, cancel)()
		} else {
			defer time.AfterFunc(time.Second, cancel).Stop()
		}
		defer func() {
			switch v := recover(); v {
			case nil:
			case http.ErrAbortHandler:
				x.hangUp()
			default:
				t.net.world.fail("handlers do not panic", "%s: %v\n%s",
					in.URL.Path, v, debug.Stack())
			}
		}()
		x.target.handler.ServeHTTP(x, in)
	})
}

// growStack gives a new goroutine the stack that a handler needs. Growing it step by step, with
// ever more frames to copy, costs 2% more CPU time.
//
//go:noinline
func growStack(i int) byte {
	var frame [12 << 10]byte
	return frame[i]
}

// exchange is one call: the handler's http.ResponseWriter and the caller's response body.
type exchange struct {
	target *host
	// open ends when either side hangs up.
	open   context.Context //nolint:containedctx // it stands for the connection
	hangUp func()

	header    http.Header
	status    int
	sent      http.Header   // the header as of WriteHeader
	responded chan struct{} // closed by WriteHeader
	chunks    chan []byte   // closed when the handler returns
	unread    []byte
	counted   *traffic // nil for most calls
}

func newExchange(ctx context.Context, source, target *host) *exchange {
	x := &exchange{
		target: target, header: http.Header{}, responded: make(chan struct{}),
		chunks: make(chan []byte, 8),
	}
	open, cancel := context.WithCancel(ctx)
	stops := []func() bool{context.AfterFunc(target.online, cancel)}
	if source != nil {
		stops = append(stops, context.AfterFunc(source.online, cancel))
	}
	x.open, x.hangUp = open, func() {
		cancel()
		for _, stop := range stops {
			stop()
		}
	}
	return x
}

func (x *exchange) broken() error {
	if x.open.Err() != nil || x.target.online.Err() != nil {
		return errReset
	}
	return nil
}

func (x *exchange) Header() http.Header { return x.header }

func (x *exchange) WriteHeader(status int) {
	if x.status == 0 {
		x.status, x.sent = status, x.header.Clone()
		close(x.responded)
	}
}

func (x *exchange) Flush() { x.WriteHeader(http.StatusOK) }

func (x *exchange) Write(b []byte) (int, error) {
	x.Flush()
	if x.counted != nil {
		x.counted.bytes.Add(int64(len(b)))
	}
	select {
	case x.chunks <- bytes.Clone(b):
		return len(b), nil
	case <-x.open.Done():
		return 0, errReset
	}
}

func (x *exchange) finish() {
	x.Flush()
	close(x.chunks)
}

func (x *exchange) Read(b []byte) (int, error) {
	for more := true; len(x.unread) == 0; {
		select {
		case x.unread, more = <-x.chunks:
		case <-x.open.Done():
		}
		if err := x.broken(); err != nil {
			return 0, err
		}
		if !more {
			return 0, io.EOF
		}
	}
	n := copy(b, x.unread)
	x.unread = x.unread[n:]
	return n, nil
}

func (x *exchange) Close() error {
	x.hangUp()
	return nil
}

// pause waits for d, and reports whether ctx is still alive.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// methodOf returns the last element of a procedure's path.
func methodOf(path string) string { return path[strings.LastIndexByte(path, '/')+1:] }
