package sdk

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// relay is a proxy that forwards streams without buffering. Its hook can intercept them.
type relay struct {
	// hook, if set, is called for each stream. It returns the writer for the responses, or nil if
	// it has responded itself.
	hook func(http.ResponseWriter, *http.Request) http.ResponseWriter

	streams, plainReports atomic.Int64
}

func (p *relay) start(r *rig) string {
	target, err := url.Parse(r.server.Addr())
	must(r, err)
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	upstream := httputil.NewSingleHostReverseProxy(target)
	upstream.Transport, upstream.FlushInterval = transport, -1
	upstream.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(
		w http.ResponseWriter, req *http.Request,
	) {
		switch req.URL.Path {
		case rpc.WorkerServiceReportProcedure:
			p.plainReports.Add(1)
		case rpc.StreamServiceCallProcedure:
			p.streams.Add(1)
			if p.hook != nil {
				w = p.hook(w, req)
			}
		}
		if w != nil {
			upstream.ServeHTTP(w, req)
		}
	}))
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	r.Cleanup(s.Close)
	r.Cleanup(transport.CloseIdleConnections)
	return s.URL
}

// cutter breaks a stream instead of delivering a response that the server has already committed.
type cutter struct {
	http.ResponseWriter

	request io.Closer
	left    int
}

func (c *cutter) Write(p []byte) (int, error) {
	c.left--
	if c.left < 0 {
		_ = c.request.Close() // or the proxy would wait for the worker's next message
		return 0, io.ErrClosedPipe
	}
	return c.ResponseWriter.Write(p)
}

func (c *cutter) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func cutStream(w http.ResponseWriter, req *http.Request) http.ResponseWriter {
	return &cutter{ResponseWriter: w, request: req.Body, left: 10}
}

func refuseStream(w http.ResponseWriter, req *http.Request) http.ResponseWriter {
	http.NotFound(w, req)
	return nil
}

func bufferStream(_ http.ResponseWriter, req *http.Request) http.ResponseWriter {
	_, _ = io.Copy(io.Discard, req.Body) // it ends when the worker gives the stream up
	return nil
}

// counting is a worker that counts how often it runs each job. Its leases never expire and its
// prefetch is fixed, so no job has a reason to run twice.
type counting struct {
	*worker.Worker

	stop func()
	mu   sync.Mutex
	runs map[string]int
}

func startCounting(r *rig, cfg client.Config, operation string) *counting {
	c, registry := &counting{runs: map[string]int{}}, worker.NewRegistry()
	count := func(_ context.Context, t *worker.Task) (client.Payload, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.runs[t.ID]++
		return client.Payload{}, nil
	}
	must(r, registry.Add(operation, count))
	var err error
	c.Worker, err = worker.New(worker.Config{
		Client: cfg, Slots: 4, Prefetch: 8, LeaseDuration: time.Hour, StopGrace: patience,
		Logger: slog.New(slog.DiscardHandler),
	}, registry)
	must(r, err)
	ctx, cancel := context.WithCancel(r.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	c.stop = sync.OnceFunc(func() {
		cancel()
		must(r, <-ended)
	})
	r.Cleanup(c.stop)
	return c
}

func (r *rig) fill(operation string, n int) {
	jobs := make([]client.Job, n)
	for i := range jobs {
		jobs[i].Operation = operation
	}
	_, err := r.witness.SubmitAll(r.Context(), jobs)
	must(r, err)
}

func (r *rig) countIn(operation string, state fairleadv1.JobState) int {
	filter := client.Filter{Operation: operation, States: []fairleadv1.JobState{state}}
	n, err := r.witness.Count(r.Context(), filter)
	must(r, err)
	return int(n)
}

// workKey returns the id and the secret of a new key for acme's own workers.
func (r *rig) workKey() (string, client.Token) {
	var made struct {
		Secret string
		Key    struct{ ID string }
	}
	text := r.operate("key", "create", "--tenant", "acme", "--scope", "work", "-o", "json")
	must(r, json.Unmarshal([]byte(text), &made))
	return made.Key.ID, client.Token(made.Secret)
}

// A Go worker runs each job once and drains all its leases, even if its stream fails.
func TestWorkerStream(t *testing.T) {
	testenv.NeedFull(t, "it runs thousands of jobs")
	t.Parallel()
	shared := newRig(t, "go")
	_, own := shared.workKey()
	for name, tt := range map[string]struct {
		hook     func(http.ResponseWriter, *http.Request) http.ResponseWriter
		cfg      client.Config
		streams  int64 // the minimum to be opened
		streamed bool
	}{
		"stream":       {streams: 1, streamed: true},
		"own_key":      {cfg: client.Config{Token: own}, streams: 1, streamed: true},
		"cut":          {hook: cutStream, streams: 4, streamed: true},
		"refused":      {hook: refuseStream, streams: 1},
		"buffered":     {hook: bufferStream, streams: 1},
		"http1":        {cfg: client.Config{Protocol: client.ProtocolHTTP1}},
		"switched_off": {cfg: client.Config{PlainCalls: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &rig{T: t, server: shared.server, witness: shared.witness}
			p, cfg := &relay{hook: tt.hook}, tt.cfg
			cfg.Addr = p.start(r)
			if cfg.Token == "" {
				cfg.Token = client.Token(r.key("worker"))
			}
			w, jobs := startCounting(r, cfg, name), 0
			streamed := func() bool { return w.Stats().ReportCalls > p.plainReports.Load() }
			harness.Eventually(t, patience, "the stream has had its chance", func() bool {
				r.fill(name, 60)
				jobs += 60
				harness.Eventually(t, patience, "the jobs are done", func() bool {
					return w.Stats().Succeeded == int64(jobs)
				})
				return p.streams.Load() >= tt.streams && (streamed() || !tt.streamed)
			})
			equal(t, "whether outcomes went over a stream", streamed(), tt.streamed)
			equal(t, "whether a stream was opened", p.streams.Load() > 0, tt.streams > 0)

			r.fill(name, 500)
			w.stop()
			for id, n := range w.runs {
				equal(t, "the runs of "+id, n, 1)
			}
			done := r.countIn(name, fairleadv1.JobState_JOB_STATE_SUCCEEDED)
			equal(t, "jobs that succeeded", done, len(w.runs))
			equal(t, "jobs that wait",
				r.countIn(name, fairleadv1.JobState_JOB_STATE_READY), jobs+500-done)
			equal(t, "refused outcomes", w.Stats().Refused, 0)
		})
	}
}

// Revoking an API key fails the Lease that waits on its stream, and all later Reports.
func TestWorkerStreamEndsWithItsKey(t *testing.T) {
	t.Parallel()
	r := newRig(t, "go")
	id, token := r.workKey()
	conn, err := client.Dial(client.Config{Addr: r.server.Addr(), Token: token})
	must(t, err)
	defer conn.Close()
	service := worker.Connect(conn)
	lease := func(wait time.Duration) ([]*fairleadv1.JobLease, error) {
		answer, err := service.Lease(t.Context(), &fairleadv1.LeaseRequest{
			Session: "s", Operations: []string{"op"}, Slots: 2, Wait: durationpb.New(wait),
		})
		return answer.GetLeases(), err
	}
	harness.Eventually(t, patience, "the stream is open", func() bool {
		_, err := lease(0)
		return err == nil && conn.Streaming()
	})
	r.fill("op", 1)
	held, err := lease(time.Minute)
	must(t, err)
	ended := make(chan error, 1)
	go func() {
		_, err := lease(time.Minute)
		ended <- err
	}()

	r.operate("key", "revoke", id)
	revoked := time.Now()
	equal(t, "the code of the open Lease", connect.CodeOf(<-ended), connect.CodeUnauthenticated)
	if took := time.Since(revoked); took > 5*time.Second {
		t.Errorf("a revoked API key still worked for %v", took)
	}
	_, err = service.Report(t.Context(), &fairleadv1.ReportRequest{Outcomes: []*fairleadv1.Outcome{{
		JobId: held[0].GetJobId(), Token: held[0].GetToken(), Result: &fairleadv1.Outcome_Success{},
	}}})
	equal(t, "the code of a Report", connect.CodeOf(err), connect.CodeUnauthenticated)
	equal(t, "the job's state", stateOf(r.get(held[0].GetJobId())), "leased")
}
