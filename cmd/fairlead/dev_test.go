package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// callCounter counts calls by method, so that a test can wait until a command has made one.
type callCounter struct {
	mu      sync.Mutex
	calls   map[string]int
	changed chan struct{} // closed and replaced at each call
}

func newCallCounter() *callCounter {
	return &callCounter{calls: map[string]int{}, changed: make(chan struct{})}
}

func (c *callCounter) add(procedure string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls[path.Base(procedure)]++
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *callCounter) count(method string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls[method]
}

// awaitCalls waits until method has been called n times.
func (c *callCounter) awaitCalls(ctx context.Context, method string, n int) error {
	for {
		c.mu.Lock()
		changed, have := c.changed, c.calls[method]
		c.mu.Unlock()
		if have >= n {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%s was called %d times, not %d: %w", method, have, n, ctx.Err())
		}
	}
}

// newH2CServer starts a server that speaks HTTP/1.1 and unencrypted HTTP/2.
func newH2CServer(h http.Handler) *httptest.Server {
	s := httptest.NewUnstartedServer(h)
	s.Config.Protocols = &http.Protocols{}
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	return s
}

// devServer is the server of fairlead dev, with the tenants acme and globex, behind a proxy that
// counts calls.
type devServer struct {
	*httptest.Server
	*callCounter

	tb    testing.TB
	agent *agent.Agent
	// rejections maps a method to an *injectedRejection.
	rejections sync.Map
}

// injectedRejection makes the proxy answer some calls with an error instead of forwarding them.
type injectedRejection struct {
	err  error
	left atomic.Int64
}

// reject makes the next n calls of a method fail.
func (d *devServer) reject(method string, n int64, code connect.Code, reason string) {
	r := &injectedRejection{
		err: rejection.New(code, &fairleadv1.Rejection{
			Reason: reason, Message: "injected by the test",
		}),
	}
	r.left.Store(n)
	d.rejections.Store(method, r)
}

// newDevServer starts a server that stops when the test ends.
func newDevServer(tb testing.TB) *devServer {
	tb.Helper()
	cfg := agent.DefaultConfig(tb.TempDir(), "127.0.0.1:0")
	cfg.SampleTenants = []string{"acme", "globex"}
	cfg.Logger = slog.New(slog.DiscardHandler)
	a, err := agent.Start(tb.Context(), cfg)
	if err != nil {
		tb.Fatal(err)
	}
	target, err := url.Parse(a.Addr())
	if err != nil {
		tb.Fatal(err)
	}
	transport := &http.Transport{}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport, proxy.ErrorLog = transport, slog.NewLogLogger(slog.DiscardHandler, 0)
	d := &devServer{callCounter: newCallCounter(), tb: tb, agent: a}
	d.Server = newH2CServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The calls inside a stream could not be counted. Without one, clients make plain calls.
		if r.URL.Path == fairleadv1connect.StreamServiceCallProcedure {
			http.NotFound(w, r)
			return
		}
		d.add(r.URL.Path)
		stored, _ := d.rejections.Load(path.Base(r.URL.Path))
		if injected, ok := stored.(*injectedRejection); ok && injected.left.Add(-1) >= 0 {
			_ = connect.NewErrorWriter().Write(w, r, injected.err) // the caller may be gone
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	tb.Cleanup(func() {
		d.CloseClientConnections()
		d.Close()
		transport.CloseIdleConnections()
		if err := a.Close(); err != nil {
			tb.Error(err)
		}
	})
	return d
}

// asAcme adds the flags that direct a command to the server as the tenant acme. Unlike environment
// variables, flags let tests run in parallel. Flags in args take precedence.
func (d *devServer) asAcme(args ...string) []string {
	flags := []string{"--config", os.DevNull, "--addr", d.URL, "--token", d.key("acme")}
	return append(flags, args...)
}

// key returns the secret of the API key admin, worker, acme or globex, and otherwise "".
func (d *devServer) key(name string) string {
	k, _ := d.agent.Credentials().Key(name)
	return k.Secret
}

// direct returns a client configuration whose calls are not counted.
func (d *devServer) direct(key string) client.Config {
	return client.Config{Addr: d.agent.Addr(), Token: client.Token(d.key(key))}
}

// run runs a command that must succeed, without the proxy, and returns its output.
func (d *devServer) run(key string, args ...string) string {
	d.tb.Helper()
	a, out, stderr := fakeApp("")
	args = append(d.asAcme(args...), "--addr", d.agent.Addr(), "--token", d.key(key))
	if code := a.Execute(d.tb.Context(), args); code != 0 {
		d.tb.Fatalf("%q: exit code %d: %s", args, code, stderr)
	}
	return out.String()
}

// submit submits a job of acme and returns its ID.
func (d *devServer) submit(args ...string) string {
	d.tb.Helper()
	id := d.run("acme", append([]string{"job", "submit", "-o", "name"}, args...)...)
	return id[:len(id)-1]
}

// work starts a worker that stops when the test ends.
func (d *devServer) work(handler worker.HandlerFunc, operations ...string) {
	d.tb.Helper()
	reg := worker.NewRegistry()
	for _, operation := range operations {
		if err := reg.Add(operation, handler); err != nil {
			d.tb.Fatal(err)
		}
	}
	w, err := worker.New(worker.Config{
		Client: d.direct("worker"), Name: "box-1", Slots: 8, Logger: slog.New(slog.DiscardHandler),
	}, reg)
	if err != nil {
		d.tb.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(d.tb.Context()) }) // a failure shows as jobs that do not finish
	d.tb.Cleanup(running.Wait)
}

func echoPayload(_ context.Context, task *worker.Task) (client.Payload, error) {
	return task.Payload, nil
}

func failPermanently(context.Context, *worker.Task) (client.Payload, error) {
	return client.Payload{}, worker.Fatal(errors.New("boom\x1b[31m\nat line 2"))
}

// failAttempt leases a job of the operation and fails the attempt.
func (d *devServer) failAttempt(operation string, reason *fairleadv1.Failure) {
	d.tb.Helper()
	conn, err := client.Dial(d.direct("worker"))
	if err != nil {
		d.tb.Fatal(err)
	}
	defer conn.Close()
	workers := fairleadv1connect.NewWorkerServiceClient(conn.HTTP, conn.URL, conn.Options...)
	leased, err := workers.Lease(d.tb.Context(), &fairleadv1.LeaseRequest{
		Operations: []string{operation}, MaxJobs: 1, Wait: durationpb.New(awaitMax),
	})
	if err != nil || len(leased.GetLeases()) != 1 {
		d.tb.Fatalf("leased %v: %v", leased, err)
	}
	lease := leased.GetLeases()[0]
	_, err = workers.Report(d.tb.Context(), &fairleadv1.ReportRequest{
		Outcomes: []*fairleadv1.Outcome{{
			JobId: lease.GetJobId(), Token: lease.GetToken(),
			Result: &fairleadv1.Outcome_Failure{Failure: reason},
		}},
	})
	if err != nil {
		d.tb.Fatal(err)
	}
}
