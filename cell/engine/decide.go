package engine

// Decide is the only place that says whether a job runs again. The leader calls it with all that
// it knows about an attempt, and logs which failures are forgiven. Apply calls it with those
// answers, so the limits below are not part of the log's format. docs/develop/retries.md has the
// same rules as a table.

// New bytes in a checkpoint do not prove progress, and even real progress may never end. The
// failures and crashes that checkpoints clear are therefore limited to these multiples of what the
// job is allowed without them.
const (
	clearedMaxUnproven = 2
	clearedMaxProven   = 100
)

// Advance is the evidence that an attempt moved its job forward.
type Advance uint8

// The kinds of evidence, from the weakest to the strongest.
const (
	AdvanceNone      Advance = iota // the checkpoint is unchanged
	AdvanceUnproven                 // it changed, but the job may have started over
	AdvanceProven                   // it changed, and later attempts build on it
	AdvanceUnlimited                // it clears failures whatever their number: see State.Decision
)

// Throttling is the evidence that a failure was caused by the job's destination.
type Throttling uint8

// The kinds of evidence, from the weakest to the strongest.
const (
	ThrottlingNone   Throttling = iota
	ThrottlingPooled            // the destination rejects the jobs of all tenants taken together
	ThrottlingShared            // other tenants' rejections have paused or slowed a shared budget
	ThrottlingPaced             // the tenant's own rejections have paused or slowed the destination
	// ThrottlingAfterStep is a rejection that interrupts a job after it has completed a step. Like a
	// yield, it needs no other evidence and has no limit.
	ThrottlingAfterStep
)

// Ending describes how an attempt ended.
type Ending struct {
	Kind       OutcomeKind
	Advance    Advance
	Throttling Throttling
}

// Strikes counts the failures and crashes that are held against a job.
type Strikes struct{ Failures, Crashes int32 }

// Standing is a job's record before an attempt ends.
type Standing struct {
	// Strikes finish the job when either count reaches Limit. Cleared is the total that checkpoints
	// have removed from them.
	Strikes, Limit, Cleared Strikes
	// Superseded is set if a newer job replaced this one while it ran.
	Superseded bool
	// AtMostOnce is set if only a release lets the job run again.
	AtMostOnce bool
}

// Decision is the consequence of an attempt for its job.
type Decision struct {
	// State is the job's final state, or Ready if it runs again, which may be after a delay.
	State JobState
	// Strikes and Cleared replace those of the Standing.
	Strikes, Cleared Strikes
	// Clears is set if the earlier strikes were removed, and Forgiven if this failure adds none.
	Clears, Forgiven bool
}

// RunsAgain reports whether the job gets another attempt.
func (d Decision) RunsAgain() bool { return d.State == Ready }

// Decide returns what becomes of a job when one of its attempts ends.
func Decide(job Standing, e Ending) Decision {
	d := Decision{State: Ready, Strikes: job.Strikes, Cleared: job.Cleared}
	switch {
	case e.Throttling == ThrottlingAfterStep:
		d.Clears = true
		d.Strikes = Strikes{}
	case job.clearedBy(e.Advance):
		d.Clears = true
		d.Strikes = Strikes{}
		d.Cleared.Failures += job.Strikes.Failures
		d.Cleared.Crashes += job.Strikes.Crashes
	}

	switch e.Kind {
	case OutcomeSuccess:
		d.State = Succeeded
	case OutcomeFatal:
		d.Strikes.Failures++
		d.State = Failed
	case OutcomeFailure:
		d.Forgiven = job.forgives(e.Throttling, d.Clears)
		if !d.Forgiven {
			d.Strikes.Failures++
		}
		if d.Strikes.Failures >= job.Limit.Failures {
			d.State = Failed
		}
	case OutcomeCrash:
		d.Strikes.Crashes++
		if d.Strikes.Crashes >= job.Limit.Crashes {
			d.State = Quarantined
		}
	case OutcomeRelease, OutcomeLoss, OutcomePreempt: // not the job's fault
	case OutcomeNone:
		panic("engine: an outcome of no kind")
	}

	if d.RunsAgain() && job.AtMostOnce && e.Kind != OutcomeRelease {
		d.State = Failed
	}
	if d.RunsAgain() && job.Superseded {
		d.State = Cancelled
	}
	return d
}

// forgives reports whether a failure uses no attempt. cleared is set if the attempt's checkpoint has
// removed the earlier strikes.
func (s Standing) forgives(t Throttling, cleared bool) bool {
	if s.AtMostOnce {
		return false
	}

	// A job has one attempt because it must not run twice, which other tenants cannot change.
	mayRepeat := s.Limit.Failures > 1

	switch t {
	case ThrottlingPaced, ThrottlingAfterStep:
		return true
	case ThrottlingShared:
		return mayRepeat
	case ThrottlingPooled:
		// Each forgiven failure doubles the backoff. A job that gets by on its checkpoints must not
		// be slowed like that because of other tenants.
		return mayRepeat && !cleared
	case ThrottlingNone:
	}
	return false
}

// clearedBy reports whether an advance removes the job's strikes.
func (s Standing) clearedBy(a Advance) bool {
	var multiple int64
	switch a {
	case AdvanceNone:
		return false
	case AdvanceUnproven:
		multiple = clearedMaxUnproven
	case AdvanceProven:
		multiple = clearedMaxProven
	case AdvanceUnlimited:
		return true
	}

	fits := func(strikes, cleared, limit int32) bool {
		return strikes == 0 || int64(cleared)+int64(strikes) <= multiple*int64(limit)
	}
	return fits(s.Strikes.Failures, s.Cleared.Failures, s.Limit.Failures) &&
		fits(s.Strikes.Crashes, s.Cleared.Crashes, s.Limit.Crashes)
}

// Standing returns the job's record for [Decide].
func (s *State) Standing(j *Job) Standing {
	return Standing{
		Strikes:    Strikes{Failures: j.Failed, Crashes: j.Crashes},
		Limit:      Strikes{Failures: j.Spec.Retry.Attempts(), Crashes: s.limits.CrashesMax},
		Cleared:    j.Carryover().Cleared,
		Superseded: j.Superseded(),
		AtMostOnce: j.Spec.Retry.AtMostOnce(),
	}
}

// Decision returns the decision that a fact records for its job.
func (s *State) Decision(j *Job, f *OutcomeFact) Decision {
	e := Ending{Kind: f.Kind}
	if f.Progressed {
		e.Advance = AdvanceUnlimited
	}
	if f.Throttled {
		e.Throttling = ThrottlingPaced
	}
	return Decide(s.Standing(j), e)
}
