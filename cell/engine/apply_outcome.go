package engine

// applyOutcome ends an attempt. Only the first outcome of the current lease counts.
func (s *State) applyOutcome(f *OutcomeFact, a *Applied) Result {
	j, r := s.CheckOutcome(f)
	if r.Err != nil || r.Duplicate {
		return r
	}

	s.touch(j)
	s.settleAttempt(j, f)
	s.recordOutcome(j, f)
	if f.Carryover != nil {
		s.setCarryover(j, *f.Carryover)
	}

	s.endOrRequeue(j, f, a)
	j.LastOutcome = f.Kind
	return resultFor(j)
}

// CheckOutcome returns the outcome's job, or nil, and its result. A result that is neither an error
// nor a duplicate means that Apply would accept the outcome.
func (s *State) CheckOutcome(f *OutcomeFact) (*Job, Result) {
	j := s.Job(f.ID)
	if j == nil {
		return nil, Result{JobID: f.ID, Err: ErrJobUnknown}
	}

	r := resultFor(j)
	r.Err = j.Lane.CheckLane(f.Epoch)
	if r.Err != nil {
		return j, r
	}

	switch {
	case j.Lease.Token != f.Token || j.Attempt == 0:
		r.Err = ErrLeaseStale
	case j.State == Leased: // the lease's first outcome
	case j.LastOutcome == f.Kind && f.Kind != OutcomeNone:
		r.Duplicate = true
	default:
		r.Err = ErrLeaseStale
	}
	return j, r
}

// settleAttempt charges an attempt's actual cost and updates the estimate of its operation.
func (s *State) settleAttempt(j *Job, f *OutcomeFact) {
	s.charge(j, f.Charged)
	s.meterOutcome(j, f)
	j.Ran = max(f.Ran, 0)

	if f.Teaches() && !j.Lease.Private {
		s.learn(j.Lane.Tenant, j.Spec.Operation, f.Charged)
		s.settleUsage(j, f.Charged)
	}
}

// endOrRequeue moves a job to the state that its outcome and its retry policy call for.
func (s *State) endOrRequeue(j *Job, f *OutcomeFact, a *Applied) {
	d := s.Decision(j, f)
	j.Failed = d.Strikes.Failures
	j.Crashes = d.Strikes.Crashes
	if f.Kind == OutcomeLoss || f.Kind == OutcomeCrash {
		j.Lost++
	}

	switch d.State {
	case Succeeded:
		s.setResult(j, f.Result)
		s.end(j, eventSucceed, a)
	case Failed:
		s.end(j, eventFailFinally, a)
	case Quarantined:
		s.end(j, eventQuarantine, a)
	case Cancelled:
		s.replace(j, j.Spec.Links.ReplacedBy, a)
	case Ready:
		s.requeue(j, f)
	case Delayed, Leased, Expired:
		panic("engine: an outcome cannot leave a job " + d.State.String())
	}
}

// requeue ends the lease of a job that will run again.
func (s *State) requeue(j *Job, f *OutcomeFact) {
	e, wakeAt := eventFail, f.WakeAt
	switch f.Kind {
	case OutcomeRelease:
		e = eventRelease
	case OutcomeLoss, OutcomeCrash:
		e = eventLose
	case OutcomePreempt:
		e, wakeAt = eventPreempt, 0
	case OutcomeFailure, OutcomeFatal, OutcomeSuccess, OutcomeNone:
	}

	s.touch(j)
	s.disarm(j)
	j.WakeAt = wakeAt
	s.changeStateDisarmed(j, e, wakeAt > s.time)
}

// applyCancel ends an unfinished job. A running attempt is charged up to now.
func (s *State) applyCancel(f *CancelFact, a *Applied) Result {
	j := s.JobOf(f.Tenant, f.ID)
	if j == nil {
		return Result{JobID: f.ID, Err: ErrJobUnknown}
	}
	if err := j.Lane.CheckLane(f.Epoch); err != nil {
		return rejectionFor(j, err)
	}
	if j.State.Ended() {
		return Result{JobID: j.ID, State: j.State, Duplicate: true}
	}

	s.touch(j)
	if j.State == Leased {
		s.charge(j, f.Charged)
		s.recordAttempt(j, j.lastAttempt(AttemptCancelled, s.time.Sub(j.LeasedAt)))
	}
	s.end(j, eventCancel, a)
	return resultFor(j)
}
