package leader

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// [engine.Decide] ends a job that runs at most once with every outcome but a release. The leader
// must therefore log a release only if the handler did not start, or asked to run again.
//
// A lease that expires does not show which of the two happened: its worker may have been frozen or
// dead before it got the job. A worker that confirms starts therefore asks before it calls the
// handler, and waits until the log has its request. Any earlier loss is a release.

// These end the error of a lost attempt of a job that runs at most once.
const (
	onceNote      = "the job runs at most once, and its handler may have started"
	unstartedNote = "the handler had not started"
	killerNote    = unstartedNote + ", but the job has lost so many workers that it may be the cause"
)

// runsOnce reports whether a lease's job runs at most once.
func (lt *leaseTable) runsOnce(le *lease) bool {
	j := lt.core.state.Job(le.job)
	return j != nil && j.Spec.Retry.AtMostOnce()
}

// needsConfirmation reports whether a session must confirm the start of a job. The job may still be
// in the draft.
func (lt *leaseTable) needsConfirmation(s *session, id cell.JobID) bool {
	if !s.confirmsStarts || lt.core.cfg.Level < cell.Level16 {
		return false
	}
	if j := lt.core.state.Job(id); j != nil {
		return j.Spec.Retry.AtMostOnce()
	}
	return lt.core.draft.once[id]
}

// unconfirmed reports whether a lease's worker cannot have called the handler yet.
func (lt *leaseTable) unconfirmed(le *lease) bool {
	j := lt.core.state.Job(le.job)
	return j != nil && j.Lease.Unconfirmed && !le.confirmed && !le.clock.started
}

// mayReturn reports whether the job of an expired lease returns to the queue as unstarted. It does
// not once such losses have filled its history, because it may be killing its workers.
func (lt *leaseTable) mayReturn(le *lease) bool {
	if !lt.unconfirmed(le) {
		return false
	}

	// The history never evicts the first attempt, and evicts releases before other outcomes. Only
	// the release of an expired lease has an error.
	j := lt.core.state.Job(le.job)
	attempts, retried := j.Attempts(), j.Metering().Retries.Last
	harmless := func(a engine.Attempt) bool {
		return a.Outcome == engine.AttemptReleased && (a.Error == "" || a.Started < retried)
	}
	return len(attempts) < engine.AttemptsKept || slices.ContainsFunc(attempts[1:], harmless)
}

// confirmStarts logs the starts that a report asks for. A repeated request is logged again, so that
// every confirmation waits for a commit.
func (lt *leaseTable) confirmStarts(c *Call, r *Report) {
	for _, leaseRef := range r.Starting {
		le := lt.get(leaseRef.JobID)
		if !le.validFor(lt.sessions.byID[r.Session], leaseRef.Token) ||
			slices.Contains(r.Recalls, leaseRef) || !lt.mayLogStart(lt.core.state.Job(le.job)) {
			continue // the answer to its extension says why, or the worker asks again
		}

		le.confirmed = true
		f := &engine.StartFact{ID: le.job, Token: le.token}
		lt.core.draft.add(f, factBytes, ref{call: c, item: extensionItem})
		r.Starts = append(r.Starts, leaseRef)
	}
}

// mayLogStart reports whether the log can take the start of a leased job. An unconfirmed lease shows
// that the cluster has the feature level, even if this leader has not heard of it yet.
func (lt *leaseTable) mayLogStart(j *engine.Job) bool {
	hasLevel := lt.core.cfg.Level >= cell.Level16 || j.Lease.Unconfirmed
	return hasLevel && j.Spec.Retry.AtMostOnce() && j.Lane.CheckLane(0) == nil
}

// lossError returns the error of an attempt whose lease was lost.
func (lt *leaseTable) lossError(le *lease) string {
	switch {
	case lt.unconfirmed(le):
		return lostOnceError(le.session, killerNote)
	case lt.runsOnce(le):
		return lostOnceError(le.session, onceNote)
	default:
		return le.session.lossError()
	}
}

// lostOnceError returns the error of a job that runs at most once and was lost with a worker.
func lostOnceError(s *session, note string) string {
	if s.exit != "" {
		return fmt.Sprintf("worker lost: %q exited (%s); %s", s.worker, s.exit, note)
	}
	return fmt.Sprintf("worker lost: %q reported no outcome; %s", s.worker, note)
}

// failInterrupted turns a worker's release into a failure if it stopped the handler of a job that
// runs at most once, as at the end of a drain.
func (lt *leaseTable) failInterrupted(le *lease, o *Outcome) {
	started := o.RunTime > 0 || le.clock.started
	if o.Kind != engine.OutcomeRelease || o.Postponed || !started || !lt.runsOnce(le) {
		return
	}

	o.Kind = engine.OutcomeFailure
	o.Error = fmt.Sprintf("worker lost: %q stopped the handler; %s", le.session.worker, onceNote)
}

// noteInvalidOutcomes records that a worker has had leases although their outcomes do not count.
func (lt *leaseTable) noteInvalidOutcomes(r *Report) {
	for _, leaseRef := range r.Invalid {
		if le := lt.get(leaseRef.JobID); le != nil && le.token == leaseRef.Token {
			le.mayHaveRun = true
		}
	}
}

// unlistedOutcome returns the outcome of a lease that its worker does not list. Usually the
// response with the lease was lost. But a worker also forgets a lease whose outcome was rejected.
func (lt *leaseTable) unlistedOutcome(le *lease) engine.OutcomeKind {
	mayHaveRun := le.mayHaveRun || le.clock.started || le.confirmed
	if mayHaveRun && !le.undelivered() && lt.runsOnce(le) && !lt.unconfirmed(le) {
		return engine.OutcomeLoss
	}
	return engine.OutcomeRelease
}

// mayRedeliver reports whether a repeated call may get a lease again. After a migration, a call can
// have the number of one that the source cell answered.
func mayRedeliver(le *lease, j *engine.Job) bool {
	return !j.Spec.Retry.AtMostOnce() || le.parted() || le.token.Epoch >= j.Lane.Epoch
}
