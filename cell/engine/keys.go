package engine

import "github.com/fairlead/fairlead/cell"

// lanesByKey orders open lanes by the first of their keys of ended jobs. Lanes that never moved have theirs in the order of the ends, which is that in
// which they expire: no key expires before an older one, whichever lane it is in. Those that have moved go by when their first expires, since the keys
// of another cell came in the order in which they were copied; see State.past. A job that runs again takes its key out, so that trying a job again
// and again costs no memory.
//
// Keys that are only for repeating a submission expire in an order of their own, so that they need not
// wait for older ones that last long.
type lanesByKey struct{}

// keyQueue is a lane's place in one of those orders.
type keyQueue struct {
	lane *Lane
	// Of its first key; 0 while there is none.
	seq     uint64
	expires cell.Instant

	index int32 // in its heap of State.keyed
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
func (s *State) keyHeap(l *Lane, i int) *keyHeap { return &s.keyed[2*i+int(min(l.Epoch, 1))] }

// rekey puts the lane where its first keys want it, or with open false into no order.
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

// addKey lets a key stand that did not. The caller sees to it that the reference leads somewhere.
func (s *State) addKey(l *Lane, h keyHash, ref keyRef) {
	l.ownKeys().index.Add(tagOf(s.seed, h), ref)
	s.countKey(l, 1)
}

// dropKey is the end of addKey.
func (s *State) dropKey(l *Lane, h keyHash, ref keyRef) {
	l.keys.index.Remove(tagOf(s.seed, h), ref)
	if s.countKey(l, -1); l.keys.len() == 0 {
		l.keys = nil
	}
}

// countKey adds n to every counter of keys that the lane's are counted in.
func (s *State) countKey(l *Lane, n int64) {
	s.keyRecords += n
	if o := l.Tenant.organization; o != nil {
		o.keys += n
	}
}

// pushKey puts the key of a job that has ended where it expires.
func (s *State) pushKey(l *Lane, r *keyRecord) {
	r.written = uint32(s.generation) // a snapshot under way has it as that of a live job, or not at all
	l.keys.runsOf(r).put(r)
	s.rekey(l, l.serves())
}

// pullKey is the end of pushKey, and of the record.
func (s *State) pullKey(l *Lane, r *keyRecord) {
	s.touchKey(l, r)
	delete(l.keys.trails, r.seq)
	l.keys.runsOf(r).take(r.seq)
	s.rekey(l, l.serves())
}

// removeKey lets a key stand for nothing, if it stands. What it stood for is none of its business.
func (s *State) removeKey(l *Lane, k standing) {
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
	s.removeKey(l, standing{ended: r})
}

// past reports whether a key's window is over, though it was not collected yet. In a lane that never moved it holds until then.
func (s *State) past(l *Lane, k standing) bool {
	return l.Epoch != 0 && k.ended != nil && k.ended.expires <= s.time
}

// holder returns the ended job whose key it is, and nil when the key has outlived it.
func (s *State) holder(l *Lane, r *keyRecord) *Job {
	j := s.Job(r.job)
	if j == nil || j.Lane != l || !j.State.Ended() || j.Spec.Key == "" ||
		hashKey(j.Spec.Key) != r.hash {
		return nil
	}
	return j
}

// keyOf returns what a job's key stands for it by, and nothing when it does not.
func (s *State) keyOf(j *Job) standing {
	switch {
	case j.Spec.Key == "":
	case !j.State.Ended():
		return standing{live: j}
	default:
		if k := s.key(j.Lane, hashKey(j.Spec.Key)); k.ended != nil && k.ended.job == j.ID {
			return k
		}
	}
	return standing{}
}

// expireKeys forgets keys whose window is over.
func (s *State) expireKeys() {
	left := s.limits.TimersPerEntryMax
	for i := range s.keyed {
		for h := &s.keyed[i]; left > 0 && len(*h) > 0; left-- {
			q := h.First()
			if q.expires > s.time {
				break
			}
			s.expireKey(q.lane, q.lane.keys.head(i/2))
		}
	}
}

// KeyExpires returns when the first of the lane's keys expires; 0 while none of their jobs has ended.
func (l *Lane) KeyExpires() cell.Instant {
	first, brief := l.keys.head(0), l.keys.head(1)
	switch {
	case first == nil:
		return 0
	case brief == nil:
		return first.expires
	default:
		return min(first.expires, brief.expires)
	}
}

// HasKey reports whether a job's key stands for it still.
func (s *State) HasKey(j *Job) bool { return s.keyOf(j).stands() }

// startWindow lets the key of a job that has just ended stand until its window is over.
func (s *State) startWindow(j *Job) {
	if j.Spec.Key == "" {
		return
	}
	r, window := standing{live: j}.record(), s.limits.KeyWindow
	if r.brief = j.Spec.KeyWindow != 0; r.brief {
		window = min(window, j.Spec.KeyWindow)
	}
	r.seq, r.expires = j.finishSeq, after(j.Finished, window)
	j.Lane.keys.index.Change(tagOf(s.seed, r.hash), liveKey(j), endedKey(r.seq))
	s.pushKey(j.Lane, &r)
}

// endWindow lets the key of a job that will run again hold for as long as the job lives. A key that had expired is taken anew; where it stands
// for another job now, this one goes on without.
func (s *State) endWindow(j *Job) {
	if j.Spec.Key == "" {
		return
	}
	l, h := j.Lane, hashKey(j.Spec.Key)
	switch k := s.key(l, h); {
	case k.ended != nil && k.ended.job == j.ID:
		s.removeKey(l, k)
	case s.past(l, k):
		s.expireKey(l, k.ended)
	case k.stands():
		s.clearKey(j)
		return
	}
	s.addKey(l, h, liveKey(j))
}

// clearKey lets a job go on without its key, which does not stand for it.
func (s *State) clearKey(j *Job) {
	s.count(j, -1)
	j.Spec.Key = ""
	s.count(j, 1)
}
