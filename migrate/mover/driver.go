package mover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// [migrate.Next] decides what a migration needs, but does no I/O. A driver is the loop around it.
// In each step, it reads the record, passes its observations to Next and performs the effects. It
// then steps again at once, or sleeps until something is due or the record changes.
//
// The driver's main concern is time. Normally, a call to a cell may take 5 s, and a failed call is
// retried after up to 10 s. But a fenced lane may be paused for only 2 s by default. Suppose that
// the target hangs 0.5 s after the fence. The call to it is then given only the remaining 1.5 s, so
// that the next step can give up the switch in time. Retries during a pause wait at most 100 ms.
//
// The calls are in effects.go, the observations in look.go and the retries in backoff.go.

const (
	// callMin is the shortest timeout of a call.
	callMin = 50 * time.Millisecond
	// spinsMax is how many steps may run back to back without a change to the record. Further steps
	// are spinPause apart, so that effects that make no progress do not busy-loop.
	spinsMax  = 64
	spinPause = 50 * time.Millisecond
	// gatesEvery is the maximum age of the control plane's gates.
	gatesEvery = time.Second
	// switchPoll is the interval at which a migration asks for its turn to fence a lane.
	switchPoll = 100 * time.Millisecond
)

// errKilled is returned when a failpoint ends a driver.
var errKilled = errors.New("mover: a failpoint ended the driver")

// driver drives one migration. Its goroutine owns the fields that mu does not guard. None of them
// is authoritative, so a new driver can start with all of them empty.
type driver struct {
	cfg   Config
	turns *concurrencyLimit // shared by all drivers
	id    cell.MigrationID
	log   *slog.Logger
	done  atomic.Bool

	// wake holds a token when the record may have changed. If every driver watched the control
	// plane itself, each step of one migration would wake all the others.
	wake    chan struct{}
	noticed uint64 // the generation of the last wake-up; only Mover.Run uses it

	backoffs    map[effectKey]backoff
	lanePaused  bool           // as of the current step
	gates       []migrate.Gate // the control plane's
	gatesAt     time.Time
	loggedState migrate.State // 0 before the first step

	mu          sync.Mutex // guards the fields below against concurrent effects
	seen        migrate.Observed
	looks       uint64             // the number of observations started
	lastLook    map[cell.ID]uint64 // the observation that seen reflects
	jobs        map[laneIn]int64   // job counts, in all states
	lanes       [2]copying         // by Class.Index
	sizes       [2]*pb.LaneSize    // at the source, by Class.Index
	total       counters
	changed     time.Time // when the record or the tenant's data last changed
	bytesBefore int64     // the bytes that earlier drivers copied
	throttles   map[cell.ID]*throttle
}

func newDriver(cfg Config, turns *concurrencyLimit, id cell.MigrationID) *driver {
	return &driver{
		cfg:       cfg,
		turns:     turns,
		id:        id,
		log:       cfg.Log.With("migration", string(id)),
		wake:      make(chan struct{}, 1),
		backoffs:  make(map[effectKey]backoff),
		lastLook:  make(map[cell.ID]uint64),
		jobs:      make(map[laneIn]int64),
		throttles: make(map[cell.ID]*throttle),
	}
}

// run drives until the migration or ctx has ended.
func (d *driver) run(ctx context.Context) {
	defer d.done.Store(true)
	defer d.turns.leave(d.id)

	var generation uint64
	var spins int // the steps since the last wait or change to the record
	for ctx.Err() == nil {
		r, ok := d.cfg.Control.Record(d.id)
		if !ok || r.Done() {
			return
		}

		if firstStep := d.loggedState == 0; firstStep {
			d.bytesBefore = r.Progress.BytesCopied
		}
		d.logState(ctx, &r)

		spins++
		if r.Generation != generation {
			generation = r.Generation
			spins = 0
			d.recordChanged()
		}

		// Only a failpoint makes a step fail. An effect that fails is retried by a later step.
		until, err := d.step(ctx, r)
		switch {
		case errors.Is(err, errKilled):
			d.log.WarnContext(ctx, "a failpoint ended the driver")
			return
		case !until.IsZero():
			spins = 0
			d.await(ctx, r.Generation, until)
		case spins > spinsMax:
			_ = sleep.For(ctx, spinPause) // the loop checks ctx
		}
	}
}

// logState logs the migration's state if it has changed.
func (d *driver) logState(ctx context.Context, r *migrate.Record) {
	if r.State == d.loggedState {
		return
	}

	d.log.InfoContext(ctx, "migration", "tenant", string(r.Tenant), "state", r.State.String(),
		"attempt", r.Attempt, "held", r.Held)
	d.loggedState = r.State
}

// recordChanged ends a quiet period.
func (d *driver) recordChanged() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.changed = time.Now()
}

// step performs the next effects. It returns when to step again, or the zero time for immediately.
func (d *driver) step(ctx context.Context, r migrate.Record) (time.Time, error) {
	// A backoff of seconds from before the fence must not prolong the pause.
	if paused := lanePaused(&r); paused != d.lanePaused {
		d.lanePaused = paused
		clear(d.backoffs)
	}
	if !d.lanePaused {
		d.turns.endSwitch(&r)
		d.refreshGates(ctx, &r)
	}

	now := time.Now()
	observed := d.observed(&r, now)
	if !observed.Quiet {
		maps.DeleteFunc(d.backoffs, func(_ effectKey, b backoff) bool { return b.quiet })
	}

	effects := migrate.Next(r, observed, cell.InstantOf(now), d.cfg.Migrate)
	until := d.nextLook(&observed, now)

	var calls []migrate.Effect
	for _, effect := range effects {
		if wait, isWait := effect.(migrate.Wait); isWait {
			if wait.Until != 0 {
				until = earlier(until, wait.Until.Time())
			}
			continue
		}

		due := d.backoffs[keyOf(effect)].due
		proposal, isProposal := effect.(migrate.Propose)
		switch {
		case due.After(now):
			until = earlier(until, due)
		case !isProposal:
			calls = append(calls, effect)
		case beginsSwitch(proposal.Event.Kind) && !d.turns.beginSwitch(&r):
			// Too many lanes are paused. The copy goes on while this one waits for its turn.
			until = earlier(until, now.Add(switchPoll))
		default:
			if err := d.propose(ctx, r, proposal); err == nil || errors.Is(err, errKilled) {
				return time.Time{}, err // the record changed, so the other effects are stale
			}
		}
	}

	if len(calls) == 0 {
		return until, nil
	}
	return time.Time{}, d.performAll(ctx, r, calls)
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// nextLook returns when the next observation of a cell may be due. A quiet migration has no other
// reason to step, so it wakes exactly when an observation expires.
func (d *driver) nextLook(observed *migrate.Observed, now time.Time) time.Time {
	next := now.Add(d.cfg.Migrate.LookEvery)
	if !observed.Quiet {
		return next
	}

	for _, lookedAt := range []cell.Instant{observed.Source.At, observed.Target.At} {
		if due := lookedAt.Add(d.cfg.Migrate.LookEvery).Time(); due.After(now) {
			next = earlier(next, due)
		}
	}
	return next
}

// notice wakes the driver if its record has another generation than at the last call. It never
// blocks, so a busy driver cannot hold up [Mover.Run].
func (d *driver) notice(generation uint64) {
	if generation == d.noticed {
		return
	}
	d.noticed = generation

	select {
	case d.wake <- struct{}{}:
	default: // a token is there already
	}
}

// await returns at until or when the record's generation changes.
func (d *driver) await(ctx context.Context, generation uint64, until time.Time) {
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()

	for {
		// A token may be for a change that the driver has already seen, so the record decides.
		if r, ok := d.cfg.Control.Record(d.id); !ok || r.Generation != generation {
			return
		}

		select {
		case <-d.wake:
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// refreshGates refreshes the control plane's gates if they are old and the state uses them. It adds
// the gate for the turn of a queued migration.
func (d *driver) refreshGates(ctx context.Context, r *migrate.Record) {
	if r.State > migrate.Ramping {
		d.gates = nil
		return
	}

	now := time.Now()
	if outdated := d.gatesAt.IsZero() || now.Sub(d.gatesAt) >= gatesEvery; outdated {
		call, cancel := context.WithTimeout(ctx, d.callMax(r))
		d.gates = d.cfg.Control.Gates(call, *r)
		d.gatesAt = now
		cancel()
	}

	shared := d.cfg.Control.SharedWorkers(*r)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.seen.Gates, d.seen.SharedWorkers = d.gates, shared

	if !r.Queued() || r.Held != "" {
		return
	}

	// A migration that could not start anyway must not take a turn from one that could.
	others := migrate.Gates(*r, d.seen, d.cfg.Migrate)
	fails := func(gate migrate.Gate) bool { return gate.Verdict == migrate.Fail }
	ready := !slices.ContainsFunc(others, fails)

	turn := d.turns.gate(r, d.cfg.Control.Live(), ready)
	d.seen.Gates = append([]migrate.Gate{turn}, d.gates...)
}

// propose submits an event to the control plane. It returns nil if the record has changed, whether
// by this event or by another.
func (d *driver) propose(ctx context.Context, r migrate.Record, proposal migrate.Propose) error {
	key, event := keyOf(proposal), proposal.Event
	name := key.String()
	if err := d.failpoint(ctx, r, "before "+name); err != nil {
		return err
	}

	// This timeout is not shortened during a fence, which only an accepted event can end.
	call, cancel := context.WithTimeout(ctx, d.cfg.CallMax)
	defer cancel()

	after, err := d.cfg.Control.Propose(call, r.ID, r.Generation, event)
	if err != nil {
		if current, ok := d.cfg.Control.Record(d.id); ok && current.Generation != r.Generation {
			return nil // the event was stale, or was applied and its response lost
		}
		d.backOff(ctx, &r, proposal, err)
		return err
	}
	delete(d.backoffs, key)

	routine := event.Kind == migrate.EventProgress || event.Kind == migrate.EventGates
	if !routine {
		d.log.InfoContext(ctx, "migration step", "step", strings.TrimPrefix(name, "propose "),
			"state", after.State.String(), "why", event.Why)
	}
	return d.failpoint(ctx, r, "after "+name)
}

// performAll makes the calls concurrently and waits for them. It cancels them if the record
// changes, so that a slow call does not delay an operator's abort.
func (d *driver) performAll(ctx context.Context, r migrate.Record, calls []migrate.Effect) error {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		d.await(ctx, r.Generation, time.Now().Add(time.Hour))
		cancel()
	})
	defer watcher.Wait()
	defer cancel() // runs first, and ends the watcher

	// Only this goroutine may touch d.backoffs, so the calls leave their results here.
	type result struct {
		delay time.Duration // until the call may be repeated
		err   error
	}
	results := make([]result, len(calls))

	var callers sync.WaitGroup
	for i, call := range calls {
		callers.Go(func() { results[i].delay, results[i].err = d.perform(ctx, &r, call) })
	}
	callers.Wait()

	canceled := ctx.Err() != nil
	for i, result := range results {
		switch {
		case errors.Is(result.err, errKilled):
			return result.err
		case result.err == nil:
			d.succeeded(calls[i], result.delay)
		case !canceled: // a canceled call says nothing about the cell
			d.backOff(ctx, &r, calls[i], result.err)
		}
	}
	return nil
}

// perform makes one call between its failpoints, and returns the delay before it may be repeated.
func (d *driver) perform(
	ctx context.Context, r *migrate.Record, call migrate.Effect,
) (time.Duration, error) {
	name := keyOf(call).String()
	if err := d.failpoint(ctx, *r, "before "+name); err != nil {
		return 0, err
	}

	delay, err := d.do(ctx, r, call)
	if err != nil {
		return 0, err
	}
	return delay, d.failpoint(ctx, *r, "after "+name)
}

// failpoint lets a test end the driver at a named point, as a crash would.
func (d *driver) failpoint(ctx context.Context, r migrate.Record, point string) error {
	if d.cfg.Fail == nil {
		return nil
	}

	if err := d.cfg.Fail(ctx, r, point); err != nil {
		return fmt.Errorf("%w: %w", errKilled, err)
	}
	return nil
}

// lanePaused reports whether a lane is fenced, or committed but not yet open at its new owner.
func lanePaused(r *migrate.Record) bool {
	return slices.ContainsFunc(r.Lanes[:], func(lane migrate.Lane) bool {
		committed := lane.Phase == migrate.Committed || lane.Phase == migrate.ReverseCommitted
		return committed || fenced(lane.Phase)
	})
}

func fenced(phase migrate.Phase) bool {
	return phase == migrate.Fencing || phase == migrate.ReverseFencing
}

func beginsSwitch(kind migrate.Kind) bool {
	return kind == migrate.EventFence || kind == migrate.EventReverseFence
}

// callMax returns the timeout for a call. It is shorter while a lane is fenced, so that the lane
// can be reopened in time.
func (d *driver) callMax(r *migrate.Record) time.Duration {
	timeout := d.cfg.CallMax
	for _, lane := range r.Lanes {
		if fenced(lane.Phase) {
			pauseLeft := time.Until(lane.FencedAt.Time().Add(r.Options.PauseMax))
			timeout = min(timeout, max(callMin, pauseLeft))
		}
	}
	return timeout
}

// client returns the client of a cell.
func (d *driver) client(id cell.ID) rpc.LaneServiceClient { return d.cfg.Cells.Lanes(id) }
