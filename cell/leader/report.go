package leader

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// sealReport adds a worker's report to the entry: extensions, checkpoints, outcomes, and then its
// request for more jobs. After about part bytes it stops, and a later call continues from there.
func (l *Leader) sealReport(c *Call, r *Report, part int) sealResult {
	d := &l.draft
	if r.Results == nil {
		r.Results = make([]engine.Result, len(r.Outcomes))
		l.noteInvalidOutcomes(r)
		l.takeBack(r.Undelivered)
		if r.ExitCause != "" {
			l.noteExit(r.Session, r.ExitCause)
		} else {
			l.answerExtensions(r)
		}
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
		if d.busy(o.JobID) {
			return deferred // another fact in this entry affects the job
		}
		named := LeaseRef{JobID: o.JobID, Token: o.Token}
		if o.Kind != engine.OutcomeRelease && l.resume(r.Session.Tenant, named, attemptEnded) {
			return deferred // the resumed lease must commit first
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

	s.honorsLimit = s.honorsLimit || r.HonorsLimit
	l.setAsking(s, r.Want > 0)
	if r.Want > 0 {
		s.asked = l.draft.now
	}
	if s.leaving {
		l.shrink(s)
		return true
	}

	same := func(x *Call) bool { return x.session == s && x.Report.Sequence == r.Sequence }
	switch {
	case r.Sequence <= 0: // the worker does not number its reports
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

// answerExtensions answers the report's requests to extend leases.
func (l *Leader) answerExtensions(r *Report) {
	s := l.sessions[r.Session]
	if s != nil {
		s.seen = l.draft.now
		defer l.forgetHung(s, r.Outcomes)
	}

	for _, x := range r.Extensions {
		l.answerExtension(r, s, x)
	}
}

// answerExtension extends a lease, redirects its worker to the cell that the lane has moved to, or
// tells the worker to stop. s is nil if the worker's session is unknown.
func (l *Leader) answerExtension(r *Report, s *session, x LeaseRef) {
	le := l.leases.get(x.JobID)
	// Until a grant commits, it has no token, and the state may not have its job.
	inSession := le != nil && le.token != (engine.Token{}) && le.session == s
	current := inSession && le.token == x.Token

	switch {
	case current && !le.revoked():
		l.extendRunning(r, le, x)

	case current && le.parted(), l.elsewhere(r.Session.Tenant, x):
		if inSession && le.parted() {
			l.extend(le) // the job still occupies a slot here
		}
		r.Elsewhere = append(r.Elsewhere, x)

	case l.resume(r.Session.Tenant, x, attemptRunning):
	// The worker gets its lease back.

	default:
		if current {
			l.extendStopping(le)
		}
		if s != nil {
			l.noteHung(s, x)
		}
		r.Cancels = append(r.Cancels, x)
	}
}

// extendRunning extends a valid lease and records its handler's status. It recalls a job that the
// worker should no longer start.
func (l *Leader) extendRunning(r *Report, le *lease, x LeaseRef) {
	handler := r.Handlers[x]
	l.timeHandler(le, handler.Unstarted)
	l.extend(le)
	if !handler.Unstarted {
		l.noteAlive(le, false)
	}

	l.spendRunning(le, r.Used[x])
	l.noteYield(r, le, handler.CanYield)
	le.noteProgress(handler.Progress, handler.Stepped)
	l.holdLog(le, cmp.Or(handler.Log, le.log))

	behindHungHandler := le.began == 0 && le.session.hungSlots() > 0
	superseded := handler.Unstarted && l.state.Job(le.job).Superseded()
	if l.paused(le) || behindHungHandler || superseded {
		r.Recalls = append(r.Recalls, x)
	}
}

// noteProgress records what a handler says about its progress, which may be nil.
func (le *lease) noteProgress(progress *cell.Progress, stepped bool) {
	le.progress = cmp.Or(progress, le.progress)
	le.stepped = le.stepped || stepped
}

// Progress returns what the running attempt of a job last reported to this leader, or nil.
func (l *Leader) Progress(id cell.JobID) *cell.Progress {
	if le := l.leases.get(id); le != nil && !le.revoked() {
		return le.progress
	}
	return nil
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

	for _, le := range s.leases {
		x := LeaseRef{JobID: le.job, Token: le.token}
		if _, ok := named[x]; le.revoked() && !le.parted() && !ok {
			r.Cancels = append(r.Cancels, x)
		}
	}
}
