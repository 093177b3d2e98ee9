package leader

import (
	"errors"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
)

// sealOutcome validates the outcome of an attempt, decides what becomes of the job, and logs both.
func (l *Leader) sealOutcome(c *Call, r *Report, o *Outcome) {
	le := l.leases.get(o.JobID)
	if le != nil && le.token != o.Token {
		le = nil
	}
	if le != nil {
		c.freed[le.laneState.lane.Class.Index()]++
		l.failInterrupted(le, o)
		le.mayHaveRun = le.mayHaveRun || o.Kind != engine.OutcomeRelease
	}

	f := l.outcomeFact(r, o)
	j, result := l.checkOutcome(r, le, f)
	if result.Err != nil || result.Duplicate {
		// The outcome does not count, but it may show that a revoked lease's handler has stopped.
		awaited := le != nil && le.revoked() && le.session.id.Tenant == r.Session.Tenant
		if awaited && !lingers(j, f) {
			l.spendRunning(le, o.Used)
			l.end(le)
		}
		l.addLateLog(j, o)
		r.Results[r.next] = result
		return
	}

	if o.Checkpoint.Kind != engine.PayloadNone && o.Kind != engine.OutcomeSuccess {
		_ = l.sealCheckpoint(c, le, o.Checkpoint) // without it, the job resumes from the one before
	}
	le.noteProgress(o.Progress, o.Stepped)
	if o.Kind != engine.OutcomeRelease {
		l.noteAlive(le, true)
	}

	decided := l.decide(le, j, f, o.Delay)
	f.Ran = l.ran(le, o)
	f.Used = o.Used
	if decided.RunsAgain() {
		f.WakeAt = l.wakeAt(j, o, decided.doublings)
	}

	l.draft.jobs[o.JobID] = struct{}{}
	l.draft.outcomes++
	l.finishAttempt(le, j, f, decided, l.unusedResources(le, o, decided))
	l.addOutcome(j, f, o.Log, ref{call: c, item: r.next})
}

// outcomeFact returns the part of an outcome's fact that needs no decision.
func (l *Leader) outcomeFact(r *Report, o *Outcome) *engine.OutcomeFact {
	f := &engine.OutcomeFact{
		ID: o.JobID, Token: o.Token, Kind: o.Kind, Result: o.Result, Error: o.Error,
		TimedOut: o.TimedOut,
	}
	if r.Epochs != (Epochs{}) {
		if j := l.state.Job(o.JobID); j != nil {
			f.Epoch = r.Epochs.of(j.Lane.ID.Class)
		}
	}
	return f
}

// checkOutcome returns the outcome's job, and an error or a duplicate if the outcome must not
// count. le is the lease with the outcome's token, or nil.
func (l *Leader) checkOutcome(
	r *Report, le *lease, f *engine.OutcomeFact,
) (*engine.Job, engine.Result) {
	j, result := l.state.CheckOutcome(f)

	fromOwner := le != nil && le.session.id.Tenant == r.Session.Tenant
	if result.Err == nil && !result.Duplicate && !fromOwner {
		result.Err = engine.ErrLeaseStale
	}

	laneWiped := le != nil && le.parted() && errors.Is(result.Err, engine.ErrJobUnknown)
	if laneWiped {
		result.Err = l.state.Lane(le.laneState.lane).CheckLane(0)
	}
	return j, result
}

// finishAttempt charges an attempt whose handler ran, ends its lease, and queues the job if it is
// ready again.
func (l *Leader) finishAttempt(
	le *lease, j *engine.Job, f *engine.OutcomeFact, decided decision, unused []cell.Resource,
) {
	f.Charged = l.costOf(le, f.Ran, f.Used, f.Kind.Teaches())
	receipt := l.sched.Finish(sched.Attempt{
		Job: j.ID, Cost: f.Charged, Ran: f.Ran, Used: f.Used, Unused: unused,
		Completed: f.Teaches(), Succeeded: f.Kind == engine.OutcomeSuccess,
		Retries: decided.doublings,
	})

	if !le.private && le.charged != f.Charged {
		le.charged = f.Charged
		l.chargedLane(le.laneState)
	}
	unitsChanged := receipt.Units != "" && receipt.Units != j.Metering().Units
	if unitsChanged || receipt.Learned != nil {
		l.logSpend(le, receipt.Units, receipt.Learned)
	}

	if lingers(j, f) {
		l.linger(le, lingerMax)
	} else {
		l.end(le)
	}
	l.measureEnd(j, le, outcomeOf(f.Kind), f.Ran)
	if f.CountsAsThrottled(decided.State) {
		l.measureThrottle(j)
	}

	if decided.RunsAgain() && f.WakeAt <= l.draft.entry.Time {
		l.queueAgain(j, decided)
	}
}

// settle charges an attempt that ends without a worker's outcome, and returns the charge.
func (l *Leader) settle(le *lease, ran time.Duration) cell.Cost {
	return l.setTotalCharge(le, l.costOf(le, ran, nil, false))
}

// ran returns the attempt's run time as the worker reports it, capped at the lease's age.
func (l *Leader) ran(le *lease, o *Outcome) time.Duration {
	elapsed := le.elapsed(l.draft.now)
	if o.RunTime <= 0 && o.Kind != engine.OutcomeRelease {
		return max(time.Microsecond, elapsed)
	}
	return min(max(0, o.RunTime), elapsed)
}

// wakeAt returns when a job may run again after an outcome.
func (l *Leader) wakeAt(j *engine.Job, o *Outcome, doublings int32) cell.Instant {
	switch {
	case o.Delay > 0 && o.Kind == engine.OutcomeFailure:
		return l.draft.entry.Time.Add(max(o.Delay, l.draft.jitter(backOffCeiling(j, doublings))))
	case o.Delay > 0:
		return l.draft.entry.Time.Add(o.Delay)
	case o.Kind == engine.OutcomeFailure:
		return l.draft.entry.Time.Add(l.backOff(j, doublings))
	default:
		return 0
	}
}
