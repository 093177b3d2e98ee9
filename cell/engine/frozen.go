package engine

import "strings"

// A lane with many jobs that are delayed or await a retry freezes them. A frozen job keeps its
// record, to which the timers and the lists point, but its Progress, its own times and its
// idempotency key are encoded in one string. That saves a third of its memory, and most of what the
// garbage collector scans.
//
// As with a shelved job, a lookup returns a copy, and the first change turns that copy into the
// record (see State.touch). Freezing is not replicated.

// frozenBytesMax limits the encoded part, which every lookup decodes. A larger job would save
// little in proportion.
const frozenBytesMax = 2 << 10

// frozen reports whether j is the record of a frozen job. Its Spec.Key is the encoded part, and its
// shape lacks NotBefore and Deadline.
func (j *Job) frozen() bool { return j.Progress == nil }

// is reports whether j is the record, or a copy of it if it is frozen.
func (j *Job) is(record *Job) bool {
	return j == record || (j.thawed && record.frozen() && j.ID == record.ID)
}

// waitsAgain reports whether the job waits, has or had a delay, a backoff or a Wait, and is in no
// index of links.
func (j *Job) waitsAgain() bool {
	return (j.WakeAt != 0 || j.Parked()) && j.State <= Ready && j.Spec.Links == nil
}

// freezeLater queues a job for freezing. That must wait, because the caller holds its record.
func (s *State) freezeLater(j *Job) {
	if j.waitsAgain() && j.Lane.counts[j.State] > s.store.shelveFrom {
		s.store.cooling = append(s.store.cooling, j)
	}
}

// freezeQueued freezes the queued jobs that still qualify. It runs at the end of Apply and of a
// restore. The previous records become copies, so that those in Applied stay valid.
func (s *State) freezeQueued() {
	for len(s.store.cooling) > 0 {
		j := takeLast(&s.store.cooling)
		if j.gone || j.thawed || !j.waitsAgain() || j.Lane.watched() ||
			len(j.Error)+j.HistoryBytes()+len(j.Result.Data)+len(j.waitList()) > frozenBytesMax {
			continue
		}

		w, sp := &s.tracking.scratch, j.Spec.Whole()
		w.b = w.b[:0]
		j.frozenFields(w, &sp)
		sp.NotBefore, sp.Deadline, sp.Key = 0, 0, string(w.b)
		record := new(*j)
		record.Progress, record.Spec, j.thawed = nil, s.store.shapes.keep(&sp), true
		record.changeEntry = nil // left from a migration that is over
		s.replaceRecord(record)
	}
}

// thaw returns the job of a record, which may be nil. For a frozen record that is a copy.
func (j *Job) thaw() *Job {
	if j == nil || !j.frozen() {
		return j
	}
	job, sp := new(*j), j.Spec.Whole()
	job.Progress, job.thawed = &Progress{}, true
	job.frozenFields(&wire{b: []byte(j.Spec.Key), reading: true}, &sp)
	job.Spec.Key = sp.Key
	if sp.NotBefore != 0 || sp.Deadline != 0 {
		job.Spec = sp.Kept()
	}
	return job
}

// frozenView is like thaw for a scan of many jobs. Each copy replaces the previous one.
type frozenView struct {
	job      Job
	progress Progress
	spec     Spec
	names    names
	buf      []byte
}

func (v *frozenView) view(j *Job) *Job {
	if !j.frozen() {
		return j
	}
	v.job, v.progress, v.spec, v.buf = *j, Progress{}, j.Spec.Whole(), append(v.buf[:0], j.Spec.Key...)
	v.job.Progress, v.job.thawed = &v.progress, true
	v.job.frozenFields(&wire{b: v.buf, reading: true, names: &v.names}, &v.spec)
	v.job.Spec.shape, v.job.Spec.Key = (*shape)(&v.spec), v.spec.Key
	return &v.job
}

// unfreeze turns the copy of a frozen job into its record, and does nothing for other jobs. Other
// copies of the job must not be used afterwards.
func (s *State) unfreeze(j *Job) {
	if !j.thawed {
		return
	}
	record := j.Lane.list.At(j.Seq)
	if record == nil || !record.frozen() {
		panic("engine: changing an outdated copy of job " + j.ID.String())
	}
	j.thawed, j.written, j.timer, j.position = false, record.written, record.timer, record.position
	s.replaceRecord(j)
	j.Lane.digest.adopt(s, j)
	s.freezeLater(j) // the change may leave it waiting
}

// replaceRecord makes everything that points to a job's record point to j.
func (s *State) replaceRecord(j *Job) {
	*s.store.all.At(int(j.position)) = j
	j.Lane.list.Replace(j.Seq, j)
	if j.timer != 0 {
		j.Lane.timers.At(int(j.timer) - 1).job = j
	}
}

// frozenFields encodes what a frozen record lacks. The encoding never leaves the process. It must
// have every field of Progress that an unfinished job can have.
func (j *Job) frozenFields(w *wire, sp *Spec) {
	text(w, &sp.Key)
	signed(w, &sp.NotBefore)
	signed(w, &sp.Deadline)
	if !w.more(j.Attempt != 0 || j.Error != "" || j.metering != nil) {
		return
	}

	unsigned(w, &j.LastOutcome)
	signed(w, &j.Attempt)
	signed(w, &j.Failed)
	signed(w, &j.Lost)
	signed(w, &j.Crashes)
	signed(w, &j.LeasedAt)
	w.lease(&j.Lease)
	unsigned(w, &j.Lease.Tier)
	text(w, &j.Lease.Waited)
	w.payload(&j.Result)
	signed(w, &j.Charged)
	signed(w, &j.Ran)
	m := j.Metering()
	text(w, &m.history)
	w.resources(&m.Used)
	if w.reading {
		j.setMetering(m)
	}

	j.meteringEnd(w)
	j.quotaEnd(w)
	j.carryoverEnd(w)
	j.retriesEnd(w)
	j.timeoutEnd(w)
	w.bool(&j.Lease.Unconfirmed)
	w.bool(&j.Continues)
	w.partOf(string(m.history), &j.Error)
	if w.more(j.hasWaitFields()) {
		j.waitsEnd(w)
	}
}

// partOf encodes a text by its position in whole, if whole contains it.
func (w *wire) partOf(whole string, v *string) {
	at, n := 0, len(*v)
	if !w.reading {
		at = strings.Index(whole, *v)
	}

	small(w, &at)
	if at < 0 {
		text(w, v)
	} else {
		small(w, &n)
		if w.reading {
			*v = whole[at : at+n]
		}
	}
}
