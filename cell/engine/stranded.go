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

// cancelledByDependency is false for a job that somebody cancelled, and for the failure job of a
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
func (j *Job) failed() bool { return j.State == Failed || j.State == Quarantined || j.keptForRetry() }

// keptForRetry reports whether a failed dependency has cancelled the job. It then lasts as long as
// its dependencies do, so that it can be retried with them.
func (j *Job) keptForRetry() bool {
	return j.State == Cancelled && j.Spec.Links != nil && j.Spec.Links.KeptUntil != 0
}

// awaitsFailure reports whether a job needs the success of a job or a batch that has failed.
func (s *State) awaitsFailure(j *Job) bool {
	if j.Spec.Links.When != WhenSucceeded {
		return false
	}

	for _, d := range j.Spec.Links.Awaited {
		if b, ok := j.batch(d.Batch); ok && b.keptUntil != 0 && b.CancelledAt == 0 {
			return true
		}
		if other := s.Job(d.Job); other != nil && other.Lane == j.Lane && other.failed() {
			return true
		}
	}
	return false
}

// dependenciesExpire returns when the last of the dependencies that never released the job will be
// gone, or 0 if all are gone. For one that is unfinished, it returns the time to ask again.
func (s *State) dependenciesExpire(j *Job) (last cell.Instant) {
	later := after(s.time, max(j.Spec.Retention, time.Minute))
	for _, d := range j.Spec.Links.Awaited {
		b, isBatch := j.batch(d.Batch)
		switch other := s.Job(d.Job); {
		case isBatch && b.Live() == 0:
			last = max(last, b.retentionEnd())
		case isBatch:
			last = max(last, b.keptUntil, later)
		case other == nil || other.Lane != j.Lane:
		case other.State.Ended():
			last = max(last, other.retentionEnd())
		default:
			last = max(last, later)
		}
	}
	return last
}

// keepForRetry makes a job last as long as its dependencies, whose retries can extend that.
func (s *State) keepForRetry(j *Job) {
	s.touch(j)
	s.disarm(j)
	j.editLinks().KeptUntil = s.dependenciesExpire(j)
	s.arm(j)
}
