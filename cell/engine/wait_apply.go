package engine

import "slices"

// This file begins and ends waits.
//
// A parked job is delayed, and its timer is the wait's timeout. Whatever else ends the wait moves
// that timer to the present, so the job always becomes ready through fireTimer.
//
// Suppose that a person approves job 17 while its handler is still on the way to its wait. The
// wake-up is then stored in the job, and the wait uses it and ends at once. A wake-up never ends a
// wait for other jobs, because the handler would take them for finished.

// park ends the lease of a job whose handler has asked to wait.
func (s *State) park(j *Job, f *OutcomeFact, a *Applied) {
	w := Wait{Name: f.Wait.Name, For: f.Wait.For, Until: f.Wait.Until, Since: s.time}
	w.Pending = 1<<len(w.For) - 1
	s.closeChildren(j, w.For, a)
	s.evaluateWait(j.Lane, &w)

	s.touch(j)
	s.disarm(j)
	if m := j.Metering(); len(w.For) == 0 && m.woken != 0 {
		w.Result, m.woken = WaitWoken, 0
		j.setMetering(m)
	}

	var replaced []Dependency
	all := j.Waits()
	if i := slices.IndexFunc(all, func(old Wait) bool { return old.Name == w.Name }); i >= 0 {
		replaced = all[i].For
		all = slices.Delete(all, i, i+1)
	}

	s.setWaits(j, append(all, w), true)
	j.WakeAt, j.Continues = w.Until, f.Continues
	if w.Result != WaitPending {
		j.WakeAt = max(s.time, 1)
	}
	s.changeStateDisarmed(j, eventRelease, true)
	s.releaseDependencies(j.Lane, replaced)
}

// evaluateWait counts the dependencies of a wait that have finished.
func (s *State) evaluateWait(l *Lane, w *Wait) {
	for i, d := range w.Awaited {
		b, isBatch := l.Batch(d.Batch)
		switch other := s.Job(d.Job); {
		case isBatch:
			w.observeBatch(i, &b)
		case other != nil && other.Lane == l:
			w.observeJob(i, other.State)
		default: // it was evicted after the leader's check, and its success is not known
			w.observeJob(i, Failed)
		}
	}
}

func (w *Wait) observeJob(i int, state JobState) {
	switch {
	case state == Succeeded:
		w.finish(i, 1, 0)
	case state.Ended():
		w.finish(i, 0, 1)
	}
}

func (w *Wait) observeBatch(i int, b *Batch) {
	if b.Finished != 0 {
		w.finish(i, b.Count(Succeeded), b.Failures())
	}
}

// finish counts the jobs of one dependency.
func (w *Wait) finish(i int, succeeded, failed int64) {
	w.Succeeded += succeeded
	w.Failed += failed
	w.Pending &^= 1 << i
	if w.Pending == 0 {
		w.Result = WaitFinished
	}
}

// notifyParked tells the first jobs that are parked on a dependency that it has finished, and
// returns the amount of work done.
func (s *State) notifyParked(l *Lane, d Dependency, piece int, hear func(*Wait, int)) (work int) {
	for l.hasParked(d) && work < piece {
		j := l.numbered(l.waits[d].parked[0])
		work += j.waitList().dependencies()
		s.changeWait(j, func(w *Wait) { hear(w, slices.Index(w.For, d)) })
	}
	return work
}

// changeWait changes the wait of a parked job, and makes the job due if that ends the wait.
func (s *State) changeWait(j *Job, change func(*Wait)) {
	all := j.Waits()
	last := &all[len(all)-1]
	change(last)

	s.touch(j)
	s.disarm(j)
	s.setWaits(j, all, true)
	if last.Result != WaitPending {
		j.WakeAt = max(s.time, 1)
	}
	s.arm(j)
}

// wake ends an unfinished job's wait for a wake-up and returns true, or else stores the wake-up.
func (s *State) wake(j *Job) (ended bool) {
	if w, _ := j.LastWait(); j.Parked() && w.Result == WaitPending && len(w.For) == 0 {
		s.changeWait(j, func(w *Wait) { w.Result = WaitWoken })
		return true
	}

	s.touch(j)
	s.ownProgress(j)
	m := j.Metering()
	m.woken = j.Attempt + 1
	j.setMetering(m)
	return false
}

// unpark makes a parked job ready when its timer fires.
func (s *State) unpark(j *Job) {
	all := j.Waits()
	if last := &all[len(all)-1]; last.Result == WaitPending {
		s.timeOut(j.Lane, last)
	}

	s.touch(j)
	s.disarm(j)
	s.setWaits(j, all, false)
	s.changeStateDisarmed(j, eventWake, false)
}

// timeOut ends a pending wait.
func (s *State) timeOut(l *Lane, w *Wait) {
	// Its dependencies may have finished in time, with many other jobs to notify first.
	s.evaluateWait(l, w)
	if w.Result != WaitPending {
		return
	}

	w.Result = WaitTimedOut
	for _, d := range w.Awaited {
		b, isBatch := l.Batch(d.Batch)
		if !isBatch {
			b.Jobs = 1
		}
		w.Succeeded += b.Count(Succeeded)
		w.Failed += b.Failures()
		w.Unfinished += b.Live()
	}
}

// abandonWait ends the parking of a job that is about to finish, and is out of the indexes.
func (s *State) abandonWait(j *Job) {
	s.setWaits(j, j.Waits(), false)
	j.WakeAt = s.time // none of its time was spent waiting for a slot
}

// retryWait makes a retried job's last wait pending again, unless all of its jobs have succeeded.
// An operator who retries the failed children and then their parent expects it to see their new
// outcomes. The job must be out of the indexes.
func (s *State) retryWait(j *Job) {
	all := j.Waits()
	if len(all) == 0 {
		return
	}

	last := &all[len(all)-1]
	isGone := func(d Dependency) bool {
		b, isBatch := j.Lane.Batch(d.Batch)
		return s.Job(d.Job) == nil && (!isBatch || b.Created > last.Since)
	}
	if (last.Result != WaitTimedOut && last.Failed == 0) || slices.ContainsFunc(last.For, isGone) {
		return
	}

	*last = Wait{Name: last.Name, For: last.For, Since: last.Since}
	s.setWaits(j, all, false)
}

// setWaits replaces the waits of a job that has been touched and is out of the indexes, and updates
// its size.
func (s *State) setWaits(j *Job, all []Wait, parked bool) {
	m := j.Metering()
	m.waits = packWaits(all, parked)

	s.count(j, -1)
	j.setMetering(m)
	s.count(j, 1)
}

// endWaits releases the results that a job, which has just finished, has waited for.
func (s *State) endWaits(j *Job) {
	for _, w := range j.Waits() {
		s.releaseDependencies(j.Lane, w.For)
	}
}
