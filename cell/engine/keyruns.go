package engine

import (
	"slices"
	"sort"
)

// keyRuns holds the idempotency keys of finished jobs in finish order. Records are stored by value
// in pointer-free slabs, which the garbage collector does not scan. Slabs are small and are
// reallocated when sparse, so a key retains little more than its own memory.
//
// A pointer to a record is valid until the next put or take.
type keyRuns struct {
	runs  []keyRun // none is empty
	count int
}

// keyRun is one slab.
type keyRun struct {
	records []keyRecord
	head    int    // the records before it are gone
	last    uint64 // the last record's seq, cached for searches
}

// keyRunMax is the most records in a slab. They fill 8 KiB.
const keyRunMax = 102

func keyRunOf(records []keyRecord) keyRun {
	return keyRun{records: slices.Clone(records), last: records[len(records)-1].seq}
}

// find returns the run and index of the first record at or after seq. If there is none, run is
// len(kr.runs).
func (kr *keyRuns) find(seq uint64) (run, at int) {
	if n := len(kr.runs); n == 0 || kr.runs[n-1].last < seq {
		return n, 0
	}
	if kr.runs[0].last < seq {
		run = sort.Search(len(kr.runs), func(i int) bool { return kr.runs[i].last >= seq })
	}
	r := &kr.runs[run]
	live := r.records[r.head:]
	if live[0].seq >= seq {
		return run, r.head
	}
	return run, r.head + sort.Search(len(live), func(i int) bool { return live[i].seq >= seq })
}

// from returns the first record at or after seq, or nil.
func (kr *keyRuns) from(seq uint64) *keyRecord {
	run, at := kr.find(seq)
	if run == len(kr.runs) {
		return nil
	}
	return &kr.runs[run].records[at]
}

// put adds a record with a unique seq. Only a restore inserts out of order.
func (kr *keyRuns) put(k *keyRecord) {
	kr.count++
	run, at := kr.find(k.seq)
	if run == len(kr.runs) {
		kr.append(k)
		return
	}
	r := &kr.runs[run]
	r.records = slices.Insert(r.records, at, *k)
	if live := r.records[r.head:]; len(live) > keyRunMax {
		half := len(live) / 2
		kr.runs = slices.Replace(kr.runs, run, run+1, keyRunOf(live[:half]), keyRunOf(live[half:]))
	}
}

func (kr *keyRuns) append(k *keyRecord) {
	n := len(kr.runs)
	if n == 0 || len(kr.runs[n-1].records) == cap(kr.runs[n-1].records) {
		// Slab size grows with the number of keys, so a lane with few keys uses little memory.
		room := min(keyRunMax, max(2, kr.count/4))
		kr.runs = append(kr.runs, keyRun{records: slices.Grow([]keyRecord(nil), room)})
	}
	r := &kr.runs[len(kr.runs)-1]
	r.records, r.last = append(r.records, *k), k.seq
}

// take removes the record with this seq, which must exist.
func (kr *keyRuns) take(seq uint64) {
	run, at := kr.find(seq)
	if run == len(kr.runs) || kr.runs[run].records[at].seq != seq {
		panic("engine: no key of that number stands")
	}

	kr.count--
	r := &kr.runs[run]
	if at == r.head {
		r.head++
	} else {
		r.records = slices.Delete(r.records, at, at+1)
	}

	live := r.records[r.head:]
	unused := cap(r.records) - len(live)
	switch {
	case kr.count == 0:
		kr.runs = nil
	case len(live) == 0 && run == 0:
		kr.runs[0], kr.runs = keyRun{}, kr.runs[1:]
	case len(live) == 0:
		kr.runs = slices.Delete(kr.runs, run, run+1)
	case unused > 2*kr.count, run > 0 && run < len(kr.runs)-1 && unused > 1+len(live)/4:
		// With many keys the first and last runs are not compacted: they drain and fill anyway.
		*r = keyRunOf(live)
	default:
		r.last = live[len(live)-1].seq
	}

	if kr.count == keyRunMax { // release a backing array that may have been huge
		kr.runs = slices.Clone(kr.runs)
	}
}

// behind returns the number of records after seq.
func (kr *keyRuns) behind(seq uint64) int64 {
	run, at := kr.find(seq + 1)
	if run == len(kr.runs) {
		return 0
	}
	n := len(kr.runs[run].records) - at
	for _, r := range kr.runs[run+1:] {
		n += len(r.records) - r.head
	}
	return int64(n)
}
