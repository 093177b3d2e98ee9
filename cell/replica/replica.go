package replica

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/lib/sleep"
)

// Replica is one replica of a running cell. Its methods are safe for concurrent use.
type Replica struct {
	cfg   Config
	hooks []Hooks
	start time.Time
	time  logClock

	// mu guards the fields of this group.
	mu        cellLock
	state     *engine.State
	lead      *leader.Leader // nil on a follower
	stale     error          // the reason why lead must be rebuilt
	log       Log
	applied   Applied // the argument of the Applied hooks, kept here to avoid an allocation
	slotWatch slotWatch
	position  logPosition // of the last entry applied
	erasures  erasures
	// accepted, ended and passed are the state's totals when this leadership began, so that the
	// reported counters start at zero. passed counts sequence numbers that other cells assigned.
	accepted, ended, passed uint64
	rejected                uint64 // by the leaders that were rebuilt during this leadership

	// inbox collects the calls that arrive between two entries.
	inbox struct {
		sync.Mutex
		closed error // the reason why calls are rejected
		// inFlight is true while an entry is in flight. The run loop checks the inbox after that
		// entry, so callers need not wake it.
		inFlight  bool
		expected  int // the number of calls that gather waits for, or 0
		calls     []*leader.Call
		abandoned []*leader.Call
	}

	disk      atomic.Pointer[DiskState] // nil before the first check
	diskUse   diskUse
	payloads  payloadStore
	unapplied unapplied
	wake      chan struct{} // capacity 1
	encoded   []byte        // encode's buffer, owned by the run loop

	outages    outages
	leadership leadership
	term       atomic.Uint64 // odd while this replica leads

	commits   latencies    // of log entries, from proposal to Apply
	responses latencies    // of submissions and reports, from arrival to response
	submitted atomic.Int64 // the Unix time of the latest submission, in nanoseconds

	diskUnknown atomic.Bool // true while checks of the disk fail

	draining atomic.Bool // true while new jobs are rejected
	level    atomic.Int64
}

// New returns a replica with an empty state, which the log then fills through Restore and Apply.
func New(cfg Config) (*Replica, error) {
	state, err := engine.New(cfg.Leader.Limits)
	if err != nil {
		return nil, err
	}
	r := &Replica{cfg: cfg, start: time.Now(), state: state, wake: make(chan struct{}, 1)}
	r.erasures = newErasures(state)
	r.mu.yield = cfg.Yield
	r.inbox.closed = ErrNotLeading
	r.level.Store(int64(cfg.Leader.Level))
	return r, nil
}

// Leading reports whether this replica is serving calls.
func (r *Replica) Leading() bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.lead != nil
}

// run seals and proposes entries until ctx is done.
func (r *Replica) run(ctx context.Context) {
	// A wake-up starts the first pass. A timer that is due at once can crash the race detector in a
	// synctest bubble, if another goroutine has one too.
	r.signal()
	timer := time.NewTimer(checkInterval)
	defer timer.Stop()

	check := time.NewTicker(checkInterval)
	defer check.Stop()
	inspector := inspector{replica: r}
	defer inspector.end()

	disk := time.NewTicker(diskInterval)
	defer disk.Stop()
	r.watchDisk()
	entries := context.WithoutCancel(ctx) // entries in flight are awaited even after ctx is done
	var inFlight pipeline
	for {
		select {
		case <-r.wake:
		case <-timer.C:
		case <-check.C:
			r.mu.report(r.cfg.Logger)
			inspector.begin()
		case <-inspector.next():
			inspector.ready()
		case <-disk.C:
			r.watchDisk()
			r.watchClock()
			r.sampleLoad()
		case <-inFlight.done():
			commit := time.Since(inFlight.entries[0].at)
			r.awaitOldest(entries, &inFlight)
			if len(inFlight.entries) == 0 && !inFlight.behind {
				r.gather(inFlight.crowd, commit)
			}
		case <-ctx.Done():
			r.shutDown(entries, &inFlight, context.Cause(ctx))
			return
		}

		if len(inFlight.entries) == 0 {
			inspector.step()
			r.rebuildLeader(entries)
			if at := r.proposeNext(&inFlight); len(inFlight.entries) == 0 {
				timer.Reset(r.until(at)) // an entry in flight wakes this loop when it ends
			}
		}

		if len(inFlight.entries) == 1 && inFlight.behind {
			r.proposeNext(&inFlight)
		}
	}
}

// until returns the time to sleep until at, or an hour if at is 0.
func (r *Replica) until(at cell.Instant) time.Duration {
	if at == 0 {
		return time.Hour
	}
	return max(0, at.Sub(r.Now()))
}

// rebuildPause is the time between the loss of an entry and the building of the next leader.
const rebuildPause = 10 * time.Millisecond

// rebuildLeader replaces a stale leader. The old leader's calls fail at once, and new calls wait
// for the new leader, which takes seconds to build in a large cell. Reads are served in the
// meantime.
func (r *Replica) rebuildLeader(ctx context.Context) {
	r.mu.Lock()
	if r.stale == nil || r.lead == nil {
		r.mu.Unlock()
		return
	}

	done := r.failStaleCalls()
	r.mu.Unlock()
	finish(done)

	// Raft rejects entries at once while it transfers the leadership. A leader with a timer that is
	// due would otherwise be built and discarded in a tight loop.
	_ = sleep.For(ctx, rebuildPause) // ctx is never cancelled

	err := r.makeLeader(ctx, func(*engine.Tenant) {}, func(lead *leader.Leader) {
		if r.lead != nil { // otherwise another replica leads by now
			r.rejected += r.lead.Query().Rejected()
			r.lead, r.stale = lead, nil
		}
	})
	if err != nil && !errors.Is(err, errOvertaken) {
		panic("cellserver: " + err.Error()) // the same configuration built the previous leader
	}
}

// failStaleCalls fails the calls of a stale leader. The caller holds mu, and this replica leads.
func (r *Replica) failStaleCalls() []*leader.Call {
	if r.stale == nil {
		return nil
	}
	r.unapplied.reset()
	return correctErrors(r.lead.Failed(r.stale), ErrNotLeading)
}

// entryLost marks the leader as stale after an entry that was not applied, or whose outcome is
// unknown.
func (r *Replica) entryLost(ctx context.Context, err error) {
	r.cfg.Logger.Log(ctx, r.Severity(err), "log entry not confirmed; its callers retry", "error", err)
	r.mu.Lock()
	if r.stale != nil {
		err = errUnconfirmed // one error must be true of both entries in flight
	}
	r.stale = err
	r.mu.Unlock()
}
