package engine

import (
	"crypto/sha256"

	"github.com/fairlead/fairlead/cell"
)

// KeyBytes bounds the memory of an idempotency key: its record and its places in three indexes,
// also when the lane's map has just grown.
const KeyBytes = 200

// keyHash stands for an idempotency key: the first half of its SHA-256, so that a record's size does not depend on the key's.
type keyHash [16]byte

func hashKey(key string) keyHash {
	sum := sha256.Sum256([]byte(key))
	return keyHash(sum[:16])
}

// keyRecord is what stands under a key of a lane.
type keyRecord struct {
	lane *Lane
	hash keyHash
	job  cell.JobID
	body [16]byte
	// seq is the number of the job's end, expires when the key's window is over; both are 0 while the job has not ended.
	seq     uint64
	expires cell.Instant
	brief   bool // only for repeating the submission: it has a window of its own

	trail   *trail // while it outlives its job in a lane that is tracked, filled or compared; see trail
	written uint64 // the last snapshot generation that has this record
}

// lanesByKey orders open lanes by the first of their keys of ended jobs. Lanes that never moved have theirs in the order of the ends, which is that in
// which they expire: no key expires before an older one, whichever lane it is in. Those that have moved go by when their first expires, since the keys
// of another cell came in the order in which they were copied; see State.past. A job that runs again takes its key out, so that trying a job again
// and again costs no memory.
//
// Keys that are only for repeating a submission expire in an order of their own, so that they need not
// wait for older ones that last long.
type lanesByKey struct{}

// keyQueue is keys of one lane's ended jobs, by their ends.
type keyQueue struct {
	order[keyRecord]

	index int32 // in its heap of State.keyed
}

type keyHeap = cell.Heap[*keyQueue, lanesByKey]

func (lanesByKey) Index(q *keyQueue) *int32 { return &q.index }

func (lanesByKey) Before(p, q *keyQueue) bool {
	a, b := p.first(), q.first()
	if a.lane.Epoch != 0 && a.expires != b.expires {
		return a.expires < b.expires
	}
	return a.seq < b.seq
}

func (l *Lane) keyQueues() [2]*keyQueue { return [2]*keyQueue{&l.window, &l.brief} }

// keyHeap returns the heap for the i-th of a lane's keyQueues.
func (s *State) keyHeap(l *Lane, i int) *keyHeap { return &s.keyed[2*i+int(min(l.Epoch, 1))] }

// rekey puts the lane where its first keys want it.
func (s *State) rekey(l *Lane) {
	for i, q := range l.keyQueues() {
		s.keyHeap(l, i).Place(q, l.serves() && q.len() > 0)
	}
}

// pushKey lets a key stand whose job has ended.
func (s *State) pushKey(r *keyRecord) {
	r.written = s.generation // a snapshot under way has it as that of a live job, or not at all
	s.placeKey(r)
}

// placeKey puts the key of a job that has ended where it expires.
func (s *State) placeKey(r *keyRecord) {
	r.lane.window.put(r.seq, r)
	if r.brief {
		r.lane.brief.put(r.seq, r)
	}
	s.rekey(r.lane)
}

// pullKey takes a key out of the window.
func (s *State) pullKey(r *keyRecord) {
	s.touchKey(r)
	l := r.lane
	l.window.take(r.seq)
	if r.brief {
		l.brief.take(r.seq)
	}
	s.rekey(l)
}

// removeKey lets a key stand for nothing. What it stood for is none of its business.
func (s *State) removeKey(r *keyRecord) {
	if r.seq != 0 {
		s.pullKey(r)
	}
	delete(r.lane.keys, r.hash)
	s.countKey(r.lane, -1)
}

// expireKey removes the key of a job that has ended.
func (s *State) expireKey(r *keyRecord) {
	if r.lane.watched() {
		if j := s.holder(r); j != nil {
			s.touch(j)
		} else {
			s.markKey(r)
		}
	}
	s.removeKey(r)
}

// past reports whether a key's window is over, though it was not collected yet. In a lane that never moved it holds until then.
func (s *State) past(r *keyRecord) bool {
	return r.lane.Epoch != 0 && r.seq != 0 && r.expires <= s.time
}

// holder returns the job whose key it is, and nil when the key has outlived it.
func (s *State) holder(r *keyRecord) *Job {
	j := s.jobs[r.job]
	if j == nil || j.Lane != r.lane || s.keyOf(j) != r {
		return nil
	}
	return j
}

// keyOf returns what a job's key stands for it by, and nil when it does not.
func (s *State) keyOf(j *Job) *keyRecord {
	if j.key != nil || !j.State.Ended() || j.Spec.Key == "" {
		return j.key
	}
	if r := j.Lane.keys[hashKey(j.Spec.Key)]; r != nil && r.job == j.ID {
		return r
	}
	return nil
}

// expireKeys forgets keys whose window is over.
func (s *State) expireKeys() {
	left := s.limits.TimersPerEntryMax
	for i := range s.keyed {
		for h := &s.keyed[i]; left > 0 && len(*h) > 0; left-- {
			r := h.First().first()
			if r.expires > s.time {
				break
			}
			s.expireKey(r)
		}
	}
}

// takeKey makes the key stand for a live job.
func (s *State) takeKey(l *Lane, h keyHash, j *Job) {
	j.key = &keyRecord{lane: l, hash: h, job: j.ID, body: j.BodyHash}
	l.setKey(j.key)
	s.countKey(l, 1)
}

// countKey adds n, 1 or -1, to every counter of keys that the lane's are counted in.
func (s *State) countKey(l *Lane, n int64) {
	s.keyRecords += n
	if o := l.Tenant.organization; o != nil {
		o.keys += n
	}
}

func (l *Lane) setKey(r *keyRecord) {
	if l.keys == nil {
		l.keys = map[keyHash]*keyRecord{}
	}
	l.keys[r.hash] = r
}

// KeyExpires returns when the first of the lane's keys expires; 0 while none of their jobs has ended.
func (l *Lane) KeyExpires() cell.Instant {
	var at cell.Instant
	for _, keys := range l.keyQueues() {
		if keys.len() > 0 {
			if first := keys.first().expires; at == 0 || first < at {
				at = first
			}
		}
	}
	return at
}

// HasKey reports whether a job's key stands for it still.
func (s *State) HasKey(j *Job) bool { return s.keyOf(j) != nil }

// startWindow lets the key of a job that has just ended stand until its window is over.
func (s *State) startWindow(j *Job) {
	r := j.key
	if r == nil {
		return
	}
	j.key = nil
	window := s.limits.KeyWindow
	if r.brief = j.Spec.KeyWindow != 0; r.brief {
		window = min(window, j.Spec.KeyWindow)
	}
	r.seq, r.expires = j.finishSeq, after(j.Finished, window)
	s.pushKey(r)
}

// endWindow lets the key of a job that will run again hold for as long as the job lives. A key that had expired is taken anew; where it stands
// for another job now, this one goes on without.
func (s *State) endWindow(j *Job) {
	if j.Spec.Key == "" {
		return
	}
	h := hashKey(j.Spec.Key)
	r := j.Lane.keys[h]
	if r != nil && r.job != j.ID && s.past(r) {
		s.expireKey(r)
		r = nil
	}
	switch {
	case r == nil:
		s.takeKey(j.Lane, h, j)
	case r.job == j.ID:
		s.pullKey(r)
		r.seq, r.expires, r.brief = 0, 0, false
		j.key = r
	default:
		s.count(j, -1)
		j.Spec.Key = ""
		s.count(j, 1)
	}
}
