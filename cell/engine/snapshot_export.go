package engine

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// LaneChunk is a part of a lane, in the form that an [ImportFact] takes.
type LaneChunk struct {
	Records    []byte
	Begin, End Cursor
	// Jobs counts the jobs since the previous chunk, including skipped ones.
	Jobs int64
	// Digest is the lane's digest. Only the last chunk has it.
	Digest []byte
}

// Export passes a lane's records to send in chunks of about bytesMax bytes, in the order of
// [State.Export]. It skips the records up to from, which an earlier export has delivered. It
// returns ErrTenantUnknown, or the first error from reading or sending.
func (si *SnapshotIndex) Export(
	lane cell.Lane, from Cursor, bytesMax int, send func(LaneChunk) error,
) error {
	l := si.state.Lane(lane)
	if l == nil {
		return ErrTenantUnknown
	}

	e := &laneExport{
		laneIndex: cmp.Or(si.lanes[l], &laneIndex{}),
		bounds:    si.bounds,
		bytesMax:  bytesMax,
		send:      send,
		in:        si.newReader(lookupReadBytes),
		keyIn:     si.newReader(lookupReadBytes),
		chunk:     LaneChunk{Begin: from, End: from},
	}
	e.exported = make([]bool, len(e.keys))

	for _, export := range []func() error{e.exportJobs, e.exportKeys, e.exportObjects} {
		if err := export(); err != nil {
			return err
		}
	}

	e.out.putAccount(si.state, l)
	digest := sumLane(&e.buckets, e.counts, e.liveKeys+int64(len(e.keys)), l.Charged)
	e.chunk.End.Seeded, e.chunk.Digest = SeededAll, digest.Sum[:]
	return e.flush()
}

// laneExport is the state of one call of SnapshotIndex.Export.
type laneExport struct {
	*laneIndex

	bounds    map[keyHash]int64
	bytesMax  int
	send      func(LaneChunk) error
	in, keyIn *recordReader

	exported     []bool // by position in keys: the key was exported with its job
	buckets      [Buckets]sum128
	chunk        LaneChunk
	out, scratch wire
}

func (e *laneExport) exportJobs() error {
	for _, at := range e.jobs {
		raw, err := e.in.read(at.offset)
		if err != nil {
			return err
		}

		j := e.in.job(raw[0])
		if e.in.err != nil {
			return e.in.err
		}

		p := portable{kind: portableJob, packed: j.packed, job: j}
		if err := e.findKey(&p); err != nil {
			return err
		}

		for _, k := range j.Spec.Keys {
			p.bounds = append(p.bounds, e.bounds[boundName(j.Lane.Tenant, k.Key)])
		}

		e.chunk.Jobs++
		if err := e.put(&p, j.ID, j.Seq); err != nil {
			return err
		}
	}
	return nil
}

// findKey sets the status of a job's idempotency key.
func (e *laneExport) findKey(p *portable) error {
	switch {
	case p.job.Spec.Key == "":
		return nil
	case !p.job.State.Ended():
		p.holds = keyLives
		return nil
	}

	i, ok := slices.BinarySearchFunc(e.keysByHash, keyIn{hash: hashKey(p.job.Spec.Key)}, compareKeys)
	if !ok {
		return nil
	}

	i, _ = slices.BinarySearchFunc(e.keys, e.keysByHash[i].seq, func(at recordAt, seq uint64) int {
		return cmp.Compare(at.seq, seq)
	})
	var k laneKey
	err := e.keyIn.decode(e.keys[i].offset, &k)
	if err == nil && k.job == p.job.ID {
		p.holds, p.expires, e.exported[i] = k.status(), k.expires, true
	}
	return err
}

func (e *laneExport) exportKeys() error {
	for i, at := range e.keys {
		if e.exported[i] {
			continue
		}

		var k laneKey
		if err := e.in.decode(at.offset, &k); err != nil {
			return err
		}

		p := portable{kind: portableKey, key: &k.keyRecord}
		if err := e.put(&p, k.hash, keyPlaces+k.seq); err != nil {
			return err
		}
	}
	return nil
}

func (e *laneExport) exportObjects() error {
	for _, at := range e.objects {
		var o Object
		if err := e.in.decode(at.offset, &o); err != nil {
			return err
		}
		p := portable{kind: portableObject, object: &o}
		if err := e.put(&p, objectHash(o.Kind, o.ID), objectPlaces+o.seq); err != nil {
			return err
		}
	}
	return nil
}

// put adds a record to the digest and, unless it is skipped, to the chunk. position is the record's
// in State.walk.
func (e *laneExport) put(p *portable, name [16]byte, position uint64) error {
	b := &e.buckets[bucketOf(name)]
	*b = b.plus(p.sum(&e.scratch))
	if position <= e.chunk.End.Seeded {
		return nil
	}
	e.out.putPortable(p)
	e.chunk.End.Seeded = position
	if len(e.out.b) < e.bytesMax {
		return nil
	}
	return e.flush()
}

func (e *laneExport) flush() error {
	chunk := e.chunk
	chunk.Records, e.out.b = e.out.b, make([]byte, 0, len(e.out.b)+len(e.out.b)/4)
	e.chunk = LaneChunk{Begin: chunk.End, End: chunk.End}
	return e.send(chunk)
}

// decode reads the record at an offset into to.
func (r *recordReader) decode(offset int64, to record) error {
	if _, err := r.read(offset); err != nil {
		return err
	}
	to.fields(&r.wire)
	return r.err
}
