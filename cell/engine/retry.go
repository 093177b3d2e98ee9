package engine

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// RetryFact runs a job again that finished without success.
type RetryFact struct {
	ID     cell.JobID
	Tenant cell.TenantID
	Epoch  cell.Epoch
	// KeepConditions keeps the job's delay, deadline and dependencies, except as Overrides says.
	// The leader always sets it and Timed: see replay.go.
	KeepConditions bool
	Overrides      RetryOverrides
	// Timed records the retry in the job's Retries.
	Timed bool
}

// Retries describes the times that a job was retried after it had finished.
type Retries struct {
	// Last is the time of the last retry, or 0.
	Last cell.Instant
	// Finished is the total time that the job spent finished, which is no part of its wait.
	Finished time.Duration
	// Timeout is the last change of the job's execution timeout.
	Timeout TimeoutChange
}

// TimeoutChange records that a retry replaced a job's execution timeout. The zero value means none.
type TimeoutChange struct {
	Previous time.Duration
	// Attempt is the first attempt with the new timeout.
	Attempt int32
}

// retriesEnd encodes the times of Retries in a job's record.
func (p *Progress) retriesEnd(w *wire) {
	m := p.Metering()
	signed(w, &m.Retries.Last)
	signed(w, &m.Retries.Finished)
	if w.reading {
		p.setMetering(m)
	}
}

// timeoutEnd encodes the TimeoutChange in a job's record.
func (p *Progress) timeoutEnd(w *wire) {
	m := p.Metering()
	signed(w, &m.Retries.Timeout.Previous)
	signed(w, &m.Retries.Timeout.Attempt)
	if w.reading {
		p.setMetering(m)
	}
}

// RetryOverrides are the conditions of a retried job that the caller removes or replaces.
type RetryOverrides struct {
	// Now removes the delay, the wait for dependencies and the schedule's overlap key.
	Now bool
	// DropDeadline removes the deadline.
	DropDeadline bool
	// ExecutionTimeout replaces the job's, unless it is 0.
	ExecutionTimeout time.Duration
}

// OverlapKey returns the concurrency key of the jobs of a schedule that forbids overlap. The
// schedule applies its policy only when it fires; the key also covers jobs that are retried.
func OverlapKey(schedule string) cell.ConcurrencyKey {
	return cell.ConcurrencyKey{Key: cell.OverlapKeyPrefix + schedule, Max: 1}
}

// IsOverlapKey reports whether k is the OverlapKey of some schedule.
func IsOverlapKey(k cell.ConcurrencyKey) bool {
	return strings.HasPrefix(k.Key, cell.OverlapKeyPrefix)
}

// Apply overrides the conditions in a copy of a job's spec. It does not write to anything that the
// copy shares with the job.
func (o RetryOverrides) Apply(sp *Spec) {
	sp.ExecutionTimeout = cmp.Or(o.ExecutionTimeout, sp.ExecutionTimeout)
	if o.DropDeadline {
		sp.Deadline = 0
	}
	if !o.Now {
		return
	}
	sp.NotBefore = 0
	sp.Keys = slices.DeleteFunc(slices.Clone(sp.Keys), IsOverlapKey)
	if len(sp.Keys) == 0 {
		sp.Keys = nil
	}
}

func (s *State) applyRetry(f *RetryFact) Result {
	if r := s.PrecheckRetry(f, Extra{}); r.Err != nil {
		return r
	}

	j := s.Job(f.ID)
	retries := j.Metering().Retries
	if f.Timed {
		retries.Last = s.time
		retries.Finished += s.time.Sub(j.Finished)
	}
	if timeout := f.Overrides.ExecutionTimeout; timeout != 0 && timeout != j.Spec.ExecutionTimeout {
		retries.Timeout = TimeoutChange{Previous: j.Spec.ExecutionTimeout, Attempt: j.Attempt + 1}
	}

	s.touch(j)
	s.disarm(j)
	j.finishedList().remove(j)
	j.finishSeq, j.Finished, j.keptMinutes = 0, 0, 0
	s.endWindow(j)
	j.Failed, j.Lost, j.Crashes = 0, 0, 0
	m := j.Metering()
	j.setMetering(Metering{
		Used: m.Used, Retries: retries, history: m.history, waits: m.waits, woken: m.woken,
		quota: m.quota,
	})
	s.retryWait(j)
	s.adoptOrphans(j)
	j.WakeAt = s.time
	if f.KeepConditions {
		s.restoreConditions(j, f.Overrides)
	} else {
		s.retryWithoutConditions(j)
	}
	linked := s.retryLinks(j)
	s.changeStateDisarmed(j, eventRetry, linked || j.WakeAt > s.time)
	// The move uncounts the finished job by these fields, so they are cleared after it.
	j.pin = unpinned
	if j.Spec.Links != nil && j.Spec.Links.KeptUntil != 0 {
		j.editLinks().KeptUntil = 0
	}
	s.setError(j, "")
	return Result{JobID: j.ID, State: j.State}
}

// restoreConditions makes a retried job wait for everything that it waited for when it was
// submitted, except for what the caller overrides.
func (s *State) restoreConditions(j *Job, o RetryOverrides) {
	if o != (RetryOverrides{}) {
		s.count(j, -1) // a concurrency key counts towards the job's size
		sp := j.Spec.Whole()
		o.Apply(&sp)
		j.Spec = s.store.shapes.keep(&sp)
		s.count(j, 1)
	}

	j.WakeAt = max(s.time, j.Spec.NotBefore)
	if j.Spec.Links == nil {
		return
	}

	// A dependency that released the job once may have been retried too.
	links := *j.Spec.Links
	links.Pending = 1<<len(links.After) - 1
	if o.Now {
		links.Pending = 0
	}
	j.Spec.edit().Links = &links
}

// PrecheckRetry returns the result that Apply would give a retry.
func (s *State) PrecheckRetry(f *RetryFact, extra Extra) Result {
	j := s.JobOf(f.Tenant, f.ID)
	if j == nil {
		return Result{JobID: f.ID, Err: ErrJobUnknown}
	}

	r := Result{JobID: j.ID, State: j.State}
	r.Err = j.Lane.CheckLane(f.Epoch)
	if r.Err != nil {
		return r
	}

	if _, ok := next(j.State, eventRetry, false); !ok {
		r.Err = &StateError{JobID: j.ID, State: j.State, Asked: eventRetry.String()}
		return r
	}

	r.Err = cmp.Or(j.checkRejoin(), j.checkUniqueRetry())
	if r.Err != nil {
		return r
	}

	if j.Dropped {
		r.Err = &StateError{JobID: j.ID, State: j.State, Asked: "retry: its payload was dropped " +
			"because of the size limit for finished jobs"}
		return r
	}

	if j.Spec.Key != "" && !s.key(j.Lane, hashKey(j.Spec.Key)).stands() {
		r.Err = s.checkKeys(extra)
		if r.Err != nil {
			return r
		}
	}

	if j.Pinned() {
		extra.LaneBytes -= j.finishedBytes() // it is in the backlog already
		extra.CellBytes -= j.finishedBytes()
	}

	r.Err = s.checkBacklog(j.Lane, j.Bytes(), extra)
	return r
}

// ForgottenDependency returns the first dependency that never released the job and that the lane
// no longer has.
func (s *State) ForgottenDependency(j *Job) (Dependency, bool) {
	if j.Spec.Links == nil {
		return Dependency{}, false
	}

	for _, d := range j.Spec.Links.Awaited {
		_, exists := j.batch(d.Batch)
		other := s.Job(d.Job)
		known := exists || (d.Batch == "" && other != nil && other.Lane == j.Lane)
		if !known {
			return d, true
		}
	}
	return Dependency{}, false
}
