package engine

import "github.com/fairlead/fairlead/cell"

// lanesByKey orders open lanes by their oldest idempotency key of a finished job. In lanes that
// never migrated, keys expire in finish order across all lanes. Migrated lanes are ordered by
// expiry time instead, because imported keys are numbered in copy order; see State.keyExpired.
// Retrying a job removes its key from the order, so repeated retries take no memory.
//
// Brief keys, which only deduplicate retries of a submission, have a separate order so that they do
// not wait behind long-lived keys.
type lanesByKey struct{}

// keyQueue is a lane's entry in one of the lanesByKey heaps.
type keyQueue struct {
	lane *Lane
	// seq and expires describe the first key. They are 0 if there is none.
	seq     uint64
	expires cell.Instant

	index int32 // in its heap of State.agenda.keys
}

type keyHeap = cell.Heap[*keyQueue, lanesByKey]

func (lanesByKey) Index(q *keyQueue) *int32 { return &q.index }

func (lanesByKey) Before(a, b *keyQueue) bool {
	if a.lane.Epoch != 0 && a.expires != b.expires {
		return a.expires < b.expires
	}
	return a.seq < b.seq
}

// keyHeap returns the heap for the i-th of a lane's queues.
func (s *State) keyHeap(l *Lane, i int) *keyHeap { return &s.agenda.keys[2*i+int(min(l.Epoch, 1))] }

// rekey updates the lane's position in the key heaps, or removes it if open is false.
func (s *State) rekey(l *Lane, open bool) {
	if l.keys == nil {
		return
	}

	for i := range l.keys.queues {
		q, r := &l.keys.queues[i], l.keys.head(i)
		switch {
		case r != nil && open && r.seq != q.seq:
			q.seq, q.expires = r.seq, r.expires
			s.keyHeap(l, i).Place(q, true)
		case (r == nil || !open) && q.seq != 0:
			s.keyHeap(l, i).Remove(q)
			q.seq, q.expires = 0, 0
		}
	}
}

// addKey indexes a new idempotency key. The caller must ensure that ref resolves.
func (s *State) addKey(l *Lane, h keyHash, ref keyRef) {
	l.ownKeys().index.Add(tagOf(s.store.seed, h), ref)
	s.countKey(l, 1)
}

// dropKey undoes addKey.
func (s *State) dropKey(l *Lane, h keyHash, ref keyRef) {
	l.keys.index.Remove(tagOf(s.store.seed, h), ref)
	s.countKey(l, -1)
	if l.keys.len() == 0 {
		l.keys = nil
	}
}

// countKey adds n to the key counters of the cell and the lane's organization.
func (s *State) countKey(l *Lane, n int64) {
	s.totals.keyRecords += n
	if o := l.Tenant.organization; o != nil {
		o.keys += n
	}
}

// pushKey queues a finished job's key for expiry.
func (s *State) pushKey(l *Lane, r *keyRecord) {
	// A snapshot in progress has it as a live key, or not at all.
	r.written = uint32(s.snapshots.generation)
	s.totals.addHeld(l, r.footprint(), 1)
	l.keys.runsOf(r).put(r)
	s.rekey(l, l.keepsTime())
}

// pullKey undoes pushKey and invalidates r.
func (s *State) pullKey(l *Lane, r *keyRecord) {
	s.touchKey(l, r)
	delete(l.keys.changeEntries, r.seq)
	s.totals.addHeld(l, r.footprint(), -1)
	l.keys.runsOf(r).take(r.seq)
	s.rekey(l, l.keepsTime())
}

// removeKey removes an idempotency key, if it exists. It does not change the key's job.
func (s *State) removeKey(l *Lane, k keyTarget) {
	switch j, r := k.live, k.ended; {
	case j != nil:
		s.dropKey(l, hashKey(j.Spec.Key), liveKey(j))
	case r != nil:
		hash, ref := r.hash, endedKey(r.seq)
		s.pullKey(l, r)
		s.dropKey(l, hash, ref)
	}
}

// expireKey removes the key of a job that has ended.
func (s *State) expireKey(l *Lane, r *keyRecord) {
	if l.watched() {
		if j := s.holder(l, r); j != nil {
			s.touch(j)
		} else {
			s.markKey(l, r)
		}
	}
	s.removeKey(l, keyTarget{ended: r})
}

// keyExpired reports whether a key's window has ended although the key is held, or has not been
// collected. In a lane that never migrated, a window lasts until the key is collected or held.
func (s *State) keyExpired(l *Lane, k keyTarget) bool {
	return k.ended != nil && (k.ended.held || (l.Epoch != 0 && k.ended.expires <= s.time))
}

// holder returns the finished job that owns the key, or nil if the key has outlived it.
func (s *State) holder(l *Lane, r *keyRecord) *Job {
	j := s.Job(r.job)
	if j == nil || j.Lane != l || !j.State.Ended() || j.Spec.Key == "" ||
		hashKey(j.Spec.Key) != r.hash {
		return nil
	}
	return j
}

// keyOf returns the target of a job's idempotency key, or the zero value if the key no longer
// refers to the job.
func (s *State) keyOf(j *Job) keyTarget {
	switch {
	case j.Spec.Key == "":
	case !j.State.Ended():
		return keyTarget{live: j}
	default:
		if k := s.key(j.Lane, hashKey(j.Spec.Key)); k.ended != nil && k.ended.job == j.ID {
			return k
		}
	}
	return keyTarget{}
}

// expireKeys forgets the keys whose window is over, unless their parents may need them.
func (s *State) expireKeys() {
	left := s.limits.TimersPerEntryMax
	for i := range s.agenda.keys {
		for h := &s.agenda.keys[i]; left > 0 && len(*h) > 0; left-- {
			q := h.First()
			if q.expires > s.time {
				break
			}

			if l, r := q.lane, q.lane.keys.head(i/2); s.parentMayRun(l, r) {
				s.renewKey(l, r)
			} else {
				s.expireKey(l, r)
			}
		}
	}
}

// KeyExpires returns when the first window of the lane's keys ends; 0 while none of their jobs has
// ended. It also reports whether that key has a parent, for which it may then be renewed.
func (l *Lane) KeyExpires() (at cell.Instant, hasParent bool) {
	first, brief := l.keys.head(0), l.keys.head(1)
	if first == nil {
		return 0, false
	}
	if brief != nil && brief.expires < first.expires {
		first = brief
	}
	return first.expires, first.parent != 0
}

// HasKey reports whether the job's idempotency key still refers to it.
func (s *State) HasKey(j *Job) bool { return s.keyOf(j).stands() }

// startWindow starts the expiry window of the idempotency key of a job that has just finished.
func (s *State) startWindow(j *Job) {
	if j.Spec.Key == "" {
		return
	}
	r, window := keyTarget{live: j}.record(), s.limits.KeyWindow
	r.brief, r.parent = j.Spec.briefKey(), j.Spec.keyParent()
	if r.brief {
		window = min(window, j.Spec.KeyWindow)
	}
	r.seq, r.expires = j.finishSeq, after(j.Finished, window)
	j.Lane.keys.index.Change(tagOf(s.store.seed, r.hash), liveKey(j), endedKey(r.seq))
	s.pushKey(j.Lane, &r)
}

// endWindow makes a retried job's idempotency key live again. An expired key is recreated. If
// another job now owns the key, the retried job continues without one.
func (s *State) endWindow(j *Job) {
	if j.Spec.Key == "" {
		return
	}

	l, h := j.Lane, hashKey(j.Spec.Key)
	switch k := s.key(l, h); {
	case k.ended != nil && k.ended.job == j.ID:
		s.removeKey(l, k)
	case s.keyExpired(l, k):
		s.expireKey(l, k.ended)
	case k.stands():
		s.clearKey(j)
		return
	}
	s.addKey(l, h, liveKey(j))
}

// clearKey removes from a job an idempotency key that no longer refers to it.
func (s *State) clearKey(j *Job) {
	s.count(j, -1)
	j.Spec.Key = ""
	s.count(j, 1)
}
