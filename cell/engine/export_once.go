package engine

import (
	"bytes"

	"github.com/fairlead/fairlead/cell"
)

// A job changes several times while it is copied, and its payload does not. The source therefore
// remembers which large payloads it has exported, and leaves them out of later records.
//
// This memory is a guess, because a chunk can be lost. The target rejects a chunk with ErrCursor if
// it lacks a payload. The mover then asks for that chunk again, and the source forgets everything
// whenever an export does not begin where the previous one ended.

// sentPayloadBytesMin is the size from which leaving a payload out is worth remembering it.
const sentPayloadBytesMin = 256

// sentPayloads is the set of jobs whose payloads a series of consecutive exports contained. It is
// not replicated. A nil set remembers nothing.
type sentPayloads struct {
	end  Cursor                // of the latest export
	jobs map[cell.JobID]uint64 // Job.Seq, because an id can be reused
}

// ExportOnce is like [State.Export], but leaves out the large payloads that the preceding calls
// returned.
func (s *State) ExportOnce(
	lane cell.Lane, from Cursor, bytesMax, steps int,
) (records Chunk, count int, next Cursor, err error) {
	l := s.Lane(lane)
	if l == nil || l.tracker == nil {
		return s.Export(lane, from, bytesMax, steps)
	}

	sent := &l.tracker.sent
	if sent.jobs == nil || sent.end != from {
		sent.jobs = map[cell.JobID]uint64{}
	}
	records, count, next, err = s.export(lane, from, bytesMax, steps, sent)
	sent.end = next
	return records, count, next, err
}

// add notes that a job is being exported, and reports whether its payload can be left out.
func (p *sentPayloads) add(j *Job) (repeated bool) {
	large := j.Spec.Content.DataBytes() >= sentPayloadBytesMin
	if p == nil || !large || !j.packed || j.IsPost() {
		return false
	}

	repeated = p.jobs[j.ID] == j.Seq
	p.jobs[j.ID] = j.Seq
	return repeated
}

// forget notes that a job's deletion is being exported.
func (p *sentPayloads) forget(id cell.JobID) {
	if p != nil {
		delete(p.jobs, id)
	}
}

// omitPayload turns a job's record into a portableJobUpdate.
func (p *portable) omitPayload() {
	rest := *p.job
	rest.Spec.Content = rest.Spec.Content.withoutData()
	p.job, p.update, p.omittedBytes = &rest, true, uint64(p.job.Spec.Content.DataBytes())
}

// importRecords decodes a chunk, and gives each job whose payload was left out the content that it
// has in the lane or earlier in the chunk. It returns ErrCursor if there is none.
func (s *State) importRecords(l *Lane, chunk []byte) ([]portable, error) {
	records, err := portables(chunk, &s.store.shapes)
	if err != nil {
		return nil, err
	}

	earlier := map[cell.JobID]*Job{} // nil for a deleted job
	for i := range records {
		p := &records[i]
		if p.kind == portableJobGone {
			earlier[p.id] = nil
		}
		if p.kind != portableJob {
			continue
		}

		if p.update {
			had, inChunk := earlier[p.job.ID]
			if !inChunk {
				had = s.Job(p.job.ID)
			}
			if had == nil || (!inChunk && had.Lane != l) || !p.omitsPayloadOf(had) {
				return nil, ErrCursor
			}
			p.job.Spec.Content = had.Spec.Content
		}
		earlier[p.job.ID] = p.job
	}
	return records, nil
}

// omitsPayloadOf reports whether j has the payload that an update left out.
func (p *portable) omitsPayloadOf(j *Job) bool {
	content := j.Spec.Content
	return j.Seq == p.job.Seq && uint64(content.DataBytes()) == p.omittedBytes &&
		bytes.Equal(content.withoutData(), p.job.Spec.Content)
}
