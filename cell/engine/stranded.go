package engine

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Stranded selects the jobs that were cancelled because a dependency did not succeed, and that a
// retry would no longer cancel again. Offer it jobs in the order of acceptance: it assumes that
// those it has selected are retried first, and so finds whole chains. The zero value is ready.
type Stranded struct {
	jobs    map[cell.JobID]bool
	batches map[LaneBatch]int64 // the selected jobs of each batch
}

// Select reports whether a job is stranded, and remembers it if so.
func (stranded *Stranded) Select(s *State, j *Job) bool {
	if stranded.jobs[j.ID] {
		return true
	}
	if !j.cancelledByDependency() || j.Superseded() || j.checkRejoin() != nil {
		return false
	}
	for _, d := range j.Spec.Links.Awaited {
		if !stranded.maySucceed(s, j, d) {
			return false
		}
	}

	if stranded.jobs == nil {
		stranded.jobs = map[cell.JobID]bool{}
		stranded.batches = map[LaneBatch]int64{}
	}
	stranded.jobs[j.ID] = true
	if b, ok := j.batch(j.Spec.Links.Batch); ok {
		stranded.batches[LaneBatch{j.Lane.ID, b.ID}]++
	}
	return true
}

// cancelledByDependency is false for a job that a caller cancelled, and for the failure job of a
// batch that succeeded.
func (j *Job) cancelledByDependency() bool {
	links := j.Spec.Links
	return j.State == Cancelled && links != nil && links.RuledOut != "" &&
		links.When == WhenSucceeded
}

// maySucceed reports whether a dependency of j has succeeded or still can. It is false if the
// dependency is no longer kept, because it may have failed.
func (stranded *Stranded) maySucceed(s *State, j *Job, d Dependency) bool {
	if d.Batch != "" {
		b, ok := j.batch(d.Batch)
		return ok && b.CancelledAt == 0 &&
			b.Failures() <= stranded.batches[LaneBatch{j.Lane.ID, b.ID}]
	}

	other := s.Job(d.Job)
	if other == nil || other.Lane != j.Lane {
		return false
	}
	return !other.State.Ended() || other.State == Succeeded || stranded.jobs[d.Job]
}

// failed reports whether the job has failed, or is kept for the retry of one that has.
func (j *Job) failed() bool { return j.State.failed() || j.keptForRetry() }

// keptForRetry reports whether a failed dependency has cancelled the job. It then lasts as long as
// its dependencies do, so that it can be retried with them.
func (j *Job) keptForRetry() bool {
	return j.State == Cancelled && j.Spec.Links != nil && j.Spec.Links.KeptUntil != 0
}

// awaitsFailure reports whether a job needs the success of a job or a batch that has failed. It is
// false for a job whose retention was chosen for any outcome.
func (s *State) awaitsFailure(j *Job) bool {
	if j.Spec.Links.When != WhenSucceeded || j.Spec.Retry.FailedRetentionSeconds == 0 {
		return false
	}

	for _, d := range j.Spec.Links.Awaited {
		if b, ok := j.batch(d.Batch); ok && b.keptUntil != 0 && b.Outcome() == Failed {
			return true
		}
		if other := s.Job(d.Job); other != nil && other.Lane == j.Lane && other.failed() {
			return true
		}
	}
	return false
}

// dependencyEnd returns the state of a job's dependency, and when a finished one is removed. The
// state is 0 if the dependency is gone.
func (s *State) dependencyEnd(j *Job, d Dependency) (JobState, cell.Instant) {
	b, isBatch := j.batch(d.Batch)
	switch other := s.Job(d.Job); {
	case isBatch && b.Finished == 0:
		return Ready, 0
	case isBatch:
		return b.Outcome(), b.retentionEnd()
	case other == nil || other.Lane != j.Lane:
		return 0, 0
	default:
		return other.State, other.retentionEnd()
	}
}

// keepForRetry makes a job last as long as the dependencies that never released it, whose retries
// can extend that. It reports false if they are gone.
//
// A dependency may succeed after another has cancelled the job, and is then removed long before the
// failed one. The job must note that success in time, so it looks again after its own retention.
func (s *State) keepForRetry(j *Job) bool {
	var until cell.Instant
	pending, unfinished := j.Spec.Links.Pending, false
	for i, d := range j.Spec.Links.Awaited {
		state, end := s.dependencyEnd(j, d)
		until = max(until, end)
		unfinished = unfinished || (state != 0 && !state.Ended())
		if state == Succeeded {
			pending &^= 1 << i
		}
	}

	if unfinished {
		until = after(s.time, max(j.Spec.Retention, time.Second))
	}
	if until <= s.time {
		return false
	}

	s.touch(j)
	s.disarm(j)
	links := j.editLinks()
	links.Pending, links.KeptUntil = pending, until
	s.arm(j)
	return true
}
