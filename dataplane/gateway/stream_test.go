package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/tracing"
	"github.com/fairlead/fairlead/proto/wire"
)

func inBubbles[T any](t *testing.T, cases map[string]T, check func(*testing.T, T)) {
	t.Helper()
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { check(t, c) }) })
	}
}

func TestOneStreamCarriesAllTenantsAndEndsWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t, nil)
		c := r.client("platform", nil)
		var callers sync.WaitGroup
		for i := range 90 {
			tenant := []string{"acme", "globex", "größe, 1%"}[i%3]
			callers.Go(func() { r.accept(c, tenant, fmt.Sprint(i)) })
		}
		callers.Wait()
		if r.plain.Load() != 2 || r.opened.Load() != 1 {
			t.Errorf("%d plain calls and %d streams", r.plain.Load(), r.opened.Load())
		}
		for range 3 {
			time.Sleep(6 * time.Second)
			if r.open.Load() != 0 || r.opened.Load() != 1 {
				t.Fatal("a client that seldom calls has a stream")
			}
			r.accept(c, "acme", "seldom")
		}
	})
}

// Replacing an old stream neither loses nor duplicates a call.
func TestStreamsAreReplacedUnnoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t, nil)
		c := r.client("platform", nil)
		r.set(func() {
			r.before = func(context.Context, cell.TenantID) error {
				time.Sleep(4 * time.Second) // longer than the silence timeout
				return nil
			}
		})
		var callers sync.WaitGroup
		for i := range 120 {
			callers.Go(func() {
				r.accept(c, "acme", fmt.Sprint(i))
				if r.times(fmt.Sprint(i)) != 1 {
					t.Errorf("call %d was made %d times", i, r.times(fmt.Sprint(i)))
				}
			})
			time.Sleep(time.Second)
		}
		callers.Wait()
		if r.opened.Load() != 3 || r.plain.Load() > 20 {
			t.Errorf("%d streams and %d plain calls", r.opened.Load(), r.plain.Load())
		}
	})
}

func TestStreamedCallsAreRejectedAsPlainOnes(t *testing.T) {
	type refused struct {
		key      client.Token
		tenant   string
		terms    map[tenancy.Term]int64 // of globex
		requests int                    // of a key for one tenant
		handler  error
		want     string
	}
	cases := map[string]refused{
		"no tenant":            {key: "platform", want: rejection.ReasonTenantMissing},
		"an absent tenant":     {key: "platform", tenant: "absent", want: rejection.ReasonNotFound},
		"another tenant":       {key: "acme", tenant: "globex", want: rejection.ReasonOtherTenant},
		"another organization": {key: "group", tenant: "globex", want: rejection.ReasonNotFound},
		"requests of a key": {
			key: "platform", tenant: "globex", requests: 1, want: "REQUESTS_PER_KEY_MAX",
		},
		"request rate": {
			key: "platform", tenant: "globex", want: "REQUEST_RATE",
			terms: map[tenancy.Term]int64{tenancy.TermRequestRate: 1, tenancy.TermRequestBurst: 1},
		},
		"calls in flight": {
			key: "platform", tenant: "globex", want: "CALLS_IN_FLIGHT_MAX",
			terms: map[tenancy.Term]int64{tenancy.TermCallsInFlightMax: 1},
		},
		"memory for decoding": {
			key: "platform", tenant: "globex", want: "DECODING_BYTES_MAX",
			terms: map[tenancy.Term]int64{tenancy.TermDecodingBytesMax: 1},
		},
		"a handler's own": {
			key: "acme", want: "ABORTED",
			handler: connect.NewError(connect.CodeAborted, errors.New("no")),
		},
	}
	inBubbles(t, cases, func(t *testing.T, tt refused) {
		var said [2]string
		for i, plain := range []bool{false, true} {
			r := newStreamRig(t, func(c *Config) {
				c.Rates = ratesOf(t, "globex", tt.terms)
				if tt.requests > 0 {
					c.RequestsPerKeyMax = tt.requests
				}
			})
			c := r.client(tt.key, func(c *client.Config) { c.PlainCalls = plain })
			release := r.holding("globex")
			if tt.handler != nil {
				r.set(func() {
					r.before = func(context.Context, cell.TenantID) error { return tt.handler }
				})
			}
			var first sync.WaitGroup
			first.Go(func() { _, _ = r.submit(c, tt.tenant, "in the way") })
			synctest.Wait()
			_, err := r.submit(c, tt.tenant, "refused")
			release()
			first.Wait()
			e := client.AsError(err)
			if e == nil || e.Reason != tt.want || !plain && r.plain.Load() != 2 {
				t.Fatalf("plain %v: %#v after %d plain calls, want %s",
					plain, e, r.plain.Load(), tt.want)
			}
			said[i] = fmt.Sprint(e, e.Field, e.Limit, e.Scope, e.Value, e.Bound, e.Unknown,
				client.Transient(e))
		}
		if said[0] != said[1] {
			t.Errorf("on a stream: %s\nplainly: %s", said[0], said[1])
		}
	})
}

// ratesOf returns rates under which one tenant has terms.
func ratesOf(t *testing.T, tenant cell.TenantID, values map[tenancy.Term]int64) *Rates {
	t.Helper()
	var terms tenancy.Terms
	for term, value := range values {
		terms.Set(term, value)
	}
	rates, err := NewRates(1000, 1000, func(id cell.TenantID) tenancy.Terms {
		if id != tenant {
			return tenancy.Terms{}
		}
		return terms
	})
	if err != nil {
		t.Fatal(err)
	}
	return rates
}

func TestAWaitingTenantHoldsUpNoOtherOnItsStream(t *testing.T) {
	const credit = 4
	cases := map[string]int{"within the credit": credit - 1, "beyond it": 3 * credit}
	inBubbles(t, cases, func(t *testing.T, waiting int) {
		r := newStreamRig(t, func(c *Config) { c.StreamCallsMax = credit })
		c, release := r.client("platform", nil), r.holding("globex")
		var callers sync.WaitGroup
		for i := range waiting {
			callers.Go(func() { r.accept(c, "globex", fmt.Sprint(i)) })
		}
		synctest.Wait()
		began := time.Now()
		for range 2 * credit {
			r.accept(c, "acme", "beside")
		}
		if took := time.Since(began); took > 0 || (r.plain.Load() > 2) != (waiting >= credit) {
			t.Errorf("the call took %v, with %d plain calls", took, r.plain.Load())
		}
		release()
		callers.Wait()
		if r.opened.Load() != 1 || r.open.Load() != 1 {
			t.Error("the stream did not last")
		}
	})
}

// valve is a proxy that can block a stream.
type valve struct {
	http.ResponseWriter
	io.ReadCloser
	up, down *atomic.Bool
}

func (v valve) Read(p []byte) (int, error) {
	for {
		if n, err := v.ReadCloser.Read(p); err != nil || !v.up.Load() {
			return n, err
		}
	}
}

func (v valve) Write(p []byte) (int, error) {
	if v.down.Load() {
		return len(p), nil
	}
	return v.ResponseWriter.Write(p)
}

func (v valve) Unwrap() http.ResponseWriter { return v.ResponseWriter }

type proxyFunc = func(w http.ResponseWriter, r *http.Request, gw http.Handler)

func valved(up, down *atomic.Bool) proxyFunc {
	return func(w http.ResponseWriter, r *http.Request, gw http.Handler) {
		v := valve{w, r.Body, up, down}
		r.Body = v
		gw.ServeHTTP(v, r)
	}
}

type passing struct{ http.RoundTripper }

func TestCallsArePlainWhereNoStreamWorks(t *testing.T) {
	type obstacle struct {
		proxy   proxyFunc
		gateway func(*Config)
		client  func(*streamRig, *client.Config)
	}
	var shut, free atomic.Bool
	shut.Store(true)
	cases := map[string]obstacle{
		"switched off": {client: func(_ *streamRig, c *client.Config) { c.PlainCalls = true }},
		"HTTP/1.1": {client: func(r *streamRig, c *client.Config) {
			c.HTTPClient = r.http(false)
		}},
		"a time-out": {client: func(_ *streamRig, c *client.Config) {
			c.HTTPClient.Timeout = time.Second
		}},
		"refused":       {gateway: func(c *Config) { c.StreamCallsMax = 0 }},
		"held requests": {proxy: valved(&shut, &free)},
		"held answers":  {proxy: valved(&free, &shut)},
		"middleware": {client: func(_ *streamRig, c *client.Config) {
			c.HTTPClient.Transport = passing{c.HTTPClient.Transport}
		}},
		"a server without streams": {proxy: func(w http.ResponseWriter, r *http.Request, gw http.Handler) {
			r.URL.Path += "NotKnown"
			gw.ServeHTTP(w, r)
		}},
		"HTTP/1.1 inside": {proxy: func(w http.ResponseWriter, r *http.Request, gw http.Handler) {
			r.ProtoMajor = 1
			gw.ServeHTTP(w, r)
		}},
		"a page": {proxy: func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			_, _ = io.WriteString(w, "<html>sign in</html>")
		}},
	}
	for name, tt := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newStreamRig(t, tt.gateway)
				r.set(func() { r.proxy = tt.proxy })
				began := time.Now()
				c := r.client("platform", func(c *client.Config) {
					if tt.client != nil {
						tt.client(r, c)
					}
				})
				const calls = 60
				for range calls {
					r.accept(c, "acme", "plain")
					time.Sleep(time.Second)
				}
				took := time.Since(began)
				if took != calls*time.Second || r.plain.Load() != calls+2 {
					t.Errorf("%d plain calls in %v", r.plain.Load(), took)
				}
				if n := r.opened.Load(); n > 4 || (n == 0) != (tt.client != nil) {
					t.Errorf("%d streams were tried", n)
				}
			})
		})
	}
}

// resettingWriter resets its stream instead of responding, once it is armed.
type resettingWriter struct {
	http.ResponseWriter
	armed *atomic.Bool
}

func (c resettingWriter) Write(p []byte) (int, error) {
	if c.armed.Load() {
		_ = http.NewResponseController(c.ResponseWriter).SetWriteDeadline(time.Now().Add(-1))
		return 0, io.ErrClosedPipe
	}
	return c.ResponseWriter.Write(p)
}

func (c resettingWriter) Unwrap() http.ResponseWriter { return c.ResponseWriter }

// A call whose stream fails is resent with its idempotency key, even by a client without retries.
func TestCallsOutliveTheirStream(t *testing.T) {
	type failure struct {
		proxy  func(failed *atomic.Bool) proxyFunc
		times  int
		within time.Duration
	}
	const notice = 4 * time.Second
	var free atomic.Bool
	cases := map[string]failure{
		"cut": {times: 2, proxy: func(failed *atomic.Bool) proxyFunc {
			return func(w http.ResponseWriter, r *http.Request, gw http.Handler) {
				gw.ServeHTTP(resettingWriter{w, failed}, r)
			}
		}},
		"requests stall": {times: 1, within: notice, proxy: func(failed *atomic.Bool) proxyFunc {
			return valved(failed, &free)
		}},
		"answers stall": {times: 2, within: notice, proxy: func(failed *atomic.Bool) proxyFunc {
			return valved(&free, failed)
		}},
	}
	for name, tt := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var failed atomic.Bool
				r := newStreamRig(t, nil)
				r.set(func() { r.proxy = tt.proxy(&failed) })
				c, began := r.client("platform", nil), time.Now()
				failed.Store(true)
				r.accept(c, "acme", "lost")
				if took := time.Since(began); took > tt.within || r.times("lost") != tt.times {
					t.Errorf("the call took %v, and reached the cell %d times",
						took, r.times("lost"))
				}
				failed.Store(false)
				for range 7 {
					time.Sleep(time.Second)
					r.accept(c, "acme", "later")
				}
				synctest.Wait()
				plain := r.plain.Load()
				r.accept(c, "acme", "last")
				if r.plain.Load() != plain {
					t.Error("no stream was opened again")
				}
			})
		})
	}
}

// A stalled stream is abandoned even if every caller times out before the silence timeout.
func TestImpatientCallersGetPastAStalledStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stalled atomic.Bool
		r := newStreamRig(t, nil)
		r.set(func() { r.proxy = valved(&stalled, &stalled) })
		c := r.client("acme", nil)
		stalled.Store(true)
		var err error
		for range 5 {
			time.Sleep(900 * time.Millisecond)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			_, err = c.Submit(ctx, client.Job{Operation: "op"})
			cancel()
		}
		if err != nil {
			t.Error(err)
		}
	})
}

func TestAStreamedCallCarriesItsTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
		r := newStreamRig(t, nil)
		c := r.client("acme", func(c *client.Config) {
			c.TracerProvider = noop.NewTracerProvider()
		})
		r.set(func() {
			r.before = func(ctx context.Context, _ cell.TenantID) error {
				info, _ := wire.CallInfoFrom(ctx)
				if got := info.RequestHeader().Get(tracing.Header); got != parent {
					return fmt.Errorf("the traceparent is %q", got)
				}
				return nil
			}
		})
		_, err := c.Submit(t.Context(), client.Job{Operation: "op", Traceparent: parent})
		if err != nil || r.plain.Load() != 2 {
			t.Errorf("%v, after %d plain calls", err, r.plain.Load())
		}
	})
}

// The first attempt may have been applied, regardless of the second one's result.
func TestARejectionAfterABrokenStreamIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failed atomic.Bool
		r := newStreamRig(t, nil)
		r.set(func() {
			r.proxy = func(w http.ResponseWriter, req *http.Request, gw http.Handler) {
				gw.ServeHTTP(resettingWriter{w, &failed}, req)
			}
		})
		c := r.client("acme", nil)
		r.set(func() {
			r.before = func(context.Context, cell.TenantID) error {
				failed.Store(true)
				r.revoked.Store(true)
				return nil
			}
		})
		_, err := r.submit(c, "", "lost")
		if !errors.Is(err, client.ErrUnauthenticated) || !client.AsError(err).Unknown {
			t.Errorf("%#v", err)
		}
	})
}

func TestAStreamEndsWithItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t, nil)
		c, release := r.client("platform", nil), r.holding("globex")
		var caller sync.WaitGroup
		caller.Go(func() { r.accept(c, "globex", "in time") })
		synctest.Wait()
		r.revoked.Store(true)
		_, err := r.submit(c, "acme", "late")
		if !errors.Is(err, client.ErrUnauthenticated) || r.times("late") > 0 ||
			r.plain.Load() != 2 {
			t.Errorf("after the revocation: %v, with %d plain calls", err, r.plain.Load())
		}
		time.Sleep(keyCheckEvery)
		synctest.Wait()
		release()
		caller.Wait()
		synctest.Wait()
		if r.open.Load() != 0 {
			t.Error("the stream outlives its key")
		}
	})
}

func TestShutdownEndsStreamsAfterTheirCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t, nil)
		r.client("acme", nil)
		c, release := r.client("platform", nil), r.holding("globex")
		var caller sync.WaitGroup
		caller.Go(func() { r.accept(c, "globex", "open") })
		synctest.Wait()
		time.AfterFunc(100*time.Millisecond, release)
		began := time.Now()
		caller.Go(func() {
			err := r.server.Shutdown(t.Context())
			if err != nil || time.Since(began) > 2*time.Second {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
		})
		time.Sleep(101 * time.Millisecond)
		if r.open.Load() != 0 || r.times("open") != 1 {
			t.Errorf("%d streams are open", r.open.Load())
		}
		caller.Wait()
	})
}

func TestCallerCancelsAStreamedCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t, func(c *Config) { c.StreamCallsMax = 1 })
		c := r.client("platform", nil)
		r.holding("globex")
		for range 2 * streamSpare {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, cancel)
			_, err := c.ForTenant("globex").Submit(ctx, client.Job{Operation: "op"})
			if !errors.Is(err, context.Canceled) || !client.AsError(err).Unknown {
				t.Fatalf("%#v", err)
			}
			synctest.Wait()
		}
		if r.plain.Load() != 2 {
			t.Errorf("%d plain calls: the credit was not returned", r.plain.Load())
		}
		c.Close()
		synctest.Wait()
		if r.open.Load() != 0 {
			t.Error("the stream outlives its client")
		}
	})
}

func TestLargeCallsArePlainAndAnswersMayBeCompressed(t *testing.T) {
	type sized struct {
		compressMin, payload int
		plain                int64
	}
	cases := map[string]sized{
		"within the terms":  {payload: streamBodyBytesMax - 4<<10},
		"beyond them":       {payload: streamBodyBytesMax, plain: 1},
		"to be compressed":  {compressMin: 8 << 10, payload: 8 << 10},
		"the answer may be": {compressMin: 8 << 10},
	}
	inBubbles(t, cases, func(t *testing.T, tt sized) {
		r := newStreamRig(t, nil)
		c := r.client("acme", func(c *client.Config) { c.CompressBytesMin = tt.compressMin })
		key := strings.Repeat("k", 2*compressBytesMin)
		got, err := c.Submit(t.Context(), client.Job{
			Operation: "op", IdempotencyKey: key,
			Payload: client.JSON(strings.Repeat("p", tt.payload)),
		})
		if err != nil || got.ID != "acme/"+key || r.plain.Load() != 2+tt.plain {
			t.Errorf("%.20s, %v, after %d plain calls", got.ID, err, r.plain.Load())
		}
	})
}
