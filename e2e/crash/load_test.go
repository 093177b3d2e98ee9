package crash

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// The load keeps calls in flight but queues short. Submitters pause for up to thinkMax, and wait
// while too many jobs are unfinished.
const (
	thinkMax       = 50 * time.Millisecond
	outstandingMax = 200
)

// drainTimeout limits how long jobs may take to finish after submissions and kills have stopped.
const drainTimeout = time.Minute

// attemptTimeout limits one attempt of a call, after which its outcome is unknown.
const attemptTimeout = 5 * time.Second

// load holds the submitters and workers that use a server while it is killed.
type load struct {
	t      *testing.T
	server *harness.Server
	ledger *ledger
	seed   uint64

	clients map[string]*client.Client
	raw     map[string]fairleadv1connect.JobServiceClient

	unknown    atomic.Int64 // calls with an unknown outcome
	stop       chan struct{}
	submitters sync.WaitGroup

	workerConn *client.Conn // of the worker in this process, which uses a stream
	stopWorker context.CancelFunc
	worked     chan error
	process    *harness.Process // a worker in a separate process
}

func tenants() []string { return []string{"acme", "globex", "initech", "umbrella"} }

// startLoad starts the submitters and workers for a server.
func startLoad(t *testing.T, server *harness.Server, seed uint64) *load {
	t.Helper()
	l := &load{
		t: t, server: server, ledger: newLedger(t), seed: seed,
		clients: map[string]*client.Client{},
		raw:     map[string]fairleadv1connect.JobServiceClient{}, stop: make(chan struct{}),
		worked: make(chan error, 1),
	}
	l.workerConn = server.Conn("worker")
	w, err := newWorker(l.workerConn, worker.ReportsInFlightDefault, l.ledger.took)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	l.stopWorker = cancel
	go func() { l.worked <- w.Run(ctx) }()
	l.spawnWorker()
	for _, tenant := range tenants() {
		cfg := server.ClientConfig(tenant)
		cfg.AttemptTimeout, cfg.AttemptsMax = attemptTimeout, 3
		c, err := client.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		conn := server.Conn(tenant)
		l.clients[tenant] = c
		l.raw[tenant] = fairleadv1connect.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...)
	}
	// The submitters start last, because they read all tenants' clients.
	part := uint64(100)
	for _, tenant := range tenants() {
		for _, submit := range []submit{l.submitBySDK, l.submitByCall, l.submitByBatch} {
			part++
			s := &submitter{
				load: l, tenant: tenant, name: fmt.Sprint(part),
				rng: source(seed, part), submit: submit,
			}
			l.submitters.Go(s.run)
		}
	}
	return l
}

// streaming reports whether the SDK submits on a stream for some tenant. The raw calls are plain.
func (l *load) streaming() bool {
	return slices.ContainsFunc(tenants(), func(t string) bool { return l.clients[t].Streaming() })
}

// spawnWorker starts a worker in a separate process.
func (l *load) spawnWorker() {
	cfg := l.server.ClientConfig("worker")
	l.process = harness.Spawn(l.t, workerRole, workerArgs{Addr: cfg.Addr, Token: string(cfg.Token)},
		func(line []byte) {
			var a applied
			if err := json.Unmarshal(line, &a); err != nil {
				l.t.Errorf("a worker printed %q: %v", line, err)
				return
			}
			l.ledger.took(a)
		})
}

// killWorker kills the worker process, and starts another.
func (l *load) killWorker() {
	l.process.Kill()
	l.spawnWorker()
}

// finish stops the submitters, waits until every job has finished, and stops the workers.
func (l *load) finish() {
	l.t.Helper()
	close(l.stop)
	l.submitters.Wait()
	l.drain()
	l.stopWorker()
	if err := <-l.worked; err != nil {
		l.t.Errorf("the worker ended with: %v", err)
	}
	l.process.Kill()
	for _, c := range l.clients {
		c.Close()
	}
}

// drain waits until every job has finished, which includes lease expiry and retries.
func (l *load) drain() {
	l.t.Helper()
	deadline := time.Now().Add(drainTimeout)
	harness.Eventually(l.t, 2*drainTimeout, "every job has ended", func() bool {
		status, err := l.server.Status(l.t.Context())
		if err != nil {
			l.t.Fatal(err)
		}
		n := status.GetJobs()
		if n.GetDelayed()+n.GetReady()+n.GetLeased() == 0 {
			return true
		}
		if time.Now().After(deadline) {
			l.t.Logf("status: %v", status)
			l.explain()
			l.t.Fatalf("some jobs are still unfinished after %v", drainTimeout)
		}
		return false
	})
}

// explain logs why some jobs have not finished.
func (l *load) explain() {
	ctx := l.t.Context()
	for _, tenant := range tenants() {
		explained := 0
		for job, err := range l.clients[tenant].List(ctx, client.Filter{
			States: []fairleadv1.JobState{
				fairleadv1.JobState_JOB_STATE_DELAYED, fairleadv1.JobState_JOB_STATE_READY,
				fairleadv1.JobState_JOB_STATE_LEASED,
			},
		}) {
			explained++
			if err != nil || explained > 5 {
				break
			}
			why, err := l.clients[tenant].Explain(ctx, job.GetId())
			l.t.Logf("%v\n  because %v %v", job, why, err)
		}
	}
}

// submit is one way to submit entries. It returns an id for each, or an error for all.
type submit func(ctx context.Context, entries []*entry) ([]string, error)

func (l *load) submitBySDK(ctx context.Context, entries []*entry) ([]string, error) {
	ids := make([]string, len(entries))
	for i, e := range entries {
		got, err := l.clients[e.tenant].Submit(ctx, e.job())
		if err != nil {
			return nil, err
		}
		ids[i] = got.ID
	}
	return ids, nil
}

func (l *load) submitByCall(ctx context.Context, entries []*entry) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	ids := make([]string, len(entries))
	for i, e := range entries {
		j := e.job()
		body, err := j.Payload.Proto()
		if err != nil {
			return nil, err
		}
		answer, err := l.raw[e.tenant].Submit(ctx, &fairleadv1.SubmitRequest{
			Job: &fairleadv1.JobSpec{
				Operation: j.Operation, Payload: body, IdempotencyKey: j.IdempotencyKey,
				Retry: e.policy(),
			},
		})
		if err != nil {
			return nil, client.AsError(err)
		}
		ids[i] = answer.GetJobId()
	}
	return ids, nil
}

func (l *load) submitByBatch(ctx context.Context, entries []*entry) ([]string, error) {
	jobs := make([]client.Job, len(entries))
	for i, e := range entries {
		jobs[i] = e.job()
	}
	results, err := l.clients[entries[0].tenant].SubmitAll(ctx, jobs)
	if err != nil {
		return nil, err
	}
	ids := make([]string, len(entries))
	for i, r := range results {
		ids[i] = r.ID
	}
	return ids, nil
}

// Some jobs fail their first attempt, and are retried soon.
const retryDelay = 20 * time.Millisecond

func (e *entry) job() client.Job {
	return client.Job{
		Operation: operation, Payload: client.JSON(e.payload), IdempotencyKey: e.key,
		Retry: client.RetryPolicy{DelayMin: retryDelay, DelayMax: retryDelay},
	}
}

// policy is the wire form of job's retry policy. Every submission method must produce an equal job.
func (e *entry) policy() *fairleadv1.RetryPolicy {
	return &fairleadv1.RetryPolicy{
		DelayMin: durationOf(retryDelay), DelayMax: durationOf(retryDelay),
	}
}

// submitter is one of a tenant's clients.
type submitter struct {
	*load
	tenant, name string
	rng          *rand.Rand
	submit       submit
	made         int
}

func (s *submitter) run() {
	ctx := s.t.Context()
	for {
		select {
		case <-s.stop:
			return
		case <-ctx.Done():
			return
		default:
		}
		switch d := s.rng.IntN(100); {
		case d < 80 && s.ledger.outstanding() < outstandingMax:
			s.submitNew(ctx)
		case d < 95:
			if e := s.ledger.pick(s.tenant, s.rng.IntN); e != nil {
				s.acknowledge(ctx, []*entry{e}) // repeat an old submission
			}
		default:
			if e := s.ledger.pick(s.tenant, s.rng.IntN); e != nil {
				s.cancel(ctx, e)
			}
		}
		s.pause(ctx, time.Duration(s.rng.IntN(int(thinkMax))))
	}
}

func (s *submitter) submitNew(ctx context.Context) {
	entries := make([]*entry, 1+s.rng.IntN(4))
	for i := range entries {
		s.made++
		e := &entry{tenant: s.tenant, key: fmt.Sprintf("%s-%d", s.name, s.made), payload: payload{
			N: s.made, Text: s.name, TakesMS: s.rng.IntN(12), FailFirst: s.rng.IntN(16) == 0,
		}}
		if s.made%2 == 0 { // a payload that stays on disk
			e.payload.Text = strings.Repeat(e.key, 1+1024/len(e.key))
		}
		s.ledger.submitting(e)
		entries[i] = e
	}
	s.acknowledge(ctx, entries)
}

// acknowledge retries a submission until it is acknowledged, so a ledger entry without an ID is
// always in flight.
func (s *submitter) acknowledge(ctx context.Context, entries []*entry) {
	for {
		ids, err := s.submit(ctx, entries)
		if err == nil {
			for i, e := range entries {
				s.ledger.acknowledged(e, ids[i])
			}
			return
		}
		if !s.shouldRetry(ctx, "submit", err) {
			return
		}
	}
}

func (s *submitter) cancel(ctx context.Context, e *entry) {
	s.ledger.cancelling(e)
	job, _, err := s.clients[e.tenant].Cancel(ctx, e.id)
	if err != nil {
		s.shouldRetry(ctx, "cancel", err)
		return
	}
	if !client.Ended(job.GetState()) {
		s.t.Errorf("job %s was cancelled and is %v", e.id, job.GetState())
	}
	s.ledger.recordFinished(e, job, false)
}

// shouldRetry records an error, pauses, and reports whether to retry. A restart must never cause a
// permanent rejection.
func (s *submitter) shouldRetry(ctx context.Context, call string, err error) bool {
	if ctx.Err() != nil {
		return false
	}
	e := client.AsError(err)
	if !slices.Contains([]connect.Code{
		connect.CodeUnavailable, connect.CodeDeadlineExceeded, connect.CodeCanceled,
		connect.CodeUnknown, connect.CodeInternal,
	}, e.Code) {
		s.t.Errorf("%s was refused: %v", call, err)
		return false
	}
	if e.Unknown {
		s.unknown.Add(1)
	}
	s.pause(ctx, time.Duration(5+s.rng.IntN(20))*time.Millisecond)
	return true
}

func (s *submitter) pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
