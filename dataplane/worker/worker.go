package worker

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
)

// This file starts and ends a worker's run. A Worker has the handlers and the connection, and each
// call of Run creates a session, which has the jobs.
//
// Leasing, running and reporting overlap, so that a slot does not wait for the network. Suppose
// that a worker runs jobs of 10 ms, and that a report takes 5 ms to be answered. If each slot
// reported its job and then waited for the next, it would be idle a third of the time. Separate
// goroutines therefore share the session's ledger of jobs (ledger.go):
//
//	runLease      polls for jobs while the worker has capacity
//	runSlot       runs one handler after another, from the jobs that the worker has prefetched
//	runReport     delivers outcomes, and brings back the next jobs
//	runExtend     extends the leases
//	runPrefetch   adapts the number of prefetched jobs
//
// They stop at different times. When Run's context ends, leasing stops at once, but handlers and
// reports continue until the drain is over (drain.go).

// The errors of [Worker.Run].
var (
	// ErrRunning is returned when Run is called while it runs.
	ErrRunning = errors.New("worker is already running")
	// ErrAbandoned is returned when handlers did not return after their contexts were cancelled.
	// Their goroutines keep running, and their jobs are released.
	ErrAbandoned = errors.New("handlers did not return")
	// ErrStuck is returned when half of the slots have handlers that outlasted their execution
	// timeouts. Only a restart frees those slots, so the process should exit with an error.
	ErrStuck = errors.New("handlers are stuck")
	// ErrUnreported is returned when outcomes could not be reported before the worker had to end.
	// Their jobs will run again.
	ErrUnreported = errors.New("outcomes were not reported")
)

// Worker runs the handlers of a registry. It is safe for concurrent use.
type Worker struct {
	cfg        Config
	service    Service
	conn       *client.Conn // nil if the caller supplied a Service
	operations []string
	handlers   map[string]HandlerFunc

	mu      sync.Mutex
	session *session // the present run, or the last one
	running bool
}

// New returns a worker for the handlers in reg. If cfg or reg is invalid, it returns a
// *[cell.FieldError], or a *[client.Error] for the connection fields.
func New(cfg Config, reg *Registry) (*Worker, error) {
	cfg = cfg.withDefaults()
	if err := cfg.check(); err != nil {
		return nil, err
	}

	if reg == nil || len(reg.handlers) == 0 {
		return nil, cell.Invalidf("registry", "register one for at least one operation",
			"has no handler")
	}

	// Registering a handler returns no error, so one handler too many is reported only here.
	if reg.overflow != nil {
		return nil, reg.overflow
	}

	w := &Worker{
		cfg:        cfg,
		service:    cfg.Service,
		operations: reg.Operations(),
		handlers:   make(map[string]HandlerFunc),
	}

	// The worker has its own copy, so later changes to the registry do not affect it.
	for operation, handler := range reg.handlers {
		w.handlers[operation] = wrap(handler, cfg.Middleware)
	}

	if w.service == nil {
		conn, err := client.Dial(cfg.Client)
		if err != nil {
			return nil, err
		}

		w.conn = conn
		w.service = Connect(conn)
	}
	return w, nil
}

// Run leases and runs jobs until ctx ends, and then drains. It stops leasing, releases unstarted
// jobs, gives running handlers [Config.DrainTimeout] to finish, cancels the rest, and returns nil
// once all outcomes are reported. [Worker.Halt] cuts the drain short.
//
// Run returns [ErrAbandoned] or [ErrUnreported] if it cannot finish within [Config.StopGrace]. If
// the server rejects the worker permanently, Run drains and returns a *[client.Error]; a previously
// accepted API key must be rejected for 60 s first. All other errors, such as a proxy's, are
// retried. Run also drains, and returns [ErrStuck], when half of the slots are stuck past their
// timeouts. It may be called again after it returns.
func (w *Worker) Run(ctx context.Context) error {
	if ctx.Err() != nil {
		return nil
	}

	s, err := w.begin()
	if err != nil {
		return err
	}
	defer w.finish()
	defer s.childClient.close()

	stopHealth, err := s.serveHealth(ctx)
	if err != nil {
		return err
	}
	defer stopHealth()

	s.log.Info("worker started", "operations", shortened(strings.Join(w.operations, ",")),
		"slots", w.cfg.Slots, "server", w.server())

	// The run outlives ctx, because the drain begins when ctx ends. Leasing stops at the start of
	// the drain, and all other calls at its end.
	runCtx := context.WithValue(context.WithoutCancel(ctx), shutdownKey{}, s.shutdown)
	leaseCtx, stopLeasing := context.WithCancel(runCtx)
	callCtx, stopCalls := context.WithCancel(runCtx)
	defer stopCalls()
	defer stopLeasing()

	w.startGoroutines(runCtx, leaseCtx, callCtx, s)

	var cause error // nil if the caller ended the run
	select {
	case <-ctx.Done():
	case <-s.shutdown.halted:
	case cause = <-s.fatal:
		s.log.Error("worker stopped", "error", cause)
	}

	abandoned := s.drain(stopLeasing, errors.Is(cause, ErrStuck))
	s.endCalls(stopCalls)
	return errors.Join(cause, s.close(abandoned))
}

// startGoroutines starts leasing. The goroutines for slots and reports start when there is work
// for them, so it only tells the session how to start those.
func (w *Worker) startGoroutines(runCtx, leaseCtx, callCtx context.Context, s *session) {
	s.slots.spawn = func() {
		s.slots.running.Go(func() { s.runSlot(runCtx) })
	}
	s.spawnLocked = func(run func(context.Context)) {
		if callCtx.Err() == nil {
			s.calls.Go(func() { run(callCtx) })
		}
	}

	s.calls.Go(func() {
		// A worker that is not pinned must first learn where it gets its jobs.
		floating := w.newFloating(s)
		if floating == nil || floating.start(leaseCtx) {
			s.runLease(leaseCtx, callCtx, w.operations)
		}
	})
	s.calls.Go(func() { s.runPrefetch(leaseCtx) })
}

// server returns the server's URL for the log, or "custom" for a [Service] that the caller
// supplied.
func (w *Worker) server() string {
	if w.conn == nil {
		return "custom"
	}
	return w.conn.URL
}

// Halt stops the current run without waiting for a drain. It kills the programs of [Exec] and
// cancels handlers, and Run returns within about 2 s. Unfinished jobs are released if the server
// responds in that time. Halt does nothing unless Run is active.
func (w *Worker) Halt() {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.running {
		w.session.shutdown.halt()
	}
}

// begin starts a new session, unless the worker is already running.
func (w *Worker) begin() (*session, error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.running {
		return nil, ErrRunning
	}

	w.running = true
	w.session = newSession(w.cfg, w.service, w.handlers)
	return w.session, nil
}

// finish lets Run be called again. The session stays, for Stats.
func (w *Worker) finish() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.running = false
	if w.conn != nil {
		w.conn.Close() // the next run connects again
	}
}
