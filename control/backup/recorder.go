package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/control/state"
)

const (
	// recordWaitMax is how long a revocation's response waits for its record.
	recordWaitMax = time.Second
	// recordDelayMax is how long a record may wait for a target that neither fails nor responds,
	// before that is a problem.
	recordDelayMax = 10 * time.Second
	// recordRetryDelay is the wait after the target has failed.
	recordRetryDelay = 5 * time.Second
	// permissionPoll is how often a recorder that may not write checks that again.
	permissionPoll = time.Second
	// recordWritesMax limits the records that are written at a time.
	recordWritesMax = 16
	// recordMargin keeps a record for longer than it seems to be needed, because the times of
	// records and of backups come from different leaders' clocks.
	recordMargin = 24 * time.Hour
)

// Recorder stores revocations in the target during one term of leadership. It hands nothing to the
// next leader, which compares the control plane's state with the target.
type Recorder struct {
	scheduler *Scheduler
	wake      chan struct{}

	mu      sync.Mutex
	pending map[Record]time.Time // with the time at which each was added
	running bool                 // Run is called, and may write
	err     error                // of the last attempt
	tried   chan struct{}        // closed after each attempt
}

// NewRecorder returns a recorder for the scheduler's target. It writes only while Run is called.
func (s *Scheduler) NewRecorder() *Recorder {
	return &Recorder{
		scheduler: s, wake: make(chan struct{}, 1), pending: map[Record]time.Time{},
		tried: make(chan struct{}),
	}
}

// Add queues revocations that a state shows. It does not block.
func (r *Recorder) Add(v state.View, revocations []state.Revocation) {
	if len(revocations) == 0 {
		return
	}

	r.queue(recordsOf(v, revocations))
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func recordsOf(v state.View, revocations []state.Revocation) []Record {
	h, all := HistoryIn(v), make([]Record, len(revocations))
	for i, revocation := range revocations {
		all[i] = Record{h, revocation}
	}
	return all
}

func (r *Recorder) queue(records []Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, record := range records {
		r.pending[record] = cmp.Or(r.pending[record], time.Now())
	}
}

// Run stores the queued revocations until ctx ends. At first, and then once in each interval of the
// backups, it also replaces the records that the target has lost, and deletes the expired ones.
func (r *Recorder) Run(ctx context.Context) {
	defer r.setOutcome(false, nil)

	s := r.scheduler
	tick := time.NewTicker(s.cfg.Interval)
	defer tick.Stop()
	for due, failing := true, false; ; {
		if !r.awaitPermission(ctx) {
			return
		}

		err := r.attempt(ctx, due)
		if ctx.Err() != nil {
			return
		}
		if err != nil && !failing {
			s.source.Log.WarnContext(ctx,
				"cannot record revocations in the backup target; retrying", "error", err)
		}
		r.setOutcome(true, err)

		failing = err != nil
		if failing {
			_ = sleep.For(ctx, recordRetryDelay) // the next round notices the end
			continue
		}
		select {
		case <-r.wake:
			due = false
		case <-tick.C:
			due = true
		case <-ctx.Done():
			return
		}
	}
}

// mayWrite reports whether the recorder may change the target.
func (r *Recorder) mayWrite() bool {
	return r.scheduler.history().Cluster != "" && !r.scheduler.onHold()
}

// awaitPermission returns true once the recorder may write, or false when ctx ends.
func (r *Recorder) awaitPermission(ctx context.Context) bool {
	for !r.mayWrite() {
		r.setOutcome(false, nil)
		if sleep.For(ctx, permissionPoll) != nil {
			return false
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.running = true
	return ctx.Err() == nil
}

func (r *Recorder) setOutcome(running bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.tried)
	r.running, r.err, r.tried = running, err, make(chan struct{})
}

// attempt stores the queued records, after comparing the state with the target if compare is set.
func (r *Recorder) attempt(ctx context.Context, compare bool) error {
	if !compare {
		return r.flush(ctx)
	}

	expired, err := r.compare(ctx)
	if err != nil {
		return err
	}

	// A long list of expired records must not delay a new one.
	for _, name := range expired {
		if err := r.flush(ctx); err != nil {
			return err
		}
		call, catalog, stop := r.scheduler.watchedCatalog(ctx)
		err := catalog.Store.Delete(call, name)
		stop()
		if err != nil {
			break // such a record is harmless, and the pruning of backups reports the cause
		}
	}
	return r.flush(ctx)
}

// compare leaves in the queue the records that the target lacks and needs. It returns the paths of
// those that the target no longer needs.
func (r *Recorder) compare(ctx context.Context) (expired []string, _ error) {
	s := r.scheduler
	view, now := s.source.View(), s.source.Now()
	own := HistoryIn(view)
	call, catalog, stop := s.watchedCatalog(ctx)
	defer stop()
	paths, err := catalog.Store.List(call, "")
	if err != nil {
		return nil, err
	}

	// A record is needed while any of the cluster's backups is older, whichever history that is of.
	// It outlasts the retention too, for a backup that is copied back into the target.
	oldest := now.Add(-s.cfg.Retention.Daily)
	for _, name := range paths {
		id, _, _ := strings.Cut(name, "/")
		if started, ok := timeOf(id); ok && BelongsTo(id, own.Cluster) && started.Before(oldest) {
			oldest = started
		}
	}
	horizon := cell.InstantOf(oldest.Add(-recordMargin))

	stored, announced := map[Record]bool{}, false
	for _, name := range paths {
		switch record, ok := parseRecord(own.Cluster, path.Base(name)); {
		case !ok || record.path() != name:
		case record.Time < horizon:
			expired = append(expired, name)
		default:
			stored[record], announced = true, announced || record.History == own
		}
	}

	wanted := view.Revocations()
	if !announced { // the time is rounded, so that each retry queues the same record
		wanted = append(wanted, state.Revocation{Time: cell.InstantOf(now.Truncate(recordMargin))})
	}
	needless := func(record Record) bool { return stored[record] || record.Time < horizon }
	r.queue(slices.DeleteFunc(recordsOf(view, wanted), needless))

	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.pending, func(record Record, _ time.Time) bool { return needless(record) })
	return expired, nil
}

// flush stores the queued records, newest first, because the backups lack those.
func (r *Recorder) flush(ctx context.Context) error {
	r.mu.Lock()
	records := slices.Collect(maps.Keys(r.pending))
	r.mu.Unlock()
	slices.SortFunc(records, func(a, b Record) int { return cmp.Compare(b.Time, a.Time) })

	writes, ctx := errgroup.WithContext(ctx)
	writes.SetLimit(recordWritesMax)
	for _, record := range records {
		writes.Go(func() error { return r.store(ctx, record) })
	}
	return writes.Wait()
}

func (r *Recorder) store(ctx context.Context, record Record) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	ctx, cancel := context.WithTimeoutCause(ctx, targetTimeout, errTargetStalled)
	defer cancel()
	if err := r.scheduler.cfg.Store.Put(ctx, record.path(), strings.NewReader("")); err != nil {
		return err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.pending, record)
	return nil
}

// Wait returns once the target has the revocations that are queued now, so that a loss right after
// an acknowledged revocation does not undo it. It does not wait for a target that is failing or slow.
func (r *Recorder) Wait(ctx context.Context) {
	for began := time.Now(); ; {
		r.mu.Lock()
		since, healthy, tried := r.behindSinceLocked(), r.running && r.err == nil, r.tried
		r.mu.Unlock()
		if since.IsZero() || since.After(began) || !healthy {
			return
		}

		select {
		case <-tried:
		case <-time.After(recordWaitMax - time.Since(since)):
			return
		case <-ctx.Done():
			return
		}
	}
}

// behindSinceLocked returns when the oldest revocation in the queue was added, or the zero time.
// It ignores those from before the last restore, which the target or the backup has supplied.
func (r *Recorder) behindSinceLocked() (since time.Time) {
	for record, added := range r.pending {
		own := record.revokes() && record.Time >= record.History.Restored
		if own && (since.IsZero() || added.Before(since)) {
			since = added
		}
	}
	return since
}

// Check returns the reason why the target may lack revocations, or nil. It does not block.
func (r *Recorder) Check() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch since := r.behindSinceLocked(); {
	case since.IsZero():
		return nil
	case r.scheduler.onHold():
		return ErrOnHold
	case r.err == nil && time.Since(since) > recordDelayMax:
		return fmt.Errorf("the oldest has waited for %v", time.Since(since).Round(time.Second))
	default:
		return r.err
	}
}
