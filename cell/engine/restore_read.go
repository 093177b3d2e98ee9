package engine

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/fairlead/fairlead/cell/slab"
)

// A snapshot is read in blocks, so that memory holds the state and not also its bytes. Blocks begin
// small and double: most snapshots are tiny, and a record's length is not believed before its bytes
// have come.
const (
	blockBytesMin = 1 << 10
	blockBytesMax = 4 << 20
	// recordBytesMax bounds a record: a job came in one entry, and its result in another.
	recordBytesMax = 256 << 20
	// decodersMax is how many tasks share the jobs of a block, and decoderJobsMin the fewest that are
	// worth one.
	decodersMax    = 8
	decoderJobsMin = 256
)

// read takes in all records. A fault in one of them counts only once the checksum has shown that it
// was written so. While the jobs of one block are decoded, the next block is read.
func (rs *restorer) read(in io.Reader) error {
	var block, next []byte
	var readErr error
	for {
		rest, end, err := rs.scan(block)
		switch {
		case err != nil:
			return err
		case end != nil:
			rs.decodeJobs()
			return rs.end(end)
		case readErr != nil:
			return fmt.Errorf("after %d records: %w: %w", rs.records, readErr, ErrSnapshot)
		}
		rs.decodeJobs(func() {
			size := max(2*len(rest), min(max(blockBytesMin, 2*len(block)), blockBytesMax))
			next = slices.Grow(next[:0], size)[:size]
			var n int
			n, readErr = io.ReadFull(in, next[copy(next, rest):])
			next = next[:len(rest)+n]
		})
		block, next = next, block
	}
}

// scan takes in the whole records of a block, except that jobs are only noted. It returns the bytes
// of a record that goes on in the next block, or the snapshot's last record.
func (rs *restorer) scan(block []byte) (rest []byte, end *wire, err error) {
	r := &wire{reading: true, state: rs.state, names: &rs.names}
	for rest = block; len(rest) >= recordHeadBytes; {
		kind, n := rest[0], binary.LittleEndian.Uint32(rest[1:])
		if n > recordBytesMax {
			return nil, nil, fmt.Errorf("record %d has %d bytes: %w", rs.records, n, ErrSnapshot)
		}
		size := recordHeadBytes + int(n)
		if len(rest) < size {
			break
		}
		if r.b, r.err = rest[recordHeadBytes:size], nil; kind == recordEnd {
			end = r
			break
		}
		rest = rest[size:]
		if rs.records++; rs.fault == nil {
			rs.record(kind, r)
			rs.unreadable(rs.records, kind, r.err)
		}
	}
	rs.crc = crc32.Update(rs.crc, crc32.MakeTable(crc32.Castagnoli), block[:len(block)-len(rest)])
	return rest, end, nil
}

// unreadable notes why a record cannot be read, if it cannot.
func (rs *restorer) unreadable(number uint64, kind byte, err error) {
	if err != nil && rs.fault == nil {
		rs.fault = fmt.Errorf("record %d, of kind %d: %w", number, kind, err)
	}
}

func (rs *restorer) end(r *wire) error {
	var records uint64
	unsigned(r, &records)
	var crc [4]byte
	r.fixed(crc[:])
	if r.err != nil || records != rs.records || binary.LittleEndian.Uint32(crc[:]) != rs.crc {
		return fmt.Errorf("count or checksum differ after %d records: %w", rs.records, ErrSnapshot)
	}
	return rs.fault
}

// notedJob is a job's record in the block that is being read.
type notedJob struct {
	body   []byte
	number uint64 // among all records
	kind   byte
}

// tags are what a job is indexed by. That of the key is 0 unless the job lives and has one.
type tags struct{ id, key uint32 }

func (s *State) tagsOf(j *Job) tags {
	t := tags{id: tagOf(s.seed, j.ID)}
	if j.Spec.Key != "" && !j.State.Ended() {
		t.key = tagOf(s.seed, hashKey(j.Spec.Key))
	}
	return t
}

// readJob is a job with what sorts and indexes it, so that those need not look at millions of jobs.
type readJob struct {
	tags

	job *Job
	seq uint64
}

// readSlab is the same for jobs that are shelved as they are read.
type readSlab struct {
	*jobSlab

	tags []tags
}

// decodeJobs decodes the jobs that were noted, at the same time as the other tasks.
func (rs *restorer) decodeJobs(tasks ...func()) {
	noted := rs.noted
	n := min(decodersMax, (len(noted)+decoderJobsMin-1)/decoderJobsMin)
	for i := range n {
		if i == len(rs.decoders) {
			rs.decoders = append(rs.decoders, &jobDecoder{})
		}
		from, to := len(noted)*i/n, len(noted)*(i+1)/n
		tasks = append(tasks, func() { rs.decoders[i].decode(rs.state, noted[from:to]) })
	}
	rs.parallel(tasks...)
	for _, d := range rs.decoders {
		rs.unreadable(d.failed.number, d.failed.kind, d.err)
		rs.jobs, rs.slabs = append(rs.jobs, slices.Clone(d.jobs)), append(rs.slabs, d.slabs...)
		d.jobs, d.slabs = d.jobs[:0], d.slabs[:0]
	}
	rs.noted = noted[:0]
}

// jobDecoder is what one task keeps from block to block. It only reads the state.
type jobDecoder struct {
	names  names
	shapes shapes
	err    error
	failed notedJob

	// run is jobs of one lane that follow each other, and may become a slab. Their contents are
	// parts of the block.
	run      []Job
	runBytes int

	// Of the present block.
	jobs  []readJob
	slabs []readSlab
}

func (d *jobDecoder) decode(s *State, noted []notedJob) {
	r := &wire{reading: true, state: s, names: &d.names, shapes: &d.shapes, views: true}
	progress := &Progress{}
	var j Job
	for _, n := range noted {
		j, r.b = Job{packed: n.kind == recordPackedJob, Progress: progress}, n.body
		if j.fields(r); r.err != nil {
			d.err, d.failed = r.err, n
			return
		}
		if s.shareProgress(&j) {
			*progress = Progress{}
		} else {
			progress = &Progress{}
		}
		if !j.shelvable() {
			d.keep(s, &j)
			continue
		}
		if n := len(d.run); n > 0 && (j.Lane != d.run[0].Lane || j.Seq <= d.run[n-1].Seq ||
			n == slab.RecordsMax || d.runBytes+j.ownBytes() > slabBytesMax) {
			d.endRun(s)
		}
		d.run, d.runBytes = append(d.run, j), d.runBytes+j.ownBytes()
	}
	d.endRun(s)
}

// keep gives a job a record of its own.
func (d *jobDecoder) keep(s *State, j *Job) { d.jobs = append(d.jobs, s.ownRecord(*j)) }

func (s *State) ownRecord(j Job) readJob {
	j.Spec.Content = j.Spec.Content.clone()
	return readJob{s.tagsOf(&j), &j, j.Seq}
}

func (d *jobDecoder) endRun(s *State) {
	run, bytes := d.run, d.runBytes
	if d.run, d.runBytes = run[:0], 0; len(run) < slabJobsMin {
		for i := range run {
			d.keep(s, &run[i])
		}
		return
	}
	b := readSlab{s.newSlab(run[0].Lane, len(run), bytes), make([]tags, len(run))}
	for i := range run {
		b.put(&run[i])
		b.tags[i] = s.tagsOf(&run[i])
	}
	d.slabs = append(d.slabs, b)
}
