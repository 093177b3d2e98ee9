package engine

import (
	"crypto/sha256"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/slab"
)

// KeyBytes bounds the memory of an idempotency key: its record and its place in its lane's index,
// also when that is as empty as it gets.
const KeyBytes = 128

// keyHash stands for an idempotency key: the first half of its SHA-256, so that a record's size
// does not depend on the key's.
type keyHash [16]byte

func hashKey(key string) keyHash {
	var room [128]byte // so that the key is not copied to the heap
	sum := sha256.Sum256(append(room[:0], key...))
	return keyHash(sum[:16])
}

// keyRecord is what stands under the key of a job that has ended. It has no pointers, and only
// written ever changes. The key of a live job has no record: the job says all there is to say.
type keyRecord struct {
	hash keyHash
	job  cell.JobID
	body [16]byte
	// seq is the number of the job's end, expires when the key's window is over.
	seq     uint64
	expires cell.Instant
	written uint32 // the last snapshot generation that has this record
	brief   bool   // only for repeating the submission: it has a window of its own
}

// keySet is the keys of a lane. A nil one is empty, and can be read.
type keySet struct {
	index       slab.Index[keyRef]
	long, brief keyRuns
	// queues are its places in State.keyed: by all keys of ended jobs, and by the brief ones.
	queues [2]keyQueue
	trails map[uint64]*trail // of keys that outlive their jobs, by number; see trail
}

// keyRef is twice the number of a live job's acceptance, or twice that of a key's end and one more.
// It has halves so that a slot of the index needs no padding.
type keyRef [2]uint32

func liveKey(j *Job) keyRef         { return keyOfNumber(j.Seq) }
func keyOfNumber(seq uint64) keyRef { return keyRef{uint32(seq >> 31), uint32(seq << 1)} }
func endedKey(seq uint64) keyRef    { return keyRef{uint32(seq >> 31), uint32(seq<<1) | 1} }

// standing is what a key stands for: a live job, the record of one that has ended, or neither.
type standing struct {
	live  *Job
	ended *keyRecord
}

func (k standing) stands() bool { return k != standing{} }

// resolve returns what a reference of the lane's index leads to.
func (l *Lane) resolve(ref keyRef) standing {
	number := uint64(ref[0])<<31 | uint64(ref[1]>>1)
	if ref[1]&1 == 0 {
		return standing{live: l.numbered(number)}
	}
	return standing{ended: l.keys.at(number)}
}

// record returns the key's record; that of a live job has no end.
func (k standing) record() keyRecord {
	if j := k.live; j != nil {
		return keyRecord{hash: hashKey(j.Spec.Key), job: j.ID, body: j.BodyHash}
	}
	return *k.ended
}

// key returns what a key of the lane stands for.
func (s *State) key(l *Lane, h keyHash) (k standing) {
	if l.keys == nil {
		return k
	}
	_, found := l.keys.index.Find(tagOf(s.seed, h), func(ref keyRef) bool {
		k = l.resolve(ref)
		return k.stands() && k.record().hash == h
	})
	if !found {
		return standing{}
	}
	return k
}

// ownKeys returns the lane's keys, to be changed.
func (l *Lane) ownKeys() *keySet {
	if l.keys == nil {
		l.keys = &keySet{queues: [2]keyQueue{{lane: l}, {lane: l}}}
	}
	return l.keys
}

func (k *keySet) len() int {
	if k == nil {
		return 0
	}
	return k.index.Len()
}

// ended returns how many are of jobs that have ended.
func (k *keySet) ended() int {
	if k == nil {
		return 0
	}
	return k.long.count + k.brief.count
}

func (k *keySet) runsOf(r *keyRecord) *keyRuns {
	if r.brief {
		return &k.brief
	}
	return &k.long
}

// after returns the first key of an end numbered above, and nil when there is none.
func (k *keySet) after(seq uint64) *keyRecord {
	if k == nil || seq+1 == 0 {
		return nil
	}
	long, brief := k.long.from(seq+1), k.brief.from(seq+1)
	if long == nil || brief != nil && brief.seq < long.seq {
		return brief
	}
	return long
}

// at returns the key of an end, and nil when there is none.
func (k *keySet) at(seq uint64) *keyRecord {
	if r := k.after(seq - 1); r != nil && r.seq == seq {
		return r
	}
	return nil
}

// behind returns how many keys are of ends numbered above.
func (k *keySet) behind(seq uint64) int64 {
	if k == nil {
		return 0
	}
	return k.long.behind(seq) + k.brief.behind(seq)
}

// head returns the first key of the i-th of its queues, and nil when there is none.
func (k *keySet) head(i int) *keyRecord {
	if i == 0 || k == nil {
		return k.after(0)
	}
	return k.brief.from(0)
}

// trail returns that of the key of an end, and nil when it has none.
func (k *keySet) trail(seq uint64) *trail {
	if k == nil {
		return nil
	}
	return k.trails[seq]
}

func (k *keySet) setTrail(t *trail) {
	if k.trails == nil {
		k.trails = map[uint64]*trail{}
	}
	k.trails[t.key.seq] = t
}
