package cellserver_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"go.uber.org/goleak"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testRunner{m}) }

// testRunner adapts testenv.Run to goleak.
type testRunner struct{ m *testing.M }

func (r testRunner) Run() int { return testenv.Run(r.m) }

var (
	errDropped = errors.New("the entry was not applied")
	errUnclear = errors.New("the entry's outcome is unknown")
)

// entryOutcome is the scripted result of proposing an entry.
type entryOutcome struct {
	dropped bool  // it is not applied
	err     error // returned to the proposer
}

// fakeLog applies entries one by one in its own goroutine. Tests can delay or fail them.
type fakeLog struct {
	apply func(index uint64, data []byte) any
	in    chan *fakeProposal
	done  chan struct{}

	mu       sync.Mutex
	held     chan struct{}  // closed to release blocked entries; nil when not blocking
	outcomes []entryOutcome // of the next entries
	entries  [][]byte       // proposed, whether or not committed
	index    uint64         // last applied index
	deposed  error          // returned by Verify
}

type fakeProposal struct {
	data []byte
	done chan struct{}
	err  error
}

func (p *fakeProposal) Done() <-chan struct{} { return p.done }

func (p *fakeProposal) Wait(ctx context.Context) (any, uint64, error) {
	select {
	case <-p.done:
		return nil, 0, p.err
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
}

func newFakeLog(apply func(uint64, []byte) any) *fakeLog {
	f := &fakeLog{apply: apply, in: make(chan *fakeProposal, 1), done: make(chan struct{})}
	go f.run()
	return f
}

func (f *fakeLog) run() {
	defer close(f.done)
	for p := range f.in {
		f.mu.Lock()
		held := f.held
		f.mu.Unlock()
		if held != nil {
			<-held
		}
		f.mu.Lock()
		var is entryOutcome
		if len(f.outcomes) > 0 {
			is, f.outcomes = f.outcomes[0], f.outcomes[1:]
		}
		f.mu.Unlock()
		if !is.dropped {
			f.index++
			f.apply(f.index, bytes.Clone(p.data)) // a log may read it back from its files
		}
		p.err = is.err
		close(p.done)
	}
}

func (f *fakeLog) Propose(data []byte) replica.Proposal {
	if len(data) > cellserver.EntryBytesMax {
		panic(fmt.Sprintf("an entry of %d bytes, which no log takes", len(data)))
	}
	p := &fakeProposal{data: data, done: make(chan struct{})}
	f.mu.Lock()
	f.entries = append(f.entries, data)
	f.mu.Unlock()
	f.in <- p
	return p
}

func (f *fakeLog) Position() (index, snapshot uint64, bytes int64) { return 7, 5, 300 }

func (*fakeLog) RoundTrip() time.Duration { return 0 }

// Verify confirms leadership, unless loseLeadership was called.
func (f *fakeLog) Verify(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.deposed
}

// loseLeadership makes Verify return err.
func (f *fakeLog) loseLeadership(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.deposed = err
}

// hold keeps entries from being applied until the function that it returns is called.
func (f *fakeLog) hold() (release func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	held := make(chan struct{})
	f.held = held
	return sync.OnceFunc(func() {
		f.mu.Lock()
		f.held = nil
		f.mu.Unlock()
		close(held)
	})
}

// next scripts the outcomes of the next entries.
func (f *fakeLog) next(outcomes ...entryOutcome) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.outcomes = append(f.outcomes, outcomes...)
}

// proposed returns the entries so far.
func (f *fakeLog) proposed() [][]byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([][]byte(nil), f.entries...)
}

func (f *fakeLog) close() {
	close(f.in)
	<-f.done
}

type callerKey struct{}

// callerFrom returns the caller that [as] stored in the context.
func callerFrom(ctx context.Context) (cell.Caller, bool) {
	c, ok := ctx.Value(callerKey{}).(cell.Caller)
	return c, ok
}

func as(ctx context.Context, c cell.Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// application returns the caller for a tenant's application.
func application(tenant cell.TenantID) cell.Caller {
	return cell.Caller{
		Key: "key_" + string(tenant), Tenant: tenant,
		Permissions: []cell.Permission{cell.PermissionSubmit, cell.PermissionRead},
	}
}

func platformWorker(ops ...cell.Operation) cell.Caller {
	return cell.Caller{
		Key: "key_work", Permissions: []cell.Permission{cell.PermissionWork}, Operations: ops,
	}
}

func tenantWorker(tenant cell.TenantID) cell.Caller {
	return cell.Caller{
		Key: "key_own", Tenant: tenant, Permissions: []cell.Permission{cell.PermissionWork},
	}
}

// testCell is a cell that serves on a fake log, with the tenants acme and globex.
type testCell struct {
	*cellnode.Node
	t   *testing.T
	log *fakeLog

	acme, globex, worker context.Context //nolint:containedctx // each carries a caller's identity
}

// startCell starts a cell. It is closed when the test ends.
func startCell(t *testing.T, change func(*cellserver.Config)) *testCell {
	t.Helper()
	w := startEmptyCell(t, change)
	err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{
		{Tenant: "acme", Weight: cell.WeightDefault, Epoch: 1},
		{Tenant: "globex", Weight: cell.WeightDefault, Epoch: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// startEmptyCell starts a cell that has no tenants. It is closed when the test ends.
func startEmptyCell(t *testing.T, change func(*cellserver.Config)) *testCell {
	t.Helper()
	cfg := cellserver.DefaultConfig("cell-1")
	cfg.Caller = callerFrom
	cfg.NotApplied = func(err error) bool { return errors.Is(err, errDropped) }
	cfg.Logger = slog.New(slog.DiscardHandler)
	for i := range cfg.Leader.Sched.Bulkheads {
		cfg.Leader.Sched.Bulkheads[i].LendAfter = 0 // most tests are not about lending
	}
	if change != nil {
		change(&cfg)
	}
	s, err := cellnode.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	w := &testCell{
		Node: s, t: t, log: newFakeLog(s.Apply), acme: as(t.Context(), application("acme")),
		globex: as(t.Context(), application("globex")), worker: as(t.Context(), platformWorker()),
	}
	if err := s.Lead(w.log); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.Close()
		w.log.close()
	})
	return w
}

// submit submits a job, which must be accepted, and returns its id.
func (w *testCell) submit(ctx context.Context, job *fairleadv1.JobSpec) string {
	w.t.Helper()
	resp, err := w.Jobs().Submit(ctx, &fairleadv1.SubmitRequest{Job: job})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetJobId()
}

func (w *testCell) job(ctx context.Context, id string) *fairleadv1.Job {
	w.t.Helper()
	resp, err := w.Jobs().GetJob(ctx, &fairleadv1.GetJobRequest{JobId: id})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetJob()
}

func (w *testCell) wantState(ctx context.Context, id string, want engine.JobState) *fairleadv1.Job {
	w.t.Helper()
	j := w.job(ctx, id)
	if got := j.GetState(); got != convert.StateTo(want) {
		w.t.Errorf("%s is %v, want %v", id, got, want)
	}
	return j
}

// lease polls once and returns the leases.
func (w *testCell) lease(ctx context.Context, req *fairleadv1.LeaseRequest) []*fairleadv1.JobLease {
	w.t.Helper()
	resp, err := w.Workers().Lease(ctx, req)
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetLeases()
}

// leaseOne polls once and expects exactly one lease.
func (w *testCell) leaseOne(
	ctx context.Context, session string, ops ...string,
) *fairleadv1.JobLease {
	w.t.Helper()
	got := w.lease(ctx, &fairleadv1.LeaseRequest{Session: session, Operations: ops, Slots: 1})
	if len(got) != 1 {
		w.t.Fatalf("%d leases, want 1", len(got))
	}
	return got[0]
}

func (w *testCell) report(
	ctx context.Context, req *fairleadv1.ReportRequest,
) *fairleadv1.ReportResponse {
	w.t.Helper()
	resp, err := w.Workers().Report(ctx, req)
	if err != nil {
		w.t.Fatal(err)
	}
	return resp
}

// succeeded, failed and released are outcomes of a lease.
func succeeded(l *fairleadv1.JobLease, json string) *fairleadv1.Outcome {
	return &fairleadv1.Outcome{
		JobId: l.GetJobId(), Token: l.GetToken(),
		Result: &fairleadv1.Outcome_Success{
			Success: &fairleadv1.Success{Result: jsonPayload(json)},
		},
	}
}

func failed(l *fairleadv1.JobLease, f *fairleadv1.Failure) *fairleadv1.Outcome {
	return &fairleadv1.Outcome{
		JobId: l.GetJobId(), Token: l.GetToken(), Result: &fairleadv1.Outcome_Failure{Failure: f},
	}
}

func released(l *fairleadv1.JobLease, r *fairleadv1.Release) *fairleadv1.Outcome {
	return &fairleadv1.Outcome{
		JobId: l.GetJobId(), Token: l.GetToken(), Result: &fairleadv1.Outcome_Release{Release: r},
	}
}

func jsonPayload(json string) *fairleadv1.Payload {
	return &fairleadv1.Payload{Body: &fairleadv1.Payload_Json{Json: json}}
}

// wantRejection checks that err is a rejection with the code, reason and field, and returns it.
func wantRejection(
	t *testing.T, what string, err error, code connect.Code, reason, field string,
) *fairleadv1.Rejection {
	t.Helper()
	r := rejection.From(err)
	if err == nil || connect.CodeOf(err) != code || r.GetReason() != reason ||
		r.GetField() != field || r.GetMessage() == "" {
		t.Errorf("%s: %v with %v, want %v %s of the field %q", what, err, r, code, reason, field)
	}
	return r
}

// inBackground runs call in a goroutine and returns a channel for its error.
func inBackground(call func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- call() }()
	return done
}

// wantBlocked checks that a background call has not returned.
func wantBlocked(t *testing.T, what string, done <-chan error) {
	t.Helper()
	select {
	case err := <-done:
		t.Errorf("%s was answered: %v", what, err)
	default:
	}
}

// config returns a configuration for another replica of the cell, at the current feature level.
func (w *testCell) config() cellserver.Config {
	cfg := *w.Config()
	cfg.Leader.Level = w.Level()
	return cfg
}

// stateOf returns a cell's state, for tests that read it while nothing else runs.
func stateOf(n *cellnode.Node) *engine.State {
	return replica.Query(n.Replica, func(v replica.View) *engine.State { return v.State })
}

// checkInvariants checks the state, and the leader unless an entry is in flight.
func (w *testCell) checkInvariants() {
	w.t.Helper()
	w.Update(func(v replica.View) {
		err := v.State.Check()
		if !v.Leader.InFlight() {
			err = errors.Join(err, v.Leader.Query().Check())
		}
		if err != nil {
			w.t.Errorf("%s: %v", w.Config().Cell, err)
		}
	})
}
