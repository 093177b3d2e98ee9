package cellstream

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

// rig is a client and a server, connected in memory. It runs in a bubble.
type rig struct {
	*Client
	t      *testing.T
	server Server
	wire   *valve // the client's connection
	ran    chan error
	served chan error
}

// valve is a connection whose writes can be held up.
type valve struct {
	net.Conn
	writes atomic.Int64
	shut   atomic.Pointer[chan struct{}]
	closed chan struct{}
	once   sync.Once
}

func (v *valve) Write(p []byte) (int, error) {
	v.writes.Add(1)
	if shut := v.shut.Load(); shut != nil {
		select {
		case <-*shut:
		case <-v.closed:
		}
	}
	return v.Conn.Write(p)
}

func (v *valve) Close() error {
	v.once.Do(func() { close(v.closed) })
	return v.Conn.Close()
}

func (v *valve) hold() (release func()) {
	shut := make(chan struct{})
	v.shut.Store(&shut)
	return func() { close(shut) }
}

type hijacker struct {
	http.ResponseWriter
	conn net.Conn
	in   *bufio.Reader
}

func (h hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return h.conn, bufio.NewReadWriter(h.in, nil), nil
}

// newRig returns a rig whose client runs check every second, unless it is nil.
func newRig(t *testing.T, limits Limits, handler Handler, check func() (bool, error)) *rig {
	t.Helper()
	near, far := net.Pipe()
	r := &rig{
		t: t, wire: &valve{Conn: near, closed: make(chan struct{})},
		ran: make(chan error, 1), served: make(chan error, 1),
	}
	go func() {
		in := bufio.NewReader(far)
		req, err := http.ReadRequest(in)
		if err == nil {
			err = r.server.Serve(hijacker{conn: far, in: in}, req.WithContext(t.Context()), handler)
		}
		r.served <- err
	}()
	var err error
	if r.Client, err = Open(t.Context(), r.wire, "cell", limits, nil); err != nil {
		t.Fatal(err)
	}
	r.check = check
	go func() { r.ran <- r.Run(t.Context()) }()
	return r
}

// start makes a call in the background, and returns once it is blocked.
func (r *rig) start(ctx context.Context, tenant string, body []byte) <-chan error {
	done := make(chan error, 1)
	go func() {
		resp, err := r.Call(ctx, &Request{Tenant: tenant, Body: body})
		if err == nil && !bytes.Equal(resp.Body, body) {
			err = errors.New("another call's response")
		}
		done <- err
	}()
	synctest.Wait()
	return done
}

// holder echoes calls, and holds those of the tenant "held" until it is released.
type holder struct {
	release chan struct{}
	started atomic.Int64
	ended   atomic.Pointer[error] // why the last held call's context ended
}

func newHolder() *holder { return &holder{release: make(chan struct{})} }

func (h *holder) serve(ctx context.Context, r *Request) Response {
	h.started.Add(1)
	if r.Tenant == "held" {
		select {
		case <-h.release:
		case <-ctx.Done():
			h.ended.Store(new(ctx.Err()))
		}
	}
	return Response{Status: http.StatusOK, Header: r.Header, Body: r.Body}
}

func wantResult(t *testing.T, name string, done <-chan error, want error) {
	t.Helper()
	synctest.Wait()
	select {
	case err := <-done:
		if !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	default:
		t.Errorf("%s is still waiting", name)
	}
}

func wantUnknown(t *testing.T, done <-chan error) {
	t.Helper()
	if err := <-done; err == nil || errors.Is(err, ErrNotSent) {
		t.Errorf("got %v, want an unknown outcome", err)
	}
}

func TestCallsOfAnySizeGetTheirOwnResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Limits{BytesMost, BytesMost, BytesMost}, newHolder().serve, nil)
		var calls sync.WaitGroup
		for i, size := range []int{
			0, 1, 200, pieceBytes - 40, pieceBytes, 3 * pieceBytes, 1 << 20,
		} {
			for tenant := range 3 {
				calls.Go(func() {
					req := &Request{
						Tenant: fmt.Sprint(tenant),
						Header: http.Header{"A": {"1", ""}, "B": {fmt.Sprint(i)}},
						Body:   bytes.Repeat([]byte{byte(10*i + tenant)}, size),
					}
					resp, err := r.Call(t.Context(), req)
					if err != nil || !bytes.Equal(resp.Body, req.Body) ||
						!reflect.DeepEqual(resp.Header, req.Header) {
						t.Errorf("%d bytes: got %d with %v, %v",
							size, len(resp.Body), resp.Header, err)
					}
				})
			}
		}
		calls.Wait()
		if r.bytes.Total() != 0 || len(r.calls) != 0 {
			t.Errorf("%d bytes of %d calls are still counted", r.bytes.Total(), len(r.calls))
		}
	})
}

func TestWaitingCallsShareAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultLimits(), newHolder().serve, nil)
		release, before := r.wire.hold(), r.wire.writes.Load()
		var calls []<-chan error
		for i := range 100 {
			calls = append(calls, r.start(t.Context(), fmt.Sprint(i), make([]byte, 200)))
		}
		release()
		for _, done := range calls {
			wantResult(t, "a call", done, nil)
		}
		if n := r.wire.writes.Load() - before; n != 2 {
			t.Errorf("%d writes, want one for the first call and one for the rest", n)
		}
	})
}

func TestATenantAtItsLimitDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, body := newHolder(), make([]byte, 900)
		r := newRig(t,
			Limits{BytesMax: 10 << 10, TenantBytesMax: 4 << 10, BodyBytesMax: 1000}, h.serve, nil)
		first, second := r.start(t.Context(), "held", body), r.start(t.Context(), "held", body)
		wantResult(t, "a call beyond the tenant's limit",
			r.start(t.Context(), "held", body), ErrNotSent)
		wantResult(t, "another tenant's call", r.start(t.Context(), "other", body), nil)
		wantResult(t, "a large call", r.start(t.Context(), "other", make([]byte, 1001)), ErrNotSent)
		close(h.release)
		wantResult(t, "the first call", first, nil)
		wantResult(t, "the second call", second, nil)
		wantResult(t, "a later call", r.start(t.Context(), "held", body), nil)

		r.wire.hold()
		for i := range 5 {
			r.start(t.Context(), fmt.Sprint(i), body)
		}
		wantResult(t, "a call beyond the stream's limit",
			r.start(t.Context(), "last", body), ErrNotSent)
	})
}

func TestHeavyTenantsLeaveCapacityForLightOnes(t *testing.T) {
	for _, heavy := range []int{8, 64} {
		for _, size := range []int64{32 << 10, 2 << 20} {
			c := &Client{limits: DefaultLimits(), calls: map[uint64]*call{}}
			for i := range 2048 {
				c.begin(&call{tenant: fmt.Sprint(i % heavy), bytes: size})
			}
			if used := c.bytes.Total(); used < c.limits.BytesMax*3/4 {
				t.Errorf("%d tenants with calls of %d bytes use only %d", heavy, size, used)
			}
			if !c.begin(&call{tenant: "light", bytes: 32 << 10}) {
				t.Errorf("%d tenants with calls of %d bytes fill the stream", heavy, size)
			}
		}
	}
}

// Whatever the other tenants have queued, a tenant's small message follows at most two pieces of
// each, and every message arrives intact.
func TestOutboxIsRoundRobin(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var o outbox
		sent, tenantOf := map[uint64][]byte{}, map[uint64]int{}
		for id := range uint64(rapid.IntRange(0, 20).Draw(t, "messages")) {
			size := rapid.SampledFrom([]int{
				1, 300, pieceBytes, pieceBytes + 1, 5 * pieceBytes,
			}).Draw(t, "size")
			sent[id] = bytes.Repeat([]byte{byte(id)}, size)
			tenantOf[id] = rapid.IntRange(0, 3).Draw(t, "tenant")
			o.add(fmt.Sprint(tenantOf[id]), &message{id: id, rest: encoded{body: sent[id]}})
		}
		const light = 100
		sent[light] = []byte("light")
		o.add("light", &message{id: light, rest: encoded{body: sent[light]}})
		var written []byte
		for !o.empty() {
			written = append(written, o.take(nil)...)
		}
		got, ahead := map[uint64][]byte{}, map[int]int{}
		for in := bufio.NewReaderSize(bytes.NewReader(written), readBytes); ; {
			f, err := readFrame(in)
			if err != nil {
				break
			}
			got[f.id] = append(got[f.id], f.data...)
			if got[light] == nil {
				ahead[tenantOf[f.id]] += len(f.data)
				if ahead[tenantOf[f.id]] > 2*pieceBytes {
					t.Fatalf("these bytes were ahead, by tenant: %v", ahead)
				}
			}
		}
		if !reflect.DeepEqual(got, sent) || len(o.flows) != 0 {
			t.Fatalf("%d of %d messages arrived, or some were damaged", len(got), len(sent))
		}
	})
}

func TestABrokenStreamTellsSentCallsFromUnsentOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHolder()
		r := newRig(t, Limits{BytesMost, BytesMost, BytesMost}, h.serve, nil)
		sent := r.start(t.Context(), "held", nil)
		r.wire.hold()
		half := r.start(t.Context(), "large", make([]byte, 2*writeBytes))
		queued := r.start(t.Context(), "queued", nil)
		r.wire.Close()
		wantUnknown(t, sent)
		wantResult(t, "a half-written call", half, ErrNotSent)
		wantResult(t, "a queued call", queued, ErrNotSent)
		wantResult(t, "a later call", r.start(t.Context(), "late", nil), ErrNotSent)
		if <-r.ran == nil || h.started.Load() != 1 || h.ended.Load() == nil {
			t.Errorf("%d calls started, and the held one ended with %v",
				h.started.Load(), h.ended.Load())
		}
	})
}

func TestCancellationReachesTheHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHolder()
		r := newRig(t, Limits{BytesMost, BytesMost, BytesMost}, h.serve, nil)
		ctx, cancel := context.WithCancel(t.Context())
		sent := r.start(ctx, "held", nil)
		release := r.wire.hold()
		half := r.start(ctx, "large", make([]byte, 2*writeBytes))
		queued := r.start(ctx, "queued", nil)
		cancel()
		wantResult(t, "a sent call", sent, context.Canceled)
		wantResult(t, "a half-written call", half, ErrNotSent)
		wantResult(t, "a queued call", queued, ErrNotSent)
		release()
		wantResult(t, "a later call", r.start(t.Context(), "late", nil), nil)
		if h.started.Load() != 2 || h.ended.Load() == nil || r.bytes.Total() != 0 {
			t.Errorf("%d calls started, the held one ended with %v, and %d bytes are counted",
				h.started.Load(), h.ended.Load(), r.bytes.Total())
		}
		for n := range r.server.sessions {
			if n.bytes != 0 || len(n.partial) != 0 {
				t.Errorf("the cell still counts %d bytes", n.bytes)
			}
		}
	})
}

// The cell needs no message to end a call at its deadline.
func TestTheDeadlineTravelsWithTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHolder()
		r := newRig(t, DefaultLimits(), h.serve, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		r.start(ctx, "held", nil)
		r.wire.hold()
		time.Sleep(time.Second / 2)
		synctest.Wait()
		if h.ended.Load() == nil || !errors.Is(*h.ended.Load(), context.DeadlineExceeded) {
			t.Errorf("the call ended with %v", h.ended.Load())
		}
	})
}

func TestOnlyASilentPeerEndsALongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHolder()
		r := newRig(t, DefaultLimits(), h.serve, nil)
		poll := r.start(t.Context(), "held", nil)
		time.Sleep(time.Hour)
		if !r.Accepts() {
			t.Fatal("a quiet stream has ended")
		}
		r.wire.hold()
		began := time.Now()
		err := <-r.served
		if !errors.Is(err, errSilent) || time.Since(began) > (silentTicks+1)*tick {
			t.Errorf("the stream ended after %v with %v", time.Since(began), err)
		}
		wantUnknown(t, poll)
		if h.ended.Load() == nil {
			t.Error("the poll of a dead gateway can still be granted a lease")
		}
	})
}

func TestShutdownLeavesNoUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHolder()
		r := newRig(t, DefaultLimits(), h.serve, nil)
		open := r.start(t.Context(), "held", nil)
		release := r.wire.hold()
		inTransit, stopped := r.start(t.Context(), "late", nil), make(chan error, 1)
		go func() { r.server.Shutdown(t.Context()); stopped <- nil }()
		synctest.Wait()
		wantResult(t, "a call after the announcement",
			r.start(t.Context(), "later", nil), ErrNotSent)
		release()
		wantResult(t, "a call in transit", inTransit, ErrNotSent)
		if len(stopped) > 0 {
			t.Error("Shutdown returned with a call open")
		}
		close(h.release)
		wantResult(t, "the open call", open, nil)
		wantResult(t, "Shutdown", stopped, nil)
		wantResult(t, "Run", r.ran, nil)
		if h.started.Load() != 1 {
			t.Errorf("%d calls started", h.started.Load())
		}
	})
}

func TestShutdownDoesNotWaitForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultLimits(), newHolder().serve, nil)
		open := r.start(t.Context(), "held", nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r.server.Shutdown(ctx)
		wantUnknown(t, open)
	})
}

func TestCertificatesAreCheckedWhileOpen(t *testing.T) {
	errExpired := errors.New("expired")
	for _, fault := range []error{nil, errExpired} {
		synctest.Test(t, func(t *testing.T) {
			h, changes := newHolder(), time.Now().Add(time.Hour)
			r := newRig(t, DefaultLimits(), h.serve, func() (bool, error) {
				if time.Now().Before(changes) {
					return false, nil
				}
				return true, fault
			})
			open := r.start(t.Context(), "held", nil)
			time.Sleep(time.Hour + tick)
			wantResult(t, "a later call", r.start(t.Context(), "late", nil), ErrNotSent)
			close(h.release)
			wantResult(t, "the open call", open, fault)
			wantResult(t, "Run", r.ran, fault)
		})
	}
}

func TestAbortedHandlerHasUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultLimits(),
			func(context.Context, *Request) Response { return Response{} }, nil)
		wantUnknown(t, r.start(t.Context(), "a", nil))
		if !r.Accepts() {
			t.Error("one call ended the stream")
		}
	})
}

func TestOpenFailsWithoutAnUpgrade(t *testing.T) {
	var s Server
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Upgrade", "fairlead-cell-stream/2")
		_ = s.Serve(w, r, nil)
	}))
	defer old.Close()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", old.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Open(t.Context(), conn, "cell", DefaultLimits(),
		nil); !strings.Contains(fmt.Sprint(err), "426") {
		t.Errorf("got %v", err)
	}
}
