package engine

// applyGrant leases a ready job to a worker and charges its estimated cost.
func (s *State) applyGrant(f *GrantFact) Result {
	j := s.Job(f.ID)
	if j == nil {
		return Result{JobID: f.ID, Err: ErrJobUnknown}
	}
	if err := j.Lane.CheckLane(0); err != nil {
		return rejectionFor(j, err)
	}
	if f.Resume {
		return s.resume(j, f.Lease.Token)
	}
	if _, ok := next(j.State, eventGrant, false); !ok {
		return rejectionFor(j, &StateError{JobID: j.ID, State: j.State, Asked: eventGrant.String()})
	}

	s.changeState(j, eventGrant, false)
	s.beginAttempt(j, &f.Lease)

	s.charge(j, f.Lease.Charged)
	s.recordStart(j.Lane.Tenant)
	s.spendBudgets(j, f.Units)
	if l := j.Lane; l.Epoch != 0 {
		s.touchLane(l)
		l.Granted++
	}
	return resultFor(j)
}

// beginAttempt gives a job its next lease, with nothing charged yet. The epoch and attempt in the
// token let the cell reject the outcomes of all earlier leases.
func (s *State) beginAttempt(j *Job, lease *Lease) {
	s.ownProgress(j)
	j.Attempt++
	j.LeasedAt = s.time
	j.LastOutcome = OutcomeNone
	j.setQuotaCharge(quotaCharge{held: j.quotaCharge().held})

	j.Lease = *lease
	j.Lease.Charged = 0
	j.Lease.Token.Epoch = max(j.Lane.Tenant.Policy.Epoch, j.Lane.Epoch)
	j.Lease.Token.Attempt = j.Attempt
}

// Resumes reports whether the lost lease t can be resumed, which requires that the job has not been
// granted since.
func (j *Job) Resumes(t Token) bool {
	_, waits := next(j.State, eventResume, false)
	return waits && j.Attempt > 0 && j.Lease.Token == t &&
		(j.LastOutcome == OutcomeLoss || j.LastOutcome == OutcomeCrash)
}

// resume undoes the loss of a lease.
func (s *State) resume(j *Job, t Token) Result {
	if !j.Resumes(t) {
		return rejectionFor(j, ErrLeaseStale)
	}

	s.changeState(j, eventResume, false)
	s.unrecordLoss(j)
	j.Lost--
	if j.LastOutcome == OutcomeCrash {
		j.Crashes--
	}
	j.LastOutcome = OutcomeNone
	return resultFor(j)
}
