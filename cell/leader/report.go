package leader

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

func (l *Leader) sealReport(c *Call, r *Report, part int) sealResult {
	d := &l.draft
	if r.Results == nil {
		r.Results = make([]engine.Result, len(r.Outcomes))
		l.beginReport(r)
	}
	limit := d.bytes + part
	if !l.sealCheckpoints(c, r, limit) {
		return partly
	}
	for ; r.next < len(r.Outcomes); r.next++ {
		if d.bytes >= limit {
			return partly
		}
		o := &r.Outcomes[r.next]
		if d.busy(o.JobID) || o.Kind != engine.OutcomeRelease &&
			l.resume(r.Session.Tenant, LeaseRef{JobID: o.JobID, Token: o.Token}, true) {
			return deferred
		}
		l.sealOutcome(c, r, o)
	}
	if !l.requestJobs(c, r) {
		return deferred
	}
	d.reports = append(d.reports, c)
	return sealed
}

// reportsInFlightMax is the number of a session's latest reports that may still be outstanding.
// They can arrive in any order.
const reportsInFlightMax = 8

// requestJobs registers a report's request for jobs. A repeated report gets the leases of its lost
// response again. requestJobs returns false if the report repeats one in this entry and must wait.
func (l *Leader) requestJobs(c *Call, r *Report) bool {
	s := l.sessions[r.Session]
	c.session, c.left = s, 0
	if s == nil {
		return true
	}
	l.setAsking(s, r.Want > 0)
	if s.leaving {
		l.shrink(s)
		return true
	}
	same := func(x *Call) bool { return x.session == s && x.Report.Sequence == r.Sequence }
	switch {
	case r.Sequence <= 0:
	case r.Sequence > s.reportSeq:
		s.reportSeq = r.Sequence
	case r.Sequence <= s.reportSeq-reportsInFlightMax:
		return true // the sender is no longer waiting for it
	case slices.ContainsFunc(l.draft.reports, same):
		return false
	default:
		r.Leases = l.redelivered(s, engine.ChannelReport, r.Sequence)
	}
	c.left = r.Want - len(r.Leases)
	if c.left > 0 && (s.offered || s.private()) {
		l.draft.asking = append(l.draft.asking, c)
	}
	return true
}

// beginReport extends the leases that the report names.
func (l *Leader) beginReport(r *Report) {
	s := l.sessions[r.Session]
	if s != nil {
		s.seen = l.draft.now
		defer l.forgetHung(s, r.Outcomes)
	}
	for _, x := range r.Extensions {
		le := l.leases.get(x.JobID)
		if le != nil && le.token == (engine.Token{}) {
			le = nil // the grant has not committed, so the state may not have its job yet
		}
		switch {
		case le != nil && le.token == x.Token && le.session == s && !le.revoked:
			h := r.Handlers[x]
			l.timeHandler(le, h.Unstarted)
			l.extend(le)
			l.spendRunning(le, r.Used[x])
			l.noteYield(r, le, h.CanYield)
			le.noteProgress(h.Progress, h.Stepped)
			le.holdLog(cmp.Or(h.Log, le.log))
			if l.paused(le) || le.began == 0 && s.hungSlots() > 0 ||
				h.Unstarted && l.state.Job(le.job).Superseded() {
				r.Recalls = append(r.Recalls, x)
			}
		case le != nil && le.parted && le.token == x.Token && le.session == s, l.elsewhere(r.Session.Tenant, x):
			if le != nil && le.parted && le.session == s {
				l.extend(le) // keep its capacity held
			}
			r.Elsewhere = append(r.Elsewhere, x)
		case l.resume(r.Session.Tenant, x, false):
		default:
			if le != nil && le.token == x.Token && le.session == s {
				l.extendStopping(le)
			}
			if s != nil {
				l.noteHung(s, x)
			}
			r.Cancels = append(r.Cancels, x)
		}
	}
}

// noteProgress records what a handler says about its progress, which may be nil.
func (le *lease) noteProgress(progress *cell.Progress, stepped bool) {
	le.progress = cmp.Or(progress, le.progress)
	le.stepped = le.stepped || stepped
}

// Progress returns what the running attempt of a job last reported to this leader, or nil.
func (l *Leader) Progress(id cell.JobID) *cell.Progress {
	if le := l.leases.get(id); le != nil && !le.revoked {
		return le.progress
	}
	return nil
}

func (l *Leader) sealOutcome(c *Call, r *Report, o *Outcome) {
	d := &l.draft
	f := &engine.OutcomeFact{
		ID: o.JobID, Token: o.Token, Kind: o.Kind, Result: o.Result, Error: o.Error,
		TimedOut: o.TimedOut,
	}
	if r.Epochs != (Epochs{}) {
		if j := l.state.Job(o.JobID); j != nil {
			f.Epoch = r.Epochs.of(j.Lane.ID.Class)
		}
	}
	le := l.leases.get(o.JobID)
	if le != nil && le.token != o.Token {
		le = nil
	}
	j, pre := l.state.CheckOutcome(f)
	if pre.Err == nil && !pre.Duplicate && (le == nil || le.session.id.Tenant != r.Session.Tenant) {
		pre.Err = engine.ErrLeaseStale // the lease belongs to another worker
	}
	if le != nil && le.parted && errors.Is(pre.Err, engine.ErrJobUnknown) { // its lane was wiped
		pre.Err = l.state.Lane(le.laneState.lane).CheckLane(0)
	}
	if pre.Err != nil || pre.Duplicate {
		if le != nil && le.revoked && le.session.id.Tenant == r.Session.Tenant &&
			!lingers(j, f) {
			l.spendRunning(le, o.Used)
			l.end(le) // the worker has stopped
		}
		l.addLateLog(j, o)
		r.Results[r.next] = pre
		return
	}
	if o.Checkpoint.Kind != engine.PayloadNone && o.Kind != engine.OutcomeSuccess {
		_ = l.sealCheckpoint(c, le, o.Checkpoint) // without it, the job resumes from the one before
	}
	le.noteProgress(o.Progress, o.Stepped)

	decided := l.decide(le, j, f, o.Delay)
	f.Ran, f.Used = l.ran(le, o), o.Used
	if decided.RunsAgain() {
		f.WakeAt = l.wakeAt(j, o, decided.doublings)
	}
	d.jobs[o.JobID] = struct{}{}
	d.outcomes++
	l.finishAttempt(le, j, f, decided, l.unusedResources(le, o, decided))
	l.addOutcome(j, f, o.Log, ref{call: c, item: r.next})
}

// finishAttempt charges an attempt whose handler ran, ends its lease, and queues the job if it is
// ready again.
func (l *Leader) finishAttempt(
	le *lease, j *engine.Job, f *engine.OutcomeFact, decided decision, unused []cell.Resource,
) {
	f.Charged = l.settle(le, f.Ran, f.Used, f.Kind.Teaches())
	l.spendEnded(j, le, f, unused)
	if f.Teaches() && !le.private {
		l.sched.Observe(j.Lane.ID.Tenant, j.Spec.Operation, f.Charged)
		l.sched.Ran(j.ID, f.Ran)
	}
	if lingers(j, f) {
		l.linger(le, lingerMax)
	} else {
		l.end(le)
	}
	l.measureEnd(j, le, outcomeOf(f.Kind), f.Ran)
	if decided.RunsAgain() && f.WakeAt <= l.draft.entry.Time {
		l.queueAgain(j, decided)
	}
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

// closeReport completes a report whose outcomes are all handled, adding the other leases that the
// worker must stop.
func (l *Leader) closeReport(c *Call) {
	s, r := c.session, c.Report
	if s == nil || s.revoked == 0 {
		return
	}
	named := make(map[LeaseRef]struct{}, len(r.Cancels))
	for _, x := range r.Cancels {
		named[x] = struct{}{}
	}
	for _, le := range s.held {
		x := LeaseRef{JobID: le.job, Token: le.token}
		if _, ok := named[x]; le.revoked && !le.parted && !ok {
			r.Cancels = append(r.Cancels, x)
		}
	}
}
