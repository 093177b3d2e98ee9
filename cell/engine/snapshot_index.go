package engine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// The sizes of the reads of a snapshot: in order, and by offset.
const (
	scanReadBytes   = 1 << 20
	lookupReadBytes = 4 << 10
)

// SnapshotIndex exports the lanes of a stored snapshot without restoring it. It keeps 16 to 40
// bytes for each record and reads the record when it is exported, so its memory does not depend on
// the payloads. It is safe for concurrent use.
type SnapshotIndex struct {
	from   io.ReaderAt
	state  *State // has tenants and lanes, but no jobs, keys or objects
	lanes  map[*Lane]*laneIndex
	bounds map[keyHash]int64 // of the concurrency keys, by boundName
}

// laneIndex locates a lane's records.
type laneIndex struct {
	jobs, keys, objects []recordAt // by seq
	keysByHash          []keyIn
	counts              [jobStates]int64
	liveKeys            int64
}

type recordAt struct {
	seq    uint64
	offset int64
}

// keyIn is an idempotency key with its seq in laneIndex.keys.
type keyIn struct {
	hash keyHash
	seq  uint64
}

func boundName(t *Tenant, key string) keyHash {
	return hashKey(string(t.Policy.Tenant) + "\x00" + key)
}

// IndexSnapshot reads a whole snapshot and checks that every record can be decoded. It returns the
// errors of [Restore], but does not look for contradictions between jobs.
func IndexSnapshot(from io.ReaderAt) (*SnapshotIndex, error) {
	s, err := New(DefaultLimits())
	if err != nil {
		return nil, err
	}

	index := &SnapshotIndex{
		from: from, state: s, lanes: map[*Lane]*laneIndex{}, bounds: map[keyHash]int64{},
	}
	rs, in := restorer{state: s}, index.newReader(scanReadBytes)
	table := crc32.MakeTable(crc32.Castagnoli)
	for offset := int64(0); ; {
		raw, err := in.read(offset)
		if err != nil {
			return nil, fmt.Errorf("after %d records: %w", rs.records, err)
		}

		kind := raw[0]
		if kind == recordEnd {
			index.sort()
			return index, rs.end(&in.wire)
		}

		rs.crc = crc32.Update(rs.crc, table, raw)
		rs.records++
		if rs.fault == nil {
			if !rs.headed || !index.add(kind, in, offset) {
				rs.record(kind, &in.wire)
			}
			rs.unreadable(rs.records, kind, in.err)
		}
		offset += int64(len(raw))
	}
}

// add indexes a record, or returns false if it belongs in the state.
func (si *SnapshotIndex) add(kind byte, in *recordReader, offset int64) bool {
	switch kind {
	case recordJob, recordPackedJob:
		if j := in.job(kind); in.err == nil {
			l := si.own(j.Lane)
			l.jobs = append(l.jobs, recordAt{j.Seq, offset})
			l.counts[j.State]++
			if j.Spec.Key != "" && !j.State.Ended() {
				l.liveKeys++
			}
		}
	case recordKey:
		var k laneKey
		k.fields(&in.wire)
		if in.err == nil {
			l := si.own(k.lane)
			l.keys = append(l.keys, recordAt{k.seq, offset})
			l.keysByHash = append(l.keysByHash, keyIn{k.hash, k.seq})
		}
	case recordObject:
		var o Object
		o.fields(&in.wire)
		if in.err == nil {
			l := si.own(o.Lane)
			l.objects = append(l.objects, recordAt{o.seq, offset})
		}
	case recordConcurrency:
		var c concurrency
		c.fields(&in.wire)
		if in.err == nil {
			si.bounds[boundName(c.tenant, c.key)] = c.bound
		}
	case recordChange: // only a migration's source needs it
	default:
		return false
	}
	return true
}

func (si *SnapshotIndex) own(l *Lane) *laneIndex {
	if si.lanes[l] == nil {
		si.lanes[l] = &laneIndex{}
	}
	return si.lanes[l]
}

func (si *SnapshotIndex) sort() {
	for _, l := range si.lanes { // order-free: each lane is sorted by itself
		for _, records := range [][]recordAt{l.jobs, l.keys, l.objects} {
			slices.SortFunc(records, func(a, b recordAt) int { return cmp.Compare(a.seq, b.seq) })
		}
		slices.SortFunc(l.keysByHash, compareKeys)
	}
}

func compareKeys(a, b keyIn) int { return bytes.Compare(a.hash[:], b.hash[:]) }

// SavedLane summarizes a lane of a snapshot.
type SavedLane struct {
	ID                      cell.Lane
	Epoch                   cell.Epoch
	Waiting, Running, Ended int64
	// Empty is true if the lane has no jobs, idempotency keys or objects.
	Empty bool
}

// Lanes returns the lanes that the cell owned, which excludes the copies that migrations keep.
func (si *SnapshotIndex) Lanes() []SavedLane {
	var all []SavedLane
	for _, l := range si.state.directory.lanes {
		if l.Mode != cell.ModeOpen && l.Mode != cell.ModeFenced {
			continue
		}
		saved := SavedLane{ID: l.ID, Epoch: l.Epoch, Empty: true}
		if in := si.lanes[l]; in != nil {
			saved.Waiting, saved.Running = in.counts[Delayed]+in.counts[Ready], in.counts[Leased]
			saved.Ended, saved.Empty = int64(len(in.jobs))-saved.Waiting-saved.Running, false
		}
		all = append(all, saved)
	}
	return all
}

// Time returns the log's time in the snapshot.
func (si *SnapshotIndex) Time() cell.Instant { return si.state.time }

// Policies returns the policies of the tenants that are still in the cell, ordered by id.
func (si *SnapshotIndex) Policies() (all []tenancy.TenantPolicy) {
	for _, t := range si.state.Tenants() {
		if !t.lanes[0].Erased() && !t.away() {
			all = append(all, t.Policy)
		}
	}
	return all
}

// recordReader reads a snapshot's records by offset. Its wire holds the body of the last one.
type recordReader struct {
	wire

	from      io.ReaderAt
	readBytes int
	block     []byte
	blockAt   int64
	decoded   Job
	progress  Progress
}

func (si *SnapshotIndex) newReader(readBytes int) *recordReader {
	return &recordReader{
		reading: true, state: si.state, names: &names{}, shapes: &shapes{},
		from: si.from, readBytes: readBytes,
	}
}

// read returns the record at an offset with its header. It is valid until the next call.
func (r *recordReader) read(offset int64) ([]byte, error) {
	head, err := r.slice(offset, recordHeadBytes)
	if err != nil {
		return nil, err
	}

	n := binary.LittleEndian.Uint32(head[1:])
	if n > recordBytesMax {
		return nil, fmt.Errorf("a record has %d bytes: %w", n, ErrSnapshot)
	}

	raw, err := r.slice(offset, recordHeadBytes+int(n))
	if err == nil {
		r.b, r.err, r.views = raw[recordHeadBytes:], nil, false
	}
	return raw, err
}

func (r *recordReader) slice(offset int64, n int) ([]byte, error) {
	if offset < r.blockAt || offset+int64(n) > r.blockAt+int64(len(r.block)) {
		size := max(n, r.readBytes)
		r.block, r.blockAt = slices.Grow(r.block[:0], size)[:size], offset
		got, err := r.from.ReadAt(r.block, offset)
		r.block = r.block[:got]
		if got < n {
			return nil, fmt.Errorf("%w: %w", err, ErrSnapshot)
		}
	}
	return r.block[offset-r.blockAt:][:n], nil
}

// job decodes the last record. The job is valid until the next call.
func (r *recordReader) job(kind byte) *Job {
	r.progress, r.views = Progress{}, true
	r.decoded = Job{packed: kind == recordPackedJob, Progress: &r.progress}
	r.decoded.fields(&r.wire)
	return &r.decoded
}
