package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

const (
	operation = "count"
	keyLabel  = "key"
	// callTimeout limits one call. It exceeds the time for which a gateway may hold the call.
	callTimeout = 8 * time.Second
	// leaseDuration is the delay of a job whose grant or outcome was lost. It far exceeds an
	// election.
	leaseDuration = 10 * time.Second
	// idle is the pause between a caller's calls. Histories should span a long time with few
	// operations.
	idle = 20 * time.Millisecond
)

// load submits, runs, reads and cancels one tenant's jobs, and records the responses. It retries
// only submissions.
type load struct {
	tb     testing.TB
	tenant string
	cell   string
	jobs   fairleadv1connect.JobServiceClient
	conns  []*client.Conn // of the tenant, and of the workers of its first cell
	// streamed is jobs.Submit over a stream. Only even-numbered callers use it.
	streamed func(context.Context, *fairleadv1.SubmitRequest) (*fairleadv1.SubmitResponse, error)

	history *history
	seed    uint64
	pools   []worker.Service // one for each cell with workers
	running context.Context  //nolint:containedctx // of the callers, which outlive the call that starts them

	calls, errs atomic.Int64 // of submissions and reads
	fatal       atomic.Int64 // the errors that are not retryable

	mu    sync.Mutex
	acked map[string]string // key to id
	done  sync.WaitGroup
	stop  context.CancelFunc
}

// startLoad starts the given numbers of submitters and workers.
func startLoad(
	tb testing.TB, c *harness.Cluster, tenant, cellName string, seed uint64,
	submitters, workers int,
) *load {
	tb.Helper()
	return startLoadIn(tb, c, newHistory(), tenant, cellName, seed, submitters, workers)
}

// startLoadIn is startLoad for tenants that share a cell. Their workers run each other's jobs, so
// they share a history. Call end on all of its loads before calling finish on any.
func startLoadIn(
	tb testing.TB, c *harness.Cluster, h *history, tenant, cellName string, seed uint64,
	submitters, workers int,
) *load {
	tb.Helper()
	app, pool := dialCell(tb, c, tenant, cellName), dialCell(tb, c, "worker", cellName)
	l := &load{
		tb: tb, tenant: tenant, cell: cellName, history: h, seed: seed, acked: map[string]string{},
		jobs:  fairleadv1connect.NewJobServiceClient(app.HTTP, app.URL, app.Options...),
		conns: []*client.Conn{app, pool},
	}
	l.streamed = client.Streamed(app, fairleadv1connect.JobServiceSubmitProcedure, l.jobs.Submit)
	ctx, stop := context.WithCancel(tb.Context())
	l.stop, l.running = stop, ctx
	tb.Cleanup(l.end)
	for i := range submitters {
		l.done.Go(func() { l.submit(ctx, i) })
	}
	l.startWorkers(pool, 1000, workers)
	return l
}

// startWorkers starts n workers, numbered from first.
func (l *load) startWorkers(conn *client.Conn, first, n int) {
	plain := fairleadv1connect.NewWorkerServiceClient(conn.HTTP, conn.URL, conn.Options...)
	l.pools = append(l.pools, plain)
	transports := []worker.Service{worker.Connect(conn), plain}
	for i := first; i < first+n; i++ {
		l.done.Go(func() { l.work(l.running, transports[i%2], i) })
	}
}

// awaitStreams waits until submissions and workers' calls go over streams.
func (l *load) awaitStreams(tb testing.TB) {
	tb.Helper()
	for _, conn := range l.conns {
		harness.Eventually(tb, 30*time.Second, "the load has its streams", conn.Streaming)
	}
}

// addWorkers adds workers of another cell, which the tenant is about to move to.
func (l *load) addWorkers(tb testing.TB, c *harness.Cluster, cellName string, workers int) {
	tb.Helper()
	l.startWorkers(dialCell(tb, c, "worker", cellName), 2000, workers)
}

// end stops the callers and waits for their calls in flight.
func (l *load) end() {
	l.stop()
	l.done.Wait()
}

// outcomeOf derives a call's outcome from its error, and reports whether to retry the call.
func outcomeOf(err error) (out callOutput, again bool) {
	switch r := rejection.From(err); {
	case err == nil:
		return callOutput{}, false
	case r.GetReason() == rejection.ReasonNotApplied:
		return callOutput{rejected: true}, true
	case connect.CodeOf(err) == connect.CodeNotFound:
		return callOutput{absent: true}, false
	case r.GetReason() == "WRONG_STATE", r.GetReason() == "LEASE_STALE":
		return callOutput{rejected: true}, false
	default:
		return callOutput{unknown: true}, true
	}
}

func (l *load) count(err error) {
	l.calls.Add(1)
	if err == nil {
		return
	}
	l.errs.Add(1)
	code := connect.CodeOf(err)
	if code != connect.CodeUnavailable && code != connect.CodeDeadlineExceeded &&
		code != connect.CodeAborted {
		l.fatal.Add(1)
	}
}

// submit submits one job at a time, and reads or cancels some of them.
func (l *load) submit(ctx context.Context, caller int) {
	random := rand.New(rand.NewPCG(l.seed, uint64(caller)))
	for n := 0; ctx.Err() == nil; n++ {
		key := fmt.Sprintf("%s-%d-%d", l.tenant, caller, n)
		id := l.submitUntilKnown(ctx, caller, key)
		if id == "" {
			return
		}
		if random.IntN(4) == 0 {
			l.get(ctx, caller, key, id)
		}
		if random.IntN(8) == 0 {
			l.cancel(ctx, caller, key, id)
		}
		sleep(ctx, idle)
	}
}

// submitUntilKnown retries a submission until its outcome is known. It returns "" if ctx ends
// first.
func (l *load) submitUntilKnown(ctx context.Context, caller int, key string) string {
	for ctx.Err() == nil {
		call := l.history.now()
		id, err := l.trySubmit(ctx, caller, key)
		l.count(err)
		out, again := outcomeOf(err)
		out.job = id
		if !out.rejected {
			l.history.record(caller, call, callInput{verb: verbSubmit, key: key}, out)
		}
		if err == nil {
			l.mu.Lock()
			l.acked[key] = id
			l.mu.Unlock()
			return id
		}
		if !again {
			return ""
		}
		sleep(ctx, idle)
	}
	return ""
}

func (l *load) trySubmit(ctx context.Context, caller int, key string) (string, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	submit := l.jobs.Submit
	if caller%2 == 0 {
		submit = l.streamed
	}
	resp, err := submit(ctx, &fairleadv1.SubmitRequest{Job: &fairleadv1.JobSpec{
		Operation: operation, IdempotencyKey: key, Labels: map[string]string{keyLabel: key},
		Payload: payloadOf(key, storedBytes),
	}})
	return resp.GetJobId(), err
}

func (l *load) get(ctx context.Context, caller int, key, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	call := l.history.now()
	resp, err := l.jobs.GetJob(ctx, &fairleadv1.GetJobRequest{JobId: id})
	l.count(err)
	out, again := outcomeOf(err)
	if again || out.unknown {
		return // a failed read does not constrain the history
	}
	out.job, out.state = id, stateOf(resp.GetJob().GetState())
	l.history.record(caller, call, callInput{verb: verbGet, key: key}, out)
}

func stateOf(s fairleadv1.JobState) string {
	names := map[fairleadv1.JobState]string{
		fairleadv1.JobState_JOB_STATE_DELAYED: "live", fairleadv1.JobState_JOB_STATE_READY: "live",
		fairleadv1.JobState_JOB_STATE_LEASED:    "live",
		fairleadv1.JobState_JOB_STATE_SUCCEEDED: "succeeded",
		fairleadv1.JobState_JOB_STATE_CANCELLED: "cancelled",
	}
	return cmp.Or(names[s], s.String()) // the model rejects any other state
}

func (l *load) cancel(ctx context.Context, caller int, key, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	call := l.history.now()
	resp, err := l.jobs.CancelJob(ctx, &fairleadv1.CancelJobRequest{JobId: id})
	out, _ := outcomeOf(err)
	if rejection.From(err).GetReason() == rejection.ReasonNotApplied {
		return
	}
	if err == nil && !resp.GetCancelled() {
		out.rejected = true
	}
	out.job = id
	l.history.record(caller, call, callInput{verb: verbCancel, key: key}, out)
}

// work is a worker: it leases, and reports success.
func (l *load) work(ctx context.Context, at worker.Service, caller int) {
	for ctx.Err() == nil {
		if l.workOnce(ctx, at, caller) == 0 {
			sleep(ctx, idle)
		}
	}
}

// workOnce returns how many jobs it ran.
func (l *load) workOnce(ctx context.Context, at worker.Service, caller int) int {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	call := l.history.now()
	resp, err := at.Lease(ctx, &fairleadv1.LeaseRequest{
		Worker: fmt.Sprint(caller), Operations: []string{operation}, Slots: 8, MaxJobs: 8,
		Wait: durationpb.New(200 * time.Millisecond), LeaseDuration: durationpb.New(leaseDuration),
	})
	if err != nil {
		return 0
	}
	report := &fairleadv1.ReportRequest{Session: resp.GetSession()}
	for _, j := range resp.GetLeases() {
		if key := j.GetLabels()[keyLabel]; key != "" && !strings.HasPrefix(key, probePrefix) {
			checkPayload(l.tb, j.GetPayload(), key, storedBytes)
		}
		l.recordRun(caller, call,
			callInput{verb: verbGrant, key: j.GetLabels()[keyLabel], token: j.GetToken()},
			callOutput{job: j.GetJobId()})
		report.Outcomes = append(report.Outcomes, &fairleadv1.Outcome{
			JobId: j.GetJobId(), Token: j.GetToken(),
			Result: &fairleadv1.Outcome_Success{Success: &fairleadv1.Success{}},
		})
	}
	if len(report.Outcomes) == 0 {
		return 0
	}
	call = l.history.now()
	results, err := at.Report(ctx, report)
	for i, j := range resp.GetLeases() {
		out, _ := outcomeOf(err)
		if err == nil && results.GetResults()[i].GetRejection() != nil {
			out.rejected = true
		}
		if rejection.From(err).GetReason() == rejection.ReasonNotApplied {
			continue // any lost lease expires
		}
		out.job = j.GetJobId()
		l.recordRun(caller, call,
			callInput{verb: verbSucceed, key: j.GetLabels()[keyLabel], token: j.GetToken()}, out)
	}
	return len(report.Outcomes)
}

// recordRun records an operation on a job, unless the job is a probe.
func (l *load) recordRun(caller int, call int64, in callInput, out callOutput) {
	if !strings.HasPrefix(in.key, probePrefix) {
		l.history.record(caller, call, in, out)
	}
}

// probePrefix starts the idempotency keys of submissions that only test availability.
const probePrefix = "probe-"

// sleep waits for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// wantUnaffected checks that almost no calls failed for a tenant in a healthy cell.
func (l *load) wantUnaffected(tb testing.TB) {
	tb.Helper()
	checkFewFailures(tb, "calls to the healthy cell", l.errs.Load(), l.calls.Load())
}

// checkFewFailures allows one failed call in a thousand, and at least one, because the machine may
// be busy.
func checkFewFailures(tb testing.TB, what string, failed, calls int64) {
	tb.Helper()
	const perMille = 1000
	if calls == 0 || failed > max(1, calls/perMille) {
		tb.Errorf("%s: %d of %d failed", what, failed, calls)
	}
}

// finish stops the load and drains the backlog. It checks that every accepted job finished once and
// that the history is linearizable.
func (l *load) finish(tb testing.TB) {
	tb.Helper()
	l.end()
	ctx := tb.Context()
	l.mu.Lock()
	keys := slices.Sorted(maps.Keys(l.acked))
	l.mu.Unlock()
	left := make(map[string]bool)
	for _, k := range keys {
		left[k] = true
	}
	const finishTimeout = 90 * time.Second // orphaned leases must expire first
	harness.Eventually(tb, finishTimeout,
		fmt.Sprintf("all %d accepted jobs of %s have ended", len(keys), l.tenant), func() bool {
			for _, at := range l.pools {
				l.workOnce(ctx, at, 9999)
			}
			for k := range left {
				state, err := l.recordGet(ctx, k)
				if err != nil || state == "live" {
					return false
				}
				delete(left, k)
			}
			return true
		})
	tb.Logf("%s: %d jobs accepted, none lost; %d of %d calls failed",
		l.tenant, len(keys), l.errs.Load(), l.calls.Load())
	l.history.check(tb)
}

// recordGet reads a job and records the call.
func (l *load) recordGet(ctx context.Context, key string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	id := l.acked[key]
	call := l.history.now()
	resp, err := l.jobs.GetJob(ctx, &fairleadv1.GetJobRequest{JobId: id})
	if connect.CodeOf(err) == connect.CodeNotFound {
		l.history.record(0, call, callInput{verb: verbGet, key: key}, callOutput{absent: true})
		return "absent", nil
	}
	if err != nil {
		return "", err
	}
	if !resp.GetJob().GetResultExpired() {
		checkPayload(l.tb, resp.GetJob().GetPayload(), key, storedBytes)
	}
	state := stateOf(resp.GetJob().GetState())
	l.history.record(0, call, callInput{verb: verbGet, key: key}, callOutput{job: id, state: state})
	return state, nil
}
