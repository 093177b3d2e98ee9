package leader

import (
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// A handler keeps running for a while after its lease is revoked. Its job's concurrency keys stay
// held until the worker reports that the handler has stopped, or until the lease expires.

// lingerMax is how long a sequence or a schedule waits for a handler that is still running after
// its attempt has timed out.
const lingerMax = 5 * time.Minute

// stillRunning is part of the error of a timeout whose handler has not returned. The SDKs of all
// releases use these words too.
const stillRunning = "did not stop"

// exclusive reports whether the job must not overlap others of its sequence or schedule.
func exclusive(j *engine.Job) bool {
	return j.Ordering().Sequence != "" || slices.ContainsFunc(j.Spec.Keys, engine.IsOverlapKey)
}

// lingers reports whether an outcome leaves a handler running that other jobs must wait for. j may
// be nil.
func lingers(j *engine.Job, f *engine.OutcomeFact) bool {
	return f.TimedOut && strings.Contains(f.Error, stillRunning) && j != nil && exclusive(j)
}

// timedOutRunning reports whether an attempt timed out before its handler had returned.
func timedOutRunning(j *engine.Job, t engine.Token) bool {
	return slices.ContainsFunc(j.Attempts(), func(a engine.Attempt) bool {
		return a.Number == t.Attempt && a.Outcome == engine.AttemptTimedOut &&
			strings.Contains(a.Error, stillRunning)
	})
}

// linger revokes the lease of an attempt that has timed out. Its worker can extend it up to limit.
func (lt *leaseTable) linger(le *lease, limit time.Duration) {
	lt.revoke(le)
	le.state = leaseLingering
	le.clock.failsAt = lt.core.draft.now.Add(limit)
	le.session.lingering++
	lt.extend(le)
	lt.sessions.resizeOffered(le.session)
}

// stopping returns the job of a revoked lease whose handler may still be running under concurrency
// keys, and nil for any other lease.
func (lt *leaseTable) stopping(le *lease) *engine.Job {
	if !le.revoked() || le.parted() || le.undelivered() {
		return nil
	}
	if j := lt.core.state.Job(le.job); j != nil && len(j.Spec.Keys) > 0 {
		return j
	}
	return nil
}

// extendStopping keeps the keys held for a worker that is still stopping the handler. The job's
// execution timeout limits this, so that a hung handler does not hold them forever.
func (lt *leaseTable) extendStopping(le *lease) {
	j := lt.stopping(le)
	ran := lt.core.draft.now.Sub(le.clock.from)
	if le.lingering() || j != nil && le.began != 0 && ran < j.Spec.ExecutionTimeout {
		lt.extend(le)
	}
}

// adoptStopping holds the keys of a job that was recently cancelled or timed out while it ran under
// another leader or in another cell. The log does not record when such a handler stops, so this
// leader assumes that it runs for one more lease duration unless its worker reports earlier.
func (lt *leaseTable) adoptStopping(j *engine.Job, now cell.Instant) {
	if len(j.Spec.Keys) == 0 || j.Attempt == 0 || j.State == engine.Leased ||
		lt.get(j.ID) != nil {
		return
	}
	var until cell.Instant
	switch cancelled := j.LastOutcome == engine.OutcomeNone; {
	case cancelled && j.State.Ended():
		until = j.Finished.Add(j.Lease.Duration)
	case cancelled:
		until = j.WakeAt.Add(j.Lease.Duration) // from when it was retried
	case j.LastOutcome == engine.OutcomeFailure && exclusive(j) &&
		timedOutRunning(j, j.Lease.Token):
		until = j.LeasedAt.Add(j.Ran + lingerMax)
	}
	if mode := j.Lane.Mode; !ownsLeases(mode) && mode != cell.ModeStaged || until <= now {
		return
	}
	lt.adopt(j, now)
	le := lt.get(j.ID)
	lt.grace(le, now)
	lt.revoke(le)
	if j.LastOutcome == engine.OutcomeFailure {
		lt.linger(le, until.Sub(now))
	}
	lt.core.syncKeyLimits(j)
}
