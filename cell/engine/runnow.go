package engine

import "github.com/fairlead/fairlead/cell"

const kindRunNow factKind = 60

// RunNowFact ends a delayed job's wait for its not-before time or its backoff. It only moves the
// job's timer, so the job still waits for everything else.
type RunNowFact struct {
	ID     cell.JobID
	Tenant cell.TenantID
	// Wakes makes it a wake-up too: see wait_apply.go.
	Wakes bool
}

func (*RunNowFact) kind() factKind { return kindRunNow }

func (f *RunNowFact) fields(w *wire) {
	w.fixed(f.ID[:])
	name(w, &f.Tenant)
	w.later()
	w.bool(&f.Wakes)
}

// Sleeping reports whether the job's not-before time or backoff lasts beyond now.
func (j *Job) Sleeping(now cell.Instant) bool {
	return j.State == Delayed && !j.Parked() && max(j.WakeAt, j.Spec.NotBefore) > now
}

func (s *State) applyRunNow(f *RunNowFact) Result {
	j, r := s.servedJob(f.Tenant, f.ID)
	if j == nil {
		return r
	}

	// Starting a delayed job early is not a wake-up if the job has never run.
	sleeping := j.Sleeping(s.time)
	if f.Wakes && !j.State.Ended() && (!sleeping || j.Attempt > 0) {
		r.Early = !s.wake(j) && !sleeping
	} else {
		r.Duplicate = !sleeping
	}
	if !sleeping {
		return r
	}

	now := max(s.time, 1)
	s.touch(j)
	s.disarm(j)
	if j.Spec.NotBefore > now {
		j.Spec.edit().NotBefore = now // or the end of a dependency or a retry would restore the delay
	}

	j.WakeAt = min(j.WakeAt, now)
	s.arm(j)
	return r
}
