package engine

import "fmt"

// jobEvent is an input to the job state machine.
type jobEvent uint8

const (
	eventWake    jobEvent = iota // the not-before time or the back-off is over
	eventExpire                  // the deadline passed
	eventGrant                   // a worker leases it
	eventSucceed                 // the lease's outcomes
	eventFail
	eventFailFinally
	eventRelease
	eventLose
	eventPreempt
	eventQuarantine
	eventCancel
	eventRetry  // an operator or the tenant tries it again
	eventForget // its retention is over
	eventResume // the last lost lease resumes
	eventPost   // the receiver accepted the callback
	eventAbandonPost
	eventLoseTrack // a restore cannot tell whether it has run
	jobEvents      // how many there are
)

func (e jobEvent) String() string {
	names := [jobEvents]string{
		"wake", "expire", "grant", "succeed", "fail", "fail finally", "release", "lose", "preempt",
		"quarantine", "cancel", "retry", "forget", "resume",
		"post", "abandon the post", "fail after a restore",
	}
	if e >= jobEvents {
		return fmt.Sprintf("event(%d)", uint8(e))
	}
	return names[e]
}

// next returns the state after event e in state s, or false if e is not valid in s. After a failed,
// released or lost attempt, or a retry, waits selects Delayed instead of Ready. A preempted job
// never waits. eventForget returns the current state.
func next(s JobState, e jobEvent, waits bool) (JobState, bool) {
	again := Ready
	if waits {
		again = Delayed
	}

	switch s {
	case Delayed:
		return nextDelayed(e)
	case Ready:
		return nextWaiting(e, eventGrant, Leased)
	case Leased:
		return nextLeased(e, again)
	case Succeeded:
		return s, e == eventForget
	case Failed, Cancelled, Expired, Quarantined:
		switch e { //nolint:exhaustive // whatever is not named cannot happen, a new event included
		case eventRetry:
			return again, true
		case eventForget:
			return s, true
		default:
			return s, false
		}
	default:
		return s, false
	}
}

// nextDelayed is next for a delayed job. A callback is never leased, and ends from here.
func nextDelayed(e jobEvent) (JobState, bool) {
	switch e { //nolint:exhaustive // as in next
	case eventPost:
		return Succeeded, true
	case eventAbandonPost:
		return Failed, true
	default:
		return nextWaiting(e, eventWake, Ready)
	}
}

// nextWaiting is next for Delayed and Ready. The event forward leads to the state to.
func nextWaiting(e, forward jobEvent, to JobState) (JobState, bool) {
	switch e { //nolint:exhaustive // as in next
	case forward:
		return to, true
	case eventExpire:
		return Expired, true
	case eventCancel:
		return Cancelled, true
	case eventLoseTrack:
		return Failed, true
	case eventResume:
		return Leased, true
	default:
		return 0, false
	}
}

func nextLeased(e jobEvent, again JobState) (JobState, bool) {
	switch e { //nolint:exhaustive // as in next
	case eventSucceed:
		return Succeeded, true
	case eventFail, eventRelease, eventLose:
		return again, true
	case eventPreempt:
		return Ready, true // preemption is not the job's fault
	case eventFailFinally, eventLoseTrack:
		return Failed, true
	case eventQuarantine:
		return Quarantined, true
	case eventCancel:
		return Cancelled, true
	default:
		return Leased, false
	}
}

// changeState changes a job's state. The event must be valid in the current state. If the job
// is to run again, waits makes it Delayed instead of Ready.
func (s *State) changeState(j *Job, e jobEvent, waits bool) {
	s.touch(j)
	s.disarm(j)
	s.changeStateDisarmed(j, e, waits)
}

// changeStateDisarmed is changeState for a job whose timer has already been removed.
func (s *State) changeStateDisarmed(j *Job, e jobEvent, waits bool) {
	to, ok := next(j.State, e, waits)
	if !ok {
		panic(fmt.Sprintf("engine: %v, which is %v, cannot %v", j.ID, j.State, e))
	}

	switch ended := j.State.Ended(); {
	case ended == to.Ended(): // only the per-state counters change
		s.countState(j, -1)
		if !ended {
			j.Lane.operations.move(j.Spec.Operation, j.State, to)
		}
		j.State = to
		s.countState(j, 1)
	case ended: // a finished job is retried
		s.count(j, -1)
		j.State = to
		s.enterKeys(j, false)
		s.count(j, 1)
	default: // the job finishes
		s.count(j, -1)
		j.State = to
		s.leaveKeys(j)
		s.count(j, 1)
	}
	s.arm(j)
}

// end drops the references to the entry's memory. It reports whether any payload stays in the log.
func (a *applying) end() (stored bool) {
	stored = a.source.next > 0
	a.submitted = Job{}
	a.source = payloadSource{}
	return stored
}
