package gateway

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// streamRig connects the real SDK to a real gateway over in-memory HTTP/2. It runs in a synctest
// bubble.
type streamRig struct {
	fairleadv1connect.UnimplementedJobServiceHandler
	t      *testing.T
	server *http.Server
	pipes  *memoryListener

	revoked atomic.Bool
	plain   atomic.Int64 // requests outside a stream
	opened  atomic.Int64 // streams so far
	open    atomic.Int64 // and now

	mu     sync.Mutex
	proxy  func(w http.ResponseWriter, r *http.Request, gw http.Handler) // before streams
	before func(ctx context.Context, tenant cell.TenantID) error         // each batch
	served map[string]int                                                // batches, by first key
}

func newStreamRig(t *testing.T, change func(*Config)) *streamRig {
	t.Helper()
	r := &streamRig{t: t, served: map[string]int{}}
	r.pipes = newMemoryListener()
	g := open(t, r, func(c *Config) {
		c.Tenants = fakeTenants{"acme": "group", "globex": "", "größe, 1%": ""}
		if change != nil {
			change(c)
		}
	})
	mux, err := Mux(nil, Mounted(fairleadv1connect.NewJobServiceHandler(r, HandlerOptions()...)))
	if err != nil {
		t.Fatal(err)
	}
	decoder, err := NewDecoder(DecoderConfig{Log: quiet(), Terms: g.cfg.Rates.terms})
	if err != nil {
		t.Fatal(err)
	}
	g.cfg.Calls = NewServices(r,
		fairleadv1connect.UnimplementedWorkerServiceHandler{}, decoder, nil)
	gw := g.Handler(decoder.Handler(mux))
	r.server = Server(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.serve(w, req, gw)
	}))
	var serving sync.WaitGroup
	serving.Go(func() { _ = r.server.Serve(r.pipes) })
	t.Cleanup(func() {
		r.server.Close()
		serving.Wait()
	})
	return r
}

func (r *streamRig) serve(w http.ResponseWriter, req *http.Request, gw http.Handler) {
	if req.URL.Path != fairleadv1connect.StreamServiceCallProcedure {
		r.plain.Add(1)
		gw.ServeHTTP(w, req)
		return
	}
	r.opened.Add(1)
	r.open.Add(1)
	defer r.open.Add(-1)
	r.mu.Lock()
	proxy := r.proxy
	r.mu.Unlock()
	if proxy == nil {
		gw.ServeHTTP(w, req)
	} else {
		proxy(w, req, gw)
	}
}

var streamKeys = fakeDirectory{
	"platform": platformKey(cell.PermissionSubmit),
	"acme":     tenantKey(cell.PermissionSubmit),
	"group": {
		Key: "key_o", Organization: "group", Permissions: []cell.Permission{cell.PermissionSubmit},
	},
}

// Lookup implements [Directory].
func (r *streamRig) Lookup(hash [32]byte) (cell.Caller, bool) {
	c, ok := streamKeys.Lookup(hash)
	return c, ok && !r.revoked.Load()
}

// SubmitBatch derives each job's id from its tenant and idempotency key.
func (r *streamRig) SubmitBatch(
	ctx context.Context, req *fairleadv1.SubmitBatchRequest,
) (*fairleadv1.SubmitBatchResponse, error) {
	c, _ := CallerFrom(ctx)
	resp := &fairleadv1.SubmitBatchResponse{}
	r.mu.Lock()
	before := r.before
	for _, job := range req.GetJobs() {
		id := string(c.Tenant) + "/" + job.GetIdempotencyKey()
		resp.Results = append(resp.Results, &fairleadv1.SubmitResult{JobId: id})
		r.served[job.GetIdempotencyKey()]++
	}
	r.mu.Unlock()
	if before != nil {
		if err := before(ctx, c.Tenant); err != nil {
			return nil, err
		}
	}
	return resp, nil
}

func (r *streamRig) set(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

func (r *streamRig) times(key string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.served[key]
}

func (r *streamRig) http(http2 bool) *http.Client {
	transport := &http.Transport{DialContext: r.pipes.dial, Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(http2)
	transport.Protocols.SetHTTP1(!http2)
	r.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// client returns a client without retries that has already opened a stream.
func (r *streamRig) client(key client.Token, change func(*client.Config)) *client.Client {
	r.t.Helper()
	cfg := client.Config{Addr: "localhost:1", Token: key, HTTPClient: r.http(true), AttemptsMax: 1}
	if change != nil {
		change(&cfg)
	}
	c, err := client.New(cfg)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(c.Close)
	r.accept(c, "acme", "first")
	r.accept(c, "acme", "second")
	synctest.Wait()
	return c
}

func (r *streamRig) submit(c *client.Client, tenant, key string) (string, error) {
	if tenant != "" {
		c = c.ForTenant(tenant)
	}
	got, err := c.SubmitAll(r.t.Context(), []client.Job{{Operation: "op", IdempotencyKey: key}})
	return got[0].ID, err
}

func (r *streamRig) accept(c *client.Client, tenant, key string) {
	r.t.Helper()
	if id, err := r.submit(c, tenant, key); err != nil || id != tenant+"/"+key {
		r.t.Errorf("%s for %s: %q, %v", key, tenant, id, err)
	}
}

// holding makes the batches of a tenant wait until release is called.
func (r *streamRig) holding(held cell.TenantID) (release func()) {
	released := make(chan struct{})
	r.set(func() {
		r.before = func(ctx context.Context, tenant cell.TenantID) error {
			if tenant != held {
				return nil
			}
			select {
			case <-released:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	})
	return func() { close(released) }
}

// memoryListener connects in memory.
type memoryListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newMemoryListener() *memoryListener {
	return &memoryListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *memoryListener) Addr() net.Addr { return &net.UnixAddr{} }

func (l *memoryListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *memoryListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memoryListener) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}
