package engine

import (
	"crypto/sha256"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/internal/container"
)

// keyHash is the first half of an idempotency key's SHA-256. It gives records a fixed size.
type keyHash [16]byte

func hashKey(key string) keyHash {
	var room [128]byte // so that the key is not copied to the heap
	sum := sha256.Sum256(append(room[:0], key...))
	return keyHash(sum[:16])
}

// keyRecord stores the idempotency key of a finished job. It has no pointers, and only written ever
// changes. A live job's key needs no record, because the job holds the same data.
type keyRecord struct {
	hash keyHash
	job  cell.JobID
	body [16]byte
	// seq is the job's finish sequence number, and expires is the end of the key's window.
	seq     uint64
	expires cell.Instant
	parent  KeyParent
	written uint32 // the last snapshot generation that has this record
	brief   bool   // only deduplicates submission retries, and has its own window
	held    bool   // has outlived its window for its parent's sake
}

// keySet holds a lane's idempotency keys. A nil keySet is empty and can be read.
type keySet struct {
	index       container.Index[keyRef]
	long, brief keyRuns
	// queues are the lane's entries in State.agenda.keys: one for all finished jobs' keys and one
	// for brief keys.
	queues        [2]keyQueue
	changeEntries map[uint64]*changeEntry // for keys that outlive their jobs, by seq
}

// keyRef is 2*Seq for a live job's key and 2*finishSeq+1 for a finished job's. It is split in
// halves so that index slots need no padding.
type keyRef [2]uint32

func liveKey(j *Job) keyRef         { return keyOfNumber(j.Seq) }
func keyOfNumber(seq uint64) keyRef { return keyRef{uint32(seq >> 31), uint32(seq << 1)} }
func endedKey(seq uint64) keyRef    { return keyRef{uint32(seq >> 31), uint32(seq<<1) | 1} }

// keyTarget is the target of an idempotency key: a live job, a finished job's key record, or
// neither.
type keyTarget struct {
	live  *Job
	ended *keyRecord
}

func (k keyTarget) stands() bool { return k != keyTarget{} }

// resolve returns the target of a reference in the lane's key index.
func (l *Lane) resolve(ref keyRef) keyTarget {
	number := uint64(ref[0])<<31 | uint64(ref[1]>>1)
	if ref[1]&1 == 0 {
		return keyTarget{live: l.numbered(number)}
	}
	return keyTarget{ended: l.keys.at(number)}
}

// record returns the key's record. For a live job, seq and expires are zero.
func (k keyTarget) record() keyRecord {
	if j := k.live; j != nil {
		return keyRecord{hash: hashKey(j.Spec.Key), job: j.ID, body: j.BodyHash}
	}
	return *k.ended
}

// key looks up an idempotency key in the lane.
func (s *State) key(l *Lane, h keyHash) (k keyTarget) {
	if l.keys == nil {
		return k
	}
	_, found := l.keys.index.Find(tagOf(s.store.seed, h), func(ref keyRef) bool {
		k = l.resolve(ref)
		return k.stands() && k.record().hash == h
	})
	if !found {
		return keyTarget{}
	}
	return k
}

// ownKeys returns the lane's keySet, allocating it if necessary.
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

// ended returns the number of keys of finished jobs.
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

// after returns the first key after seq, or nil.
func (k *keySet) after(seq uint64) *keyRecord {
	if k == nil || seq+1 == 0 {
		return nil
	}
	long, brief := k.long.from(seq+1), k.brief.from(seq+1)
	if long == nil || (brief != nil && brief.seq < long.seq) {
		return brief
	}
	return long
}

// at returns the key with this seq, or nil.
func (k *keySet) at(seq uint64) *keyRecord {
	if r := k.after(seq - 1); r != nil && r.seq == seq {
		return r
	}
	return nil
}

// behind returns the number of keys after seq.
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

// changeEntry returns the changeEntry of the key with this seq, or nil.
func (k *keySet) changeEntry(seq uint64) *changeEntry {
	if k == nil {
		return nil
	}
	return k.changeEntries[seq]
}

func (k *keySet) setChangeEntry(entry *changeEntry) {
	if k.changeEntries == nil {
		k.changeEntries = map[uint64]*changeEntry{}
	}
	k.changeEntries[entry.key.seq] = entry
}
