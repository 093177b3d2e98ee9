package leader

import (
	"cmp"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// This file answers a worker's requests to extend its leases.
//
// An extension is not logged. If 9,000 running jobs were each extended every 3 seconds, that would
// be 3,000 facts a second, and a new leader renews every lease in full anyway.
//
// The cell cannot call a worker, so the response also carries its orders about a running job:
//
//	Cancels     stop the handler, because the lease is over
//	Recalls     release the job if it has not started
//	Yields      save a checkpoint and release the slot
//	Elsewhere   keep running; the gateway extends the lease in the cell that now has the lane

// answerExtensions answers the report's requests to extend leases.
func (wf *workforce) answerExtensions(r *Report) {
	s := wf.sessions.byID[r.Session]
	if s != nil {
		s.seen = wf.core.draft.now
		wf.sessions.notePulse(s)
	}

	for _, leaseRef := range r.Extensions {
		wf.answerExtension(r, s, leaseRef)
	}

	// This comes last, because the extensions show which hung handlers are still running.
	if s != nil {
		wf.sessions.forgetHung(s, r.Outcomes)
	}
}

// answerExtension extends a lease, redirects its worker to the cell that the lane has moved to, or
// tells the worker to stop. s is nil if the worker's session is unknown.
func (wf *workforce) answerExtension(r *Report, s *session, leaseRef LeaseRef) {
	le := wf.leases.get(leaseRef.JobID)
	if le.validFor(s, leaseRef.Token) {
		wf.extendRunning(r, le, leaseRef)
		return
	}

	// A migration must not interrupt a running job.
	current := le.inSession(s) && le.token == leaseRef.Token
	parted := le.inSession(s) && le.parted()
	if (current && parted) || wf.ownedElsewhere(r.Session.Tenant, leaseRef) {
		if parted {
			wf.leases.extend(le) // the job still occupies a slot here
		}
		r.Elsewhere = append(r.Elsewhere, leaseRef)
		return
	}

	// The worker gets an expired lease back if no other worker has had the job since.
	if wf.leases.resume(r.Session.Tenant, leaseRef, attemptRunning) {
		return
	}

	// The lease is over, but its handler still occupies a slot; see workforce_leases_stopping.go.
	if current {
		wf.leases.extendStopping(le)
	} else {
		wf.leases.adoptCancelled(r.Session, leaseRef)
	}
	if s != nil {
		wf.leases.noteHung(s, leaseRef)
	}

	wf.outcomes.countLate(r, leaseRef, r.Used[leaseRef])
	r.Cancels = append(r.Cancels, leaseRef)
}

// extendRunning extends a valid lease and records its handler's status. It recalls a job that the
// worker should no longer start.
func (wf *workforce) extendRunning(r *Report, le *lease, leaseRef LeaseRef) {
	handler := r.Handlers[leaseRef]
	wf.leases.timeHandler(le, handler.Unstarted)
	wf.leases.extend(le)

	// A running handler is evidence that the job does not kill its worker. After a while, it also
	// shows that the worker really has the operation.
	if !handler.Unstarted {
		wf.probations.noteAlive(le, false)
		if ran := wf.core.draft.now.Sub(le.clock.from); ran >= provenAfter {
			wf.leases.noteProven(le, wf.core.state.Job(le.job))
		}
	}

	wf.outcomes.spendRunning(le, r.Used[leaseRef])
	wf.outcomes.countRunning(le, r.Used[leaseRef])
	wf.noteYield(r, le, handler.CanYield)
	le.noteProgress(handler.Progress, handler.Stepped)
	wf.leases.holdLog(le, cmp.Or(handler.Log, le.log))

	// A prefetched job may be waiting for a slot that will never be free.
	behindHungHandler := le.began == 0 && le.session.hasStuckHandler()
	superseded := handler.Unstarted && wf.core.state.Job(le.job).Superseded()
	if wf.paused(le) || behindHungHandler || superseded {
		r.Recalls = append(r.Recalls, leaseRef)
	}
}

// noteYield tells the scheduler whether an extended lease can yield, and passes on any request to
// do so.
func (wf *workforce) noteYield(r *Report, le *lease, handlerCanYield bool) {
	leaseRef := LeaseRef{JobID: le.job, Token: le.token}

	var canYield, budgetSpent bool
	if handlerCanYield {
		// A job with a deadline is never asked, because its submitter needs the result
		// soon. A fenced lane could not log the release.
		j := wf.core.state.Job(le.job)
		mayBeAsked := j.Spec.Deadline == 0 && !le.frozen()

		// A budget cannot wait for the first checkpoint, which comes with this extension.
		used := r.Used[leaseRef]
		budgetSpent = mayBeAsked && used != nil &&
			wf.core.sched.Budgets().Spent(wf.core.draft.entry.Time, le.job, used)

		canYield = mayBeAsked && j.Checkpoint().Kind != engine.PayloadNone
	}

	slotWanted := wf.core.sched.Yields().CanYield(le.job, canYield)

	// A trial begins only when the worker's other jobs have left.
	s := le.session
	delaysTrial := canYield && s.awaitsTrial() && s.setAside && le != s.trial

	if budgetSpent || slotWanted || delaysTrial {
		r.Yields = append(r.Yields, leaseRef)
	}
}

// paused reports whether an operator has paused a leased job.
func (wf *workforce) paused(le *lease) bool {
	lane := le.laneState.lane

	pauses := wf.core.state.Tenant(lane.Tenant).Policy.Pauses
	if pauses == "" {
		return false // the usual case needs no lookup of the job
	}

	_, paused := pauses.Of(lane.Class, wf.core.state.Job(le.job).Spec.Operation)
	return paused
}

// ownedElsewhere reports whether a lease belongs to a lane that another cell owns. workerTenant is
// empty for a platform worker.
func (wf *workforce) ownedElsewhere(workerTenant cell.TenantID, leaseRef LeaseRef) bool {
	j := wf.core.state.Job(leaseRef.JobID)
	if j == nil {
		return false
	}

	laneIsElsewhere := !ownsLeases(j.Lane.Mode) && !j.Lane.Erased()

	// A tenant's own worker must not learn that another tenant's job exists.
	mayKnow := workerTenant == "" || workerTenant == j.Lane.ID.Tenant
	return laneIsElsewhere && mayKnow
}
