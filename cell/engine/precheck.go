package engine

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Extra is the usage that the entry under construction adds to the state.
type Extra struct {
	LaneJobs, LaneBytes, CellJobs, CellBytes, Keys int64
	// Closes names a batch that the entry closes before the submission.
	Closes string
}

// Precheck returns the result and true if a submission is a duplicate or would be rejected. It
// returns false if the submission must be logged, in which case Apply would accept it.
func (s *State) Precheck(f *SubmitFact, extra Extra) (Result, bool) {
	l := s.Lane(cell.Lane{Tenant: f.Tenant, Class: f.Class})
	r, _, done := s.precheck(l, f, extra)
	return r, done
}

// newKey is the idempotency key of a submission that is no duplicate.
type newKey struct {
	hash    keyHash
	expired *keyRecord // the record that it replaces, or nil
}

// precheck is like Precheck but also returns the idempotency key. l is the submission's lane, or
// nil if the cell does not have it.
func (s *State) precheck(l *Lane, f *SubmitFact, extra Extra) (_ Result, key newKey, done bool) {
	if l == nil {
		return Result{Err: ErrTenantUnknown}, key, true
	}
	if err := l.CheckLane(f.Epoch); err != nil {
		return Result{JobID: f.ID, Err: err}, key, true
	}

	// Duplicates come before limits, so that a retry finds its job even in a full cell.
	if f.Spec.Key != "" {
		key.hash = hashKey(f.Spec.Key)
		k, parent := s.key(l, key.hash), (*shape)(&f.Spec).keyParent()
		if k.stands() && (!s.keyExpired(l, k) || k.ended.parent.matches(parent, l.Tenant)) {
			return s.resubmitted(f, k.record()), key, true
		}

		key.expired = k.ended
		if err := s.checkKeys(extra); err != nil {
			return Result{Err: err}, key, true
		}
	}
	if f.Spec.Links != nil {
		if r, done := s.precheckLinks(l, f, extra.Closes); done {
			return r, key, true
		}
	}

	if _, taken := s.store.positionOf(f.ID); taken {
		return Result{Err: ErrJobIDTaken}, key, true
	}
	if err := s.checkBacklog(l, f.Spec.Bytes(), extra); err != nil {
		return Result{Err: err}, key, true
	}
	return Result{}, key, false
}

// resubmitted returns the result of a submission whose idempotency key is in use: the original
// job if the bodies match, and otherwise an error.
func (s *State) resubmitted(f *SubmitFact, r keyRecord) Result {
	if r.body != f.BodyHash {
		return Result{JobID: r.job, Err: &KeyTakenError{Key: f.Spec.Key, JobID: r.job}}
	}

	res := Result{JobID: r.job, Duplicate: true}
	if j := s.Job(r.job); j != nil {
		res.State, res.Sidelined = j.State, j.Spec.Sidelined
	}
	return res
}

// checkKeys returns a *cell.LimitError if the cell cannot store another idempotency key.
func (s *State) checkKeys(extra Extra) error {
	if s.totals.keyRecords+extra.Keys < s.limits.KeyRecordsMax {
		return nil
	}
	return &cell.LimitError{
		Limit:      "key_records_max",
		Scope:      cell.ScopeCell,
		Value:      s.totals.keyRecords + extra.Keys + 1,
		Bound:      s.limits.KeyRecordsMax,
		RetryAfter: time.Minute,
		Remedy: "wait until older idempotency keys expire, or have an " +
			"operator raise the limit; jobs without a key are not affected",
	}
}

// checkBacklog returns a *cell.LimitError if a job of this size would exceed the backlog limit of
// its lane or of the cell.
func (s *State) checkBacklog(l *Lane, bytes int64, extra Extra) error {
	jobsMax, bytesMax := l.Tenant.bounds(s.limits)
	cellJobs := s.totals.liveJobs + extra.CellJobs
	cellBytes := s.totals.liveBytes + extra.CellBytes
	checks := [...]struct {
		limit        string
		scope        cell.Scope
		value, bound int64
	}{
		{"backlog_jobs_max", cell.ScopeLane, l.liveJobs + extra.LaneJobs + 1, jobsMax},
		{"backlog_bytes_max", cell.ScopeLane, l.liveBytes + extra.LaneBytes + bytes, bytesMax},
		{"backlog_jobs_max", cell.ScopeCell, cellJobs + 1, s.limits.LiveJobsMax},
		{"backlog_bytes_max", cell.ScopeCell, cellBytes + bytes, s.limits.LiveBytesMax},
	}

	for _, c := range checks {
		if c.value <= c.bound {
			continue
		}

		// Do not advise waiting if it cannot help. A negative extra.LaneBytes is an allowance
		// beyond the limit.
		if err := s.CheckEmptyBacklog(l, 1, bytes+min(0, extra.LaneBytes)); err != nil {
			return err
		}
		return &cell.LimitError{
			Limit: c.limit, Scope: c.scope, Value: c.value, Bound: c.bound, RetryAfter: time.Second,
			Remedy: "it counts unfinished jobs, including delayed and running ones; wait until " +
				"some finish, cancel some, or have an operator raise the limit",
		}
	}
	return nil
}

// CheckEmptyBacklog returns a *cell.LimitError for jobs that would not fit even if all of the
// lane's other jobs finished.
func (s *State) CheckEmptyBacklog(l *Lane, jobs, bytes int64) error {
	jobsMax, bytesMax := l.Tenant.bounds(s.limits)
	switch objects := l.objects.size(); {
	case jobs > jobsMax:
		return NeverFits("backlog_jobs_max", jobs, jobsMax)
	case bytes > bytesMax:
		return NeverFits("backlog_bytes_max", bytes, bytesMax)
	case bytes+objects > bytesMax:
		return &cell.LimitError{
			Limit: "backlog_bytes_max", Scope: cell.ScopeLane, Value: bytes + objects,
			Bound: bytesMax, RetryAfter: time.Minute, // job batches expire
			Remedy: "this request and the tenant's schedules and job batches alone exceed it; " +
				"delete some of them, or have an operator raise the limit",
		}
	default:
		return nil
	}
}

// NeverFits returns the error for a request that exceeds one of a lane's limits by itself. It has
// no retry time, because waiting cannot help.
func NeverFits(limit string, value, bound int64) error {
	return &cell.LimitError{
		Limit: limit, Scope: cell.ScopeLane, Value: value, Bound: bound,
		Remedy: "this request alone exceeds it; send less, or have an operator raise the limit",
	}
}

// bounds returns the backlog limits of each of the tenant's lanes.
func (t *Tenant) bounds(limits Limits) (jobs, bytes int64) {
	jobs, bytes = limits.LiveJobsMax, limits.LiveBytesMax
	if t.Policy.BacklogJobsMax > 0 && !t.Policy.Terms.Observes(tenancy.LimitBacklogJobs) {
		jobs = min(jobs, t.Policy.BacklogJobsMax)
	}
	if t.Policy.BacklogBytesMax > 0 && !t.Policy.Terms.Observes(tenancy.LimitBacklogBytes) {
		bytes = min(bytes, t.Policy.BacklogBytesMax)
	}
	return jobs, bytes
}
