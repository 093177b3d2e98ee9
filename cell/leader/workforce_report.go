package leader

import (
	"slices"

	"github.com/fairlead/fairlead/cell/engine"
)

// This file handles a worker's report. One report does all that a busy worker needs: it extends the
// leases of running jobs, delivers the outcomes of finished ones, and asks for more.
//
// Suppose that a worker with 8 slots has finished 3 jobs. Its report number 41 has 5 extensions and
// 3 outcomes, and asks for 3 jobs. The extensions only reset clocks in the leader's memory
// (workforce_report_extend.go). The outcomes become facts (workforce_outcomes.go), and the same
// entry grants 3 jobs for the slots that they free (workforce_grant.go).
//
// If the response is lost, the worker sends report 41 again. Its outcomes are then duplicates. Its
// request must not get 3 further jobs, while the first 3 wait for their leases to expire. The
// leader recognizes the number, and returns the same 3 leases.

// sealReport adds a worker's report to the entry: extensions, checkpoints, outcomes, and then its
// request for more jobs. After about part bytes it stops, and a later call continues from there.
func (wf *workforce) sealReport(c *Call, r *Report, part int) sealResult {
	d := &wf.core.draft
	if firstTurn := r.Results == nil; firstTurn {
		wf.beginReport(r)
		wf.leases.confirmStarts(c, r)
	}

	bytesMax := d.bytes + part
	if !wf.outcomes.sealCheckpoints(c, r, bytesMax) {
		return partly
	}

	for ; r.next < len(r.Outcomes); r.next++ {
		if d.bytes >= bytesMax {
			return partly
		}

		// The state cannot check an outcome while another fact in this entry affects its job.
		o := &r.Outcomes[r.next]
		if d.busy(o.JobID) || (o.Wait != nil && wf.outcomes.waitDepends(o)) {
			return deferred
		}

		// The lease may have expired while the worker was unreachable. Resuming it saves running
		// the job again, but must commit first. A plain release has no work to save.
		leaseRef := LeaseRef{JobID: o.JobID, Token: o.Token}
		didWork := o.Kind != engine.OutcomeRelease || o.Wait != nil
		if didWork && wf.leases.resume(r.Session.Tenant, leaseRef, attemptEnded) {
			return deferred
		}

		wf.outcomes.seal(c, r, o)
	}

	if !wf.requestJobs(c, r) {
		return deferred
	}

	d.reports = append(d.reports, c)
	return sealed
}

// beginReport handles the parts of a report that must not wait for space in an entry, since the
// clocks of its leases keep running.
func (wf *workforce) beginReport(r *Report) {
	r.Results = make([]engine.Result, len(r.Outcomes))
	wf.leases.noteInvalidOutcomes(r)
	wf.leases.takeBack(r.Undelivered)

	if workerExited := r.ExitCause != ""; workerExited {
		wf.noteExit(r.Session, r.ExitCause)
	} else {
		wf.answerExtensions(r)
	}
}

// reportsInFlightMax is the number of a session's latest reports that may still be outstanding.
// They can arrive in any order.
const reportsInFlightMax = 8

// requestJobs registers a report's request for jobs. A repeated report gets the leases of its lost
// response again. requestJobs returns false if the report repeats one in this entry and must wait.
func (wf *workforce) requestJobs(c *Call, r *Report) bool {
	d := &wf.core.draft

	// A report does not list the worker's operations, so an unknown session gets no jobs.
	s := wf.sessions.byID[r.Session]
	c.session = s
	c.left = 0
	if s == nil {
		return true
	}

	wantsJobs := r.Want > 0
	s.honorsLimit = s.honorsLimit || r.HonorsLimit
	wf.sessions.setAsking(s, wantsJobs)

	// A worker that is shutting down does not refill its slots, so they stop counting as capacity.
	if s.leaving {
		wf.sessions.shrink(s)
		return true
	}

	isSameReport := func(other *Call) bool {
		return other.session == s && other.Report.Sequence == r.Sequence
	}
	switch {
	case r.Sequence <= 0:
		// The worker does not number its reports, so a repeated one cannot be recognized.
	case r.Sequence > s.reportSeq:
		s.reportSeq = r.Sequence
	case r.Sequence <= s.reportSeq-reportsInFlightMax:
		return true // the sender is no longer waiting for it
	case slices.ContainsFunc(d.reports, isSameReport):
		return false // the original's grants are not committed yet
	default:
		// The report is repeated, or a later one has overtaken it and there are no such leases.
		r.Leases = wf.leases.redelivered(s, engine.ChannelReport, r.Sequence)
	}

	c.left = r.Want - len(r.Leases)
	mayGetJobs := s.offered || s.private()
	if c.left > 0 && mayGetJobs {
		d.asking = append(d.asking, c)
	}
	return true
}

// closeReport completes a report whose outcomes are all handled. It adds the revoked leases that
// the report did not mention, so that a cancellation need not wait for the lease's next extension.
func (wf *workforce) closeReport(c *Call) {
	s := c.session
	if s == nil || s.revoked == 0 {
		return
	}

	r := c.Report
	listed := make(map[LeaseRef]struct{}, len(r.Cancels))
	for _, leaseRef := range r.Cancels {
		listed[leaseRef] = struct{}{}
	}

	for _, le := range s.leases {
		leaseRef := LeaseRef{JobID: le.job, Token: le.token}
		_, alreadyListed := listed[leaseRef]

		// A parted lease is revoked only in this cell. Its job continues under another.
		mustStop := le.revoked() && !le.parted()
		if mustStop && !alreadyListed {
			r.Cancels = append(r.Cancels, leaseRef)
		}
	}
}

// noteExit ends the leases of a worker whose supervisor has seen it exit. They expire at once, and
// count as they would have later: as losses, or as a crash of a job that was on trial.
func (wf *workforce) noteExit(id SessionID, cause string) {
	s := wf.sessions.byID[id]
	if s == nil {
		return
	}

	s.exit = cause
	if s.poll != nil {
		wf.polls.close(s.poll) // it must not get the jobs that are about to be requeued
	}

	for _, le := range s.leases {
		// A fenced lane could not log the loss.
		if !le.frozen() {
			wf.leases.expireAfter(le, 0)
		}
	}
}

// reportDependent reports whether the answer to a report may depend on the entry in flight. Such a
// report cannot be sealed ahead.
func (wf *workforce) reportDependent(r *Report) bool {
	// A repeated report would be given grants that are not committed yet.
	s := wf.sessions.byID[r.Session]
	mayBeRepeated := s != nil && r.Sequence > 0 && r.Sequence <= s.reportSeq
	if mayBeRepeated || len(r.Checkpoints) > 0 || len(r.Starting) > 0 {
		return true
	}

	// A lease that the leader does not have may need to be resumed, which depends on the state.
	for i := r.next; i < len(r.Outcomes); i++ {
		o := &r.Outcomes[i]
		hasCheckpoint := o.Checkpoint.Kind != engine.PayloadNone
		if wf.leases.get(o.JobID) == nil || hasCheckpoint || o.Wait != nil {
			return true
		}
	}

	if extensionsAnswered := r.Results != nil; extensionsAnswered {
		return false
	}
	return slices.ContainsFunc(r.Extensions, func(leaseRef LeaseRef) bool {
		return wf.leases.get(leaseRef.JobID) == nil
	})
}
