package engine

import "github.com/fairlead/fairlead/cell/internal/container"

// A finished job is pinned when it is due for eviction, by a limit or by its retention, while an
// unfinished job may still read its result. A pinned job has no timer, and counts in the lane's
// backlog bytes instead of its finished bytes. It is evicted when the last reader finishes.
//
// Pinning at eviction time keeps the work per entry bounded, and results that fit in the limits
// on finished jobs cost the tenant no backlog.

// pinReason says why a job is pinned. The numbers are part of the snapshot and export formats.
type pinReason uint8

const (
	unpinned    pinReason = 0
	pinnedByJob pinReason = 1 // an unfinished job names it in Links.After or in a Wait
	// pinnedByBatch means that an unfinished job names its batch, or that the batch is open and may
	// still get a follow-up job.
	pinnedByBatch pinReason = 2
)

// pinReserveParts keeps 1/pinReserveParts of the cell's backlog free of pinned results.
const pinReserveParts = 5

// Pinned reports whether the job is finished and kept only because another job depends on it.
func (j *Job) Pinned() bool { return j.pin != unpinned }

// PinnedBytes returns the part of the lane's backlog bytes that pinned jobs take.
func (l *Lane) PinnedBytes() int64 { return l.tiers[tierPinned].bytes }

// hasDependents reports whether an unfinished job names d, even if d has released it already.
func (l *Lane) hasDependents(d Dependency) bool {
	return (l.links != nil && l.links.dependents[d] > 0) || l.waits[d].readers > 0
}

// resultsNeeded reports whether a job may still read the results of the batch's jobs.
func (s *State) resultsNeeded(l *Lane, b *Batch) bool {
	return l.hasDependents(Dependency{Batch: b.ID}) ||
		(b.Closed == 0 && (b.Live() > 0 || after(b.changed, b.Retention) > s.time))
}

// pinReasonOf returns why a finished job is needed, or unpinned.
func (s *State) pinReasonOf(j *Job) pinReason {
	if j.Lane.hasDependents(Dependency{Job: j.ID}) {
		return pinnedByJob
	}
	if links := j.Spec.Links; links != nil {
		if b, ok := j.batch(links.Batch); ok && s.resultsNeeded(j.Lane, &b) {
			return pinnedByBatch
		}
	}
	return unpinned
}

// tryPin pins a job that is due for eviction, and reports whether it did.
//
// Admission control cannot limit results, so memory is protected here: a lane pins no more than
// the cell has free. A batch that nothing depends on yet pins at most half of the tenant's backlog
// limit, so that the rest of its jobs and its follow-up jobs can still be submitted. So does a batch
// of children, whose parent may need to submit more.
func (s *State) tryPin(j *Job) bool {
	if !s.limits.TieredRetention {
		return false
	}

	reason := s.pinReasonOf(j)
	if reason == unpinned || (s.limits.HasAllowances() && !s.allowancesFitPin(j)) {
		return false
	}

	l, bytes := j.Lane, j.finishedBytes()
	free := s.limits.LiveBytesMax - s.totals.liveBytes - bytes
	limit := free
	if reason == pinnedByBatch && s.mayGrow(l, j.Spec.Links.Batch) {
		_, backlog := l.Tenant.bounds(s.limits)
		limit = min(limit, backlog/2)
	}

	if free < s.limits.LiveBytesMax/pinReserveParts || l.PinnedBytes()+bytes > limit {
		return false
	}

	s.setPin(j, reason)
	return true
}

// mayGrow reports whether the work that a batch belongs to may need further submissions.
func (s *State) mayGrow(l *Lane, batch string) bool {
	_, holdsChildren := s.parentOf(l, batch)
	return holdsChildren || !l.hasDependents(Dependency{Batch: batch})
}

func (s *State) setPin(j *Job, reason pinReason) {
	s.touch(j)
	s.disarm(j)
	s.count(j, -1)
	j.finishedList().remove(j)
	j.pin = reason
	s.pushFinished(j)
	s.count(j, 1)
	s.arm(j)
}

// unpin carries out the eviction that the pin postponed, unless the job is needed for another
// reason. Returning it to its tier intact would evict newer results in its place.
func (s *State) unpin(j *Job) {
	switch reason := s.pinReasonOf(j); {
	case reason == j.pin:
	case reason != unpinned:
		s.setPin(j, reason)
	case j.droppableBytes() < jobOverheadBytes || j.retentionEnd() <= s.time:
		s.countEviction(j)
		s.forget(j)
	default:
		s.countEviction(j)
		s.drop(j)
		s.setPin(j, unpinned)
	}
}

// releaseDependencies unpins those of a job's former dependencies that no other job needs. A batch
// may have any number of pinned jobs, so it is only marked as due: see unpinBatch.
func (s *State) releaseDependencies(l *Lane, former []Dependency) {
	for _, d := range former {
		if l.hasDependents(d) {
			continue
		}

		if o := l.Object(ObjectBatch, d.Batch); o != nil {
			b, _ := decodeBatch(o)
			if due := s.batchDue(l, &b, max(s.time, 1)); due != 0 && (o.Due == 0 || l.pins[b.ID] != nil) {
				s.putObject(l, ObjectBatch, b.ID, due, o.Data)
			}
		} else if other := s.Job(d.Job); other != nil && other.Lane == l && other.pin == pinnedByJob {
			s.unpin(other)
		}
	}
}

// unpinBatch unpins up to n jobs of a batch whose results are not needed, and returns how many.
func (s *State) unpinBatch(l *Lane, b *Batch, n int) (done int) {
	for ; done < n && l.pins[b.ID] != nil && !s.resultsNeeded(l, b); done++ {
		s.unpin(l.pins[b.ID].First())
	}
	if done > 0 {
		s.trimFinished(l)
	}
	return done
}

// indexPin adds a pinned job to its lane's index, or removes it if n is -1.
func (l *Lane) indexPin(j *Job, n int64) {
	if j.pin != pinnedByBatch {
		return
	}
	if l.pins == nil {
		l.pins = map[string]*container.Sorted[Job]{}
	}
	enlist(l.pins, j.Spec.Links.Batch, j, n)
}

// pinFits reports whether a decoded job's pin is valid.
func (j *Job) pinFits(sp *Spec) bool {
	return j.pin == unpinned ||
		(j.State.Ended() && (j.pin == pinnedByJob || (j.pin == pinnedByBatch && sp.Links != nil)))
}
