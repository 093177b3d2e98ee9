package client

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The limits of one SubmitBatch request. A job larger than batchBytesMax is sent alone.
const (
	batchJobsMax  = 500
	batchBytesMax = 1 << 20
)

// Once coalescedJobsMin submissions share a round trip, their request ends at coalescedBytesMax,
// which is about two log entries. Other tenants' calls wait while a request is copied and decoded.
const (
	coalescedJobsMin  = 16
	coalescedBytesMax = 320 << 10
)

// overflows reports whether jobs of the given total size need more than one request.
func overflows(jobs, bytes int) bool {
	return jobs > batchJobsMax || (jobs > 1 && bytes > batchBytesMax) ||
		(jobs > coalescedJobsMin && bytes > coalescedBytesMax)
}

// fullBatchesInFlight limits a tenant's requests while a full batch is waiting. Such a batch
// gains nothing by waiting, whereas an early request for a smaller one would add round trips.
const fullBatchesInFlight = 2

// wakeWaitMax limits how long the next batch waits for the previous batch's callers to be
// scheduled.
const wakeWaitMax = time.Millisecond

// sendFunc submits one batch for a tenant. began returns when a job's caller asked to submit it.
// It calls failed after each attempt that fails.
type sendFunc func(
	ctx context.Context, as *actingTenant, specs []*pb.JobSpec, began func(i int) time.Time,
	failed func(),
) ([]*pb.SubmitResult, error)

// coalescer merges a tenant's concurrent submissions into batches. A submission waits only while an
// in-flight limit is reached. At the overall limit, tenants are served round-robin, one batch each.
// The queues are bounded because each caller has one submission, and idle tenants use no memory.
type coalescer struct {
	send         sendFunc
	perTenantMax int
	fullMax      int // replaces perTenantMax while a full batch is waiting
	inFlightMax  int // of all tenants
	flights      sync.WaitGroup

	mu       sync.Mutex
	queues   map[string]*queue // by tenant; "" is the client's configured tenant
	ready    []*queue          // queues that are ready to send, in round-robin order
	inFlight int
	closed   bool
	running  map[*flight]struct{}
}

// queue holds one tenant's pending submissions and counts its batches in flight.
type queue struct {
	as       *actingTenant
	pending  []*submission // in order of arrival
	bytes    int           // of pending
	inFlight int
	waits    bool // it is in coalescer.ready

	// failed is set by the first attempt that fails, and lasts until the queue is idle.
	failed atomic.Bool
}

// submission is one caller's pending job.
type submission struct {
	spec  *pb.JobSpec
	began time.Time
	bytes int
	lock  *orderLock    // kept until the request ends, even if the caller gives up
	done  chan struct{} // closed once result and err are set

	result *pb.SubmitResult
	err    error

	// Guarded by coalescer.mu.
	flight    *flight // nil until it is sent
	abandoned bool
}

// flight is one SubmitBatch request. It has its own context because it must outlive any single
// caller. It is cancelled when all its callers have given up.
type flight struct {
	queue       *queue
	submissions []*submission
	cancel      context.CancelCauseFunc
	waiting     int // guarded by coalescer.mu

	asleep atomic.Int32  // callers that have not returned
	awake  chan struct{} // closed when asleep reaches 0; nil for a single caller
}

// leave is called by each caller of the flight as it returns.
func (f *flight) leave() {
	if f != nil && f.awake != nil && f.asleep.Add(-1) == 0 {
		close(f.awake)
	}
}

// gather waits for the batch's callers to wake up, because many submit another job immediately.
// Otherwise they would miss the next batch and the callers would split into two alternating groups,
// doubling the round trips.
func (f *flight) gather() {
	if f.awake == nil {
		return
	}
	late := time.NewTimer(wakeWaitMax)
	defer late.Stop()
	select {
	case <-f.awake:
	case <-late.C:
	}
}

func newCoalescer(cfg Config, send sendFunc) *coalescer {
	c := &coalescer{
		send: send, queues: make(map[string]*queue), running: make(map[*flight]struct{}),
	}
	c.perTenantMax = cmp.Or(cfg.BatchesInFlight, BatchesInFlightDefault)
	c.inFlightMax = max(c.perTenantMax,
		cmp.Or(cfg.TenantBatchesInFlight, TenantBatchesInFlightDefault))

	// A tenant's limits may reject the second request, so it must be free to try again.
	c.fullMax = c.perTenantMax
	if cfg.BatchesInFlight == 0 && cfg.TenantBatchesInFlight == 0 && cfg.AttemptsMax == 0 {
		c.fullMax = fullBatchesInFlight
	}
	return c
}

// submit returns the server's result for spec. If ctx ends first, it returns an *[Error] that says
// whether the job may have been accepted.
func (c *coalescer) submit(
	ctx context.Context, as *actingTenant, spec *pb.JobSpec, began time.Time, lock *orderLock,
) (*pb.SubmitResult, error) {
	if ctx.Err() != nil {
		return nil, contextError(ctx, nil, false)
	}

	s := &submission{
		spec: spec, began: began, bytes: specBytes(spec), lock: lock, done: make(chan struct{}),
	}
	if !c.enqueue(ctx, as, s) {
		return nil, &Error{Code: connect.CodeCanceled, Message: ErrClosed.Error(), cause: ErrClosed}
	}

	select {
	case <-s.done:
		s.flight.leave() // flight was set before done was closed
		return s.result, s.err
	case <-ctx.Done():
		return nil, contextError(ctx, nil, c.abandon(s))
	}
}

func (c *coalescer) enqueue(ctx context.Context, as *actingTenant, s *submission) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}

	q, ok := c.queues[as.tenant()]
	if !ok {
		q = &queue{as: as}
		c.queues[as.tenant()] = q
	}

	q.pending = append(q.pending, s)
	q.bytes += s.bytes
	c.offerLocked(q)

	if len(c.ready) > 0 && c.inFlight < c.inFlightMax {
		c.inFlight++
		// Batches carry other callers' jobs too, so this caller must not cancel them.
		detached := context.WithoutCancel(ctx)
		c.flights.Go(func() { c.run(detached) })
	}
	return true
}

// offerLocked schedules q if it has submissions and is below its limit, and deletes q if it is
// idle.
func (c *coalescer) offerLocked(q *queue) {
	switch {
	case q.waits:
	case len(q.pending) > 0 && q.inFlight < c.limitLocked(q):
		q.waits = true
		c.ready = append(c.ready, q)
	case len(q.pending) == 0 && q.inFlight == 0:
		delete(c.queues, q.as.tenant())
	}
}

// limitLocked returns how many requests q may have in flight. After a failure, full batches wait
// like others. They would otherwise keep taking the capacity that a rejected batch is waiting for.
func (c *coalescer) limitLocked(q *queue) int {
	if overflows(len(q.pending), q.bytes) && !q.failed.Load() {
		return c.fullMax
	}
	return c.perTenantMax
}

// abandon withdraws s and reports whether it was already sent.
func (c *coalescer) abandon(s *submission) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.abandoned = true
	if s.flight == nil {
		return false
	}
	s.flight.leave()
	s.flight.waiting--
	if s.flight.waiting == 0 {
		s.flight.cancel(context.Canceled)
	}
	return true
}

// run sends batches until nothing is left to send.
func (c *coalescer) run(ctx context.Context) {
	for {
		flightCtx, cancel := context.WithCancelCause(ctx)
		f := c.seal(cancel)
		if f == nil {
			cancel(nil)
			return
		}
		c.sendFlight(flightCtx, f)
		cancel(nil)
	}
}

// seal takes the next tenant's batch. If there is none, it releases its in-flight slot and returns
// nil.
func (c *coalescer) seal(cancel context.CancelCauseFunc) *flight {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.ready) > 0 && !c.closed {
		q := c.ready[0]
		c.ready = c.ready[1:]
		q.waits = false
		f := &flight{queue: q, cancel: cancel, submissions: q.take()}
		if len(f.submissions) == 0 { // all callers gave up
			c.offerLocked(q)
			continue
		}

		for _, s := range f.submissions {
			s.flight = f
			s.lock.retain()
		}

		f.waiting = len(f.submissions)
		if f.waiting > 1 {
			f.awake = make(chan struct{})
			f.asleep.Store(int32(f.waiting)) //nolint:gosec // at most batchJobsMax
		}

		c.running[f] = struct{}{}
		q.inFlight++
		c.offerLocked(q)
		return f
	}

	if len(c.ready) == 0 {
		c.ready = nil
	}

	c.inFlight--
	return nil
}

// take removes and returns the next batch's submissions, skipping abandoned ones.
func (q *queue) take() []*submission {
	var batch []*submission
	bytes, taken := 0, 0
	for _, s := range q.pending {
		if !s.abandoned {
			if overflows(len(batch)+1, bytes+s.bytes) {
				break
			}
			batch = append(batch, s)
			bytes += s.bytes
		}
		q.bytes -= s.bytes
		taken++
	}

	q.pending = q.pending[taken:]
	if len(q.pending) == 0 {
		q.pending = nil
	}
	return batch
}

func (c *coalescer) sendFlight(ctx context.Context, f *flight) {
	specs := make([]*pb.JobSpec, len(f.submissions))
	for i, s := range f.submissions {
		specs[i] = s.spec
	}

	began := func(i int) time.Time { return f.submissions[i].began }
	results, err := c.send(ctx, f.queue.as, specs, began, func() { f.queue.failed.Store(true) })
	for i, s := range f.submissions {
		if err != nil {
			s.err = err
		} else {
			s.result = results[i]
		}
		s.lock.release()
		close(s.done)
	}

	f.gather()
	c.mu.Lock()
	defer c.mu.Unlock()

	delete(c.running, f)
	f.queue.inFlight--
	c.offerLocked(f.queue)
}

// close rejects new jobs, fails queued ones, cancels batches in flight and waits for them.
func (c *coalescer) close() {
	c.mu.Lock()
	c.closed = true
	for _, q := range c.queues {
		for _, s := range q.pending {
			s.err = &Error{Code: connect.CodeCanceled, Message: ErrClosed.Error(), cause: ErrClosed}
			close(s.done)
		}
		q.pending = nil
	}

	c.ready = nil
	for f := range c.running {
		f.cancel(ErrClosed)
	}

	c.mu.Unlock()
	c.flights.Wait()
}

// checkResults returns an error unless there is one result per job. The outcome of the whole batch
// is then unknown.
func checkResults(jobs int, results []*pb.SubmitResult) error {
	if len(results) == jobs {
		return nil
	}
	return &Error{
		Code: connect.CodeInternal, Unknown: true,
		Message: fmt.Sprintf("the server responded for %d of %d jobs of a batch: check that it "+
			"runs a compatible version of Fairlead", len(results), jobs),
	}
}
