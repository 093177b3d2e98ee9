package engine

import "github.com/fairlead/fairlead/cell/tenancy"

// This file has the state machine's part of a hold, and of the restore that sets one.
//
// Suppose that the backup of 12:00 is restored at 12:10, and has a waiting job with a deadline of
// 12:05. The job may have succeeded at 12:01, so it must not expire before an operator has looked.
// A tenant on hold therefore leaves the heaps of timers, like a lane that is fenced.
//
// If that job runs at most once, it must not run either. The leader fails it with a CancelFact.

// MayHaveRunError is the error of an at-most-once job that a restore has failed.
const MayHaveRunError = "restored from a backup: the job runs at most once, and may have run " +
	"after the backup was taken"

// keepsTime reports whether the lane's timers fire, and its keys and job batches expire.
func (l *Lane) keepsTime() bool { return l.isOpen() && !l.Tenant.held }

// followHold stops or restarts the tenant's timers if its policy has gained or lost a hold.
func (s *State) followHold(t *Tenant) {
	_, held := t.Policy.Pauses.Hold()
	if held == t.held {
		return
	}

	t.held = held
	for _, l := range t.lanes {
		s.retime(l)
		s.rekey(l, l.keepsTime())
		s.placeDueQueues(l, l.isOpen())
	}
}

// isOnAgenda reports whether the lane's objects of a kind can be due. Schedules check for pauses
// themselves, and an operator needs bulk operations during a hold.
func (l *Lane) isOnAgenda(kind ObjectKind) bool {
	return l.isOpen() && (kind != ObjectBatch || !l.Tenant.held)
}

// MayHaveRun reports whether j runs at most once, came from the tenant's latest restore, and could
// have started before that restore.
func (s *State) MayHaveRun(j *Job) bool {
	r := j.Lane.Tenant.Policy.Restore
	if !j.Spec.Retry.AtMostOnce() || j.State.Ended() || j.IsPost() {
		return false
	}

	// A retry since the backup is a new decision to run the job.
	restored := max(j.Created, j.Metering().Retries.Last) <= r.Saved
	ruledOut := j.Spec.Links != nil && j.Spec.Links.RuledOut != ""
	lookups := predecessorLookupsMax
	return restored && !ruledOut && s.couldStart(j, r, &lookups)
}

// predecessorLookupsMax limits the search for a delayed job that another waits for. If the search
// finds none, the waiting job counts as one that may have run.
const predecessorLookupsMax = 2 * AfterHard

// couldStart reports whether an unfinished job was due before a restore, and so were the jobs that
// it waits for. A job batch is assumed to have finished.
func (s *State) couldStart(j *Job, r tenancy.Restore, lookups *int) bool {
	// A parked job may have been woken at any time.
	if !r.Covers(j.Created) || (j.State == Delayed && !j.Parked() && !r.Covers(j.WakeAt)) {
		return false
	}
	if !j.Blocked() {
		return true
	}

	isLater := func(other *Job) bool {
		*lookups--
		return *lookups >= 0 && other != nil && !other.State.Ended() &&
			!s.couldStart(other, r, lookups)
	}
	for _, d := range j.Spec.Links.Awaited {
		if d.Batch == "" && isLater(s.Job(d.Job)) {
			return false
		}
	}
	return !j.Behind() || !isLater(j.Lane.Head(j.Spec.Links.Sequence))
}
