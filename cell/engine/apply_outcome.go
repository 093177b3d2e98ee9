package engine

// This file decides whether a worker's outcome counts, and ends the attempt if it does.
//
// A job can run more than once, and a worker can report more than once, but each attempt has only
// one outcome that counts. Suppose that a worker leases job 17 as attempt 1 and then stalls. Its
// lease expires, and a second worker gets attempt 2, with a new token.
//
//	the first worker reports success    ErrLeaseStale, since its token is no longer the job's
//	the second worker reports success   accepted
//	the second worker repeats that      a duplicate, which changes nothing
//
// During a migration two cells have job 17, with the same token, so the token cannot choose between
// them. CheckOutcome therefore checks the lane first. Only an open lane accepts an outcome, and
// modes.go explains why the lane is open in at most one cell.

// applyOutcome ends an attempt. Only the first outcome of the current lease counts.
func (s *State) applyOutcome(f *OutcomeFact, a *Applied) Result {
	j, result := s.CheckOutcome(f)
	if result.Err != nil || result.Duplicate {
		return result
	}

	s.touch(j)
	s.settleAttempt(j, f)
	s.recordOutcome(j, f)
	if f.Carryover != nil {
		s.setCarryover(j, *f.Carryover)
	}

	s.endOrRequeue(j, f, a)

	// The token stays with the job, so that it and this kind identify a repeated report.
	j.LastOutcome = f.Kind
	return resultFor(j)
}

// CheckOutcome returns the outcome's job, or nil, and its result. A result that is neither an error
// nor a duplicate means that Apply would accept the outcome. The leader asks before it logs one.
func (s *State) CheckOutcome(f *OutcomeFact) (*Job, Result) {
	j := s.Job(f.ID)
	if j == nil {
		return nil, Result{JobID: f.ID, Err: ErrJobUnknown}
	}

	// Unless the lane is open, the job here is only a copy, and another cell may be ahead of it.
	if err := j.Lane.CheckLane(f.Epoch); err != nil {
		return j, rejectionFor(j, err)
	}

	// A job that was never leased has the zero token, which must not match.
	isLatestLease := j.Lease.Token == f.Token && j.Attempt != 0
	if !isLatestLease {
		return j, rejectionFor(j, ErrLeaseStale)
	}

	if j.State == Leased {
		return j, resultFor(j)
	}

	// The attempt is over. Either this outcome ended it and the worker missed the response, or
	// something else did, such as a cancellation or the lease's expiry.
	repeated := j.LastOutcome == f.Kind && f.Kind != OutcomeNone
	if repeated {
		return j, Result{JobID: j.ID, State: j.State, Duplicate: true}
	}
	return j, rejectionFor(j, ErrLeaseStale)
}

// settleAttempt replaces the estimate that the grant charged with the attempt's actual cost, and
// updates the estimate of its operation.
func (s *State) settleAttempt(j *Job, f *OutcomeFact) {
	s.charge(j, f.Charged)
	s.meterOutcome(j, f)
	j.Ran = max(f.Ran, 0)

	// A private lease ran on the tenant's own worker, and used none of the platform's slots.
	if f.Teaches() && !j.Lease.Private {
		s.learn(j.Lane.Tenant, j.Spec.Operation, f.Charged)
		s.settleUsage(j, f.Charged)
	}
}

// endOrRequeue moves a job to the state that its outcome and its retry policy call for.
func (s *State) endOrRequeue(j *Job, f *OutcomeFact, a *Applied) {
	decision := s.Decision(j, f)

	j.Failed = decision.Strikes.Failures
	j.Crashes = decision.Strikes.Crashes
	if f.Kind == OutcomeLoss || f.Kind == OutcomeCrash {
		j.Lost++
	}

	switch decision.State {
	case Succeeded:
		s.setResult(j, f.Result)
		s.end(j, eventSucceed, a)
	case Failed:
		s.end(j, eventFailFinally, a)
	case Quarantined:
		s.end(j, eventQuarantine, a)
	case Cancelled:
		// It would run again, but a newer job with the same unique key does that work.
		s.replace(j, j.Spec.Links.ReplacedBy, a)
	case Ready:
		if f.Wait != nil {
			s.park(j, f, a)
		} else {
			s.requeue(j, f)
		}
	case Delayed, Leased, Expired:
		panic("engine: an outcome cannot leave a job " + decision.State.String())
	}
}

// requeue ends the lease of a job that will run again. The leader has chosen the time, because a
// back-off is random and every replica must use the same one.
func (s *State) requeue(j *Job, f *OutcomeFact) {
	event := eventFail
	wakeAt := f.WakeAt
	switch f.Kind {
	case OutcomeRelease:
		event = eventRelease
	case OutcomeLoss, OutcomeCrash:
		event = eventLose
	case OutcomePreempt:
		event = eventPreempt
		wakeAt = 0 // the job did nothing wrong, so it has no back-off
	case OutcomeFailure, OutcomeFatal, OutcomeSuccess, OutcomeNone:
	}

	s.touch(j)
	s.disarm(j)

	j.WakeAt, j.Continues = wakeAt, f.Continues
	delayed := wakeAt > s.time
	s.changeStateDisarmed(j, event, delayed)
}

// applyCancel ends an unfinished job. A running attempt is charged up to now, and the outcome that
// its worker reports later is stale.
func (s *State) applyCancel(f *CancelFact, a *Applied) Result {
	j := s.JobOf(f.Tenant, f.ID)
	if j == nil {
		return Result{JobID: f.ID, Err: ErrJobUnknown}
	}
	if err := j.Lane.CheckLane(f.Epoch); err != nil {
		return rejectionFor(j, err)
	}

	// A job that finished first keeps its state, which the caller sees in the result.
	if j.State.Ended() {
		return Result{JobID: j.ID, State: j.State, Duplicate: true}
	}

	event, outcome := eventCancel, AttemptCancelled
	if f.MayHaveRun {
		event, outcome = eventLoseTrack, AttemptLost
	}

	s.touch(j)
	if j.State == Leased {
		s.charge(j, f.Charged)
		s.recordAttempt(j, j.lastAttempt(outcome, s.time.Sub(j.LeasedAt)))
	}
	if f.MayHaveRun {
		s.ownProgress(j)
		s.setError(j, MayHaveRunError)
	}

	s.end(j, event, a)
	return resultFor(j)
}
