package worker

import (
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/tracing"
)

// Bounds of the calls.
const (
	// For a Report, or a Lease after its wait; longer than a gateway holds a call.
	callTimeout = 10 * time.Second

	retryDelayMin = 50 * time.Millisecond
	retryDelayMax = 10 * time.Second
	emptyDelayMin = 10 * time.Millisecond // backoff after a Lease returned empty without waiting
	emptyDelayMax = time.Second

	// extendEveryMax caps the interval between extensions even for long leases, because a full
	// worker learns of cancellations only from their responses.
	extendEveryMax = 3 * time.Second
)

// session is one run of a worker. It has one goroutine each for leasing and prefetch, one per slot
// that has been needed, and those of each [pipeline]. They share the ledger.
type session struct {
	cfg         Config
	handlers    map[string]HandlerFunc // wrapped
	id          string
	classes     []pb.Class
	log         *slog.Logger
	tracer      trace.Tracer // nil when tracing is off
	backoff     client.Backoff
	shutdown    *shutdownSignals
	accepted    atomic.Bool // the server has accepted the worker's API key
	unreachable atomic.Bool // the latest call failed
	verbose     bool        // successes are logged too

	childClient lazyClient // submits and reads the children of waits

	leaseWake chan struct{} // capacity 1: wakes runLease
	changed   chan struct{} // capacity 1: wakes await during a drain
	fatal     chan error    // capacity 1: the server's final rejection

	prefetchWake chan struct{} // capacity 1: the worker may hold more than its minimum

	slots        slots
	calls        sync.WaitGroup // the goroutines that call the server
	hooks        sync.WaitGroup // the failure hooks that run after a Report
	reportsEnded chan struct{}  // closed when no more Reports are answered

	mu          sync.Mutex
	ledger      ledger
	window      window
	announced   offer // by the last Lease
	stats       Stats
	began       time.Time
	leaseSeq    int64
	extendEvery time.Duration // a third of the shortest lease

	visits        []*visit  // those whose connections are not closed yet
	moves         int       // since the first Lease
	prefetchUntil time.Time // zero while a shared worker must not prefetch
	sweeping      bool      // see startSweepLocked

	unreached map[endpoint]bool // the services whose return is awaited
	// spawnLocked adds a goroutine to calls. It does nothing once the drain has ended.
	spawnLocked func(run func(context.Context))

	pollWait time.Duration // how long a Lease waits; owned by runLease
}

// slots are the goroutines that run handlers. They are started as they are needed. Guarded by
// session.mu.
type slots struct {
	started int
	idle    int
	closed  bool
	wake    *sync.Cond // on session.mu: signals a queued job or closed
	running sync.WaitGroup
	spawn   func() // starts a slot's goroutine
}

func newSession(cfg Config, service Service, handlers map[string]HandlerFunc) *session {
	s := &session{
		cfg: cfg, handlers: handlers, id: rand.Text(),
		backoff:   client.Backoff{Min: retryDelayMin, Max: retryDelayMax},
		shutdown:  newShutdownSignals(),
		leaseWake: make(chan struct{}, 1),
		changed:   make(chan struct{}, 1), fatal: make(chan error, 1),
		pollWait: cfg.PollWait, began: time.Now(), unreached: map[endpoint]bool{},
		extendEvery: min(cfg.LeaseDuration/3, extendEveryMax),
	}
	s.log = cfg.Logger.With("worker", cfg.Name, "session", s.id)
	s.verbose = s.log.Enabled(context.Background(), slog.LevelDebug) //nolint:forbidigo // no call's
	s.window, s.announced = newWindow(cfg, s.began), offer{cfg.Slots, cfg.Prefetch}
	s.ledger = newLedger(cfg.Slots+cfg.Prefetch, newVisit(assignment{}, service))
	s.ledger.visit.session = s.id
	s.ledger.entries = slices.Sorted(maps.Keys(handlers))
	s.prefetchWake = make(chan struct{}, 1)
	s.reportsEnded = make(chan struct{})
	s.tracer = tracing.Tracer(cfg.Client.TracerProvider)

	for _, c := range cfg.Classes {
		s.classes = append(s.classes, pb.Class(c)) // the numbers are the same
	}

	s.slots.wake = sync.NewCond(&s.mu)
	return s
}

// notify signals c without blocking. A busy receiver sees the signal later.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// background runs a function in a goroutine. stop cancels its context and waits for it to return.
func background(ctx context.Context, run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// runSlot runs handlers until the slots are closed. base is never cancelled; each attempt is
// cancelled individually with its own cause.
func (s *session) runSlot(base context.Context) {
	returned, goroutine := false, goroutineName()
	defer func() {
		if !returned { // a handler ended this goroutine: another takes its place
			s.mu.Lock()
			s.slots.started--
			s.wakeSlotLocked()
			s.mu.Unlock()
		}
	}()

	s.mu.Lock()
	for {
		a := s.nextLocked()
		if a == nil {
			break
		}

		ctx, cancel := context.WithCancelCause(base)
		a.cancel, a.goroutine = cancel, goroutine
		if !s.confirmStartLocked(a) {
			s.mu.Unlock()
			cancel(nil)
			s.mu.Lock()
			continue
		}

		s.watchTrialLocked(a)
		s.mu.Unlock()
		s.runAttempt(ctx, a)
		s.mu.Lock()
	}

	s.mu.Unlock()
	returned = true
}

// nextLocked waits for a lease to run. It returns nil once the slots are closed.
func (s *session) nextLocked() *attempt {
	for !s.slots.closed {
		now := time.Now()
		if a := s.ledger.next(now); a != nil {
			s.window.started(now, a.granted)
			// Each slot that starts wakes the next, so one wakeup is enough per response. With very
			// short jobs, one slot runs them all before another wakes.
			s.wakeSlotLocked()
			return a
		}

		s.slots.idle++
		s.slots.wake.Wait()
		s.slots.idle--
	}
	return nil
}

// wakeSlotLocked lets one more slot run if there is something to run.
func (s *session) wakeSlotLocked() {
	switch {
	case s.ledger.startable() < 0:
	case s.slots.idle > 0:
		s.slots.wake.Signal()
	case s.slots.started < s.cfg.Slots:
		s.slots.started++
		s.slots.spawn()
	}
}

// runAttempt runs a's handler and records the outcome, even if the handler calls runtime.Goexit.
func (s *session) runAttempt(ctx context.Context, a *attempt) {
	out := exitedOutcome
	task := taskOf(a.lease)
	defer func() { s.conclude(ctx, a, task, &out) }()

	task.checkpoints = a.checkpoints.begin(s, a)
	task.log = a.log.begin(int(a.lease.GetLogBytesMax()), task.Labels, s.log)
	h := s.handlers[a.entry]
	if h == nil { // only a faulty cell grants an operation that was not requested
		s.log.Error("leased a job of an operation that was not offered", a.logArgs()...)
		out = Outcome{Verdict: VerdictRelease, Delay: callTimeout}
		return
	}

	if s.tracer != nil {
		var span trace.Span
		ctx, span = s.startSpan(ctx, task)
		defer s.endSpan(span, task, &out)
	}

	if s.cfg.OnFailure != nil {
		defer s.notifyFailure(ctx, task, &out)
	}

	task.usage, task.viaPrefix = &a.usage, a.entry != task.Operation
	task.unproven = !a.lease.GetExcludable()
	execute(context.WithValue(ctx, progressKey{}, &a.progress), h, task, &out)
	if out.UsageFault != "" {
		s.log.Warn("cannot read the usage that an attempt reported",
			append(a.logArgs(), "problem", out.UsageFault)...)
	}
}

func (s *session) ended(a *attempt, out Outcome, cause error) {
	s.postponeRepeat(a, &out)
	r := reportOf(a.lease, out)
	r.cause = cause
	a.addProgress(r.outcome)
	s.mu.Lock()
	cancel := a.cancel
	s.stats.BusyTime += out.RunTime
	s.window.ended(out.RunTime)
	wanted := s.ledger.end(a, r)
	if resumed := s.ledger.noteRunTime(out.RunTime); resumed || a.stuck || a.lingers {
		s.applyWindowLocked()
	}

	log := s.updateOutageLocked(a, &out)
	if s.ledger.visit.shared {
		s.updatePrefetchLocked(out.RunTime)
	}

	s.flushLocked()
	draining := s.ledger.draining
	s.mu.Unlock()
	cancel(nil)
	if log != nil {
		log()
	}
	if !wanted { // abandoned, so a Report may not refill its slot
		notify(s.leaseWake)
	}
	if draining {
		notify(s.changed)
	}
}

// stop cancels attempts with cause. Call it without the lock, because cancelling triggers the
// functions that handlers registered with context.AfterFunc.
func stop(list []context.CancelCauseFunc, cause error) {
	for _, cancel := range list {
		cancel(cause)
	}
}

// grantLocked adds the leases that p's cell has granted. Call grantedLocked afterward.
func (s *session) grantLocked(p *pipeline, leases []*pb.JobLease) {
	s.stats.Leased += int64(s.ledger.grant(p, leases, time.Now(), s.cfg.LeaseDuration))
	for _, l := range leases {
		if d := l.GetLeaseDuration().AsDuration(); d > 0 {
			s.extendEvery = min(s.extendEvery, d/3)
		}
	}
	s.startExtendLocked(p)
	if p != s.ledger.home || len(leases) > 0 {
		s.startSweepLocked()
	}
}

// grantedLocked wakes the goroutines that a response has made work for.
func (s *session) grantedLocked() {
	s.window.holds(s.ledger.counted())
	s.applyWindowLocked()
	s.flushLocked()
	s.wakeSlotLocked()
}

// revoke cancels the attempts whose leases the cell revoked.
func (s *session) revoke(refs []*pb.LeaseRef) {
	if len(refs) == 0 {
		return
	}

	var list []context.CancelCauseFunc
	s.mu.Lock()
	for _, ref := range refs {
		if cancel := s.ledger.revoke(ref); cancel != nil {
			s.stats.Cancelled++
			list = append(list, cancel)
		}
	}

	s.flushLocked()
	s.mu.Unlock()
	stop(list, ErrCancelled)
}

// recall releases the unstarted jobs that the cell asked for, without using an attempt.
func (s *session) recall(refs []*pb.LeaseRef) {
	n := 0
	s.mu.Lock()
	for _, ref := range refs {
		if s.ledger.recall(ref) {
			n++
		}
	}

	s.flushLocked()
	s.mu.Unlock()
	if n > 0 {
		s.log.Info("releasing jobs that have not started, because they are paused or cannot "+
			"start here", "jobs", n)
	}
}

// fail ends the run with err.
func (s *session) fail(err error) {
	select {
	case s.fatal <- err:
	default: // keep the first error
	}
}
