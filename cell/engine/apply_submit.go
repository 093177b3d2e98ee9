package engine

import "github.com/fairlead/fairlead/cell"

// This file is where a submitted job begins to exist.
//
// The leader has already admitted the job (leader/calls_submit.go), and its entry is committed. The
// caller is still waiting, and gets the Result that applySubmit returns.
//
// A caller that misses its reply submits the job again, and must not get a second job. Suppose that
// job 17 has the idempotency key "invoice-42". A later submission with that key and the same body
// gets job 17 as a duplicate, and one with another body is rejected. precheck.go has those checks.
// The leader runs them too, so duplicates and rejections normally never reach the log.

// applySubmit accepts a job, unless it is a duplicate or exceeds a limit.
func (s *State) applySubmit(f *SubmitFact, a *Applied) Result {
	l := s.Lane(cell.Lane{Tenant: f.Tenant, Class: f.Class})
	result, key, decided := s.precheck(l, f, s.withoutPinned(l))
	if decided {
		return result
	}

	if key.expired != nil {
		s.expireKey(l, key.expired)
	}
	if hasMigrated := l.Epoch != 0; hasMigrated {
		s.touchLane(l)
		l.Submitted++
	}

	j, replaced := s.storeSubmitted(s.draftJob(l, f), a)
	if f.Spec.Key != "" {
		s.addKey(l, key.hash, liveKey(j))
	}

	return Result{JobID: j.ID, State: j.State, Sidelined: j.Spec.Sidelined, Replaced: replaced}
}

// withoutPinned discounts pinned results, which only the leader counts against a submission. An
// earlier fact of this entry may have pinned more, and that must not reject a job that the leader
// has accepted. l may be nil.
func (s *State) withoutPinned(l *Lane) Extra {
	discount := Extra{CellBytes: -s.totals.pinnedBytes}
	if l != nil && s.totals.pinnedBytes > 0 {
		discount.LaneBytes = -l.PinnedBytes()
	}
	return discount
}

// draftJob numbers a submission and builds its job. The job is in reused memory, so that shelving
// it allocates nothing. The next submission overwrites it.
func (s *State) draftJob(l *Lane, f *SubmitFact) *Job {
	s.serials.accepted++

	j := &s.applying.submitted
	*j = Job{
		ID:       f.ID,
		Seq:      s.serials.accepted,
		Lane:     l,
		Spec:     s.store.shapes.keep(&f.Spec),
		BodyHash: f.BodyHash,
		packed:   f.Packed,
		Created:  s.time,
		WakeAt:   f.Spec.NotBefore,
		State:    Ready,
		Progress: &s.empty.progress,
	}
	if j.WakeAt > s.time {
		j.State = Delayed
	}
	if f.Estimate != nil {
		s.ownProgress(j)
		j.setQuotaCharge(quotaCharge{held: f.Estimate})
	}

	// The log already has a large payload on disk, so the job keeps only its position there.
	s.stubPayload(j, &s.applying.source)
	return j
}

// storeSubmitted copies a drafted job into a slab or else to the heap. It also returns the id of
// the waiting job with the same unique key that the new one replaced, if any.
func (s *State) storeSubmitted(draft *Job, a *Applied) (j *Job, replaced cell.JobID) {
	// A job behind a backlog will wait, so it goes where the garbage collector does not scan.
	if s.shelve(draft) {
		s.enterKeys(draft, true)
		s.count(draft, 1)
		return draft, cell.JobID{}
	}

	j = new(*draft)
	j.Spec.Content = j.Spec.Content.clone() // the fact's content aliases the entry
	if j.Spec.Links != nil {
		replaced = s.acceptLinks(j, a)
	}

	s.insert(j, true)
	s.mark(j)
	return j, replaced
}
