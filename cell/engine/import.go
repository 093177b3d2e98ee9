package engine

import (
	"fmt"
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func (s *State) applyImport(f *ImportFact, a *Applied) Result {
	l := s.Lane(f.Lane)
	if l == nil {
		return Result{Err: ErrTenantUnknown}
	}

	switch {
	case l.Mode != cell.ModeStaged && l.Mode != cell.ModeStandby:
		return Result{Err: l.cannot("import"), Cursor: l.Cursor}
	case l.Move != f.Move:
		return Result{Err: ErrMoveStale, Cursor: l.Cursor}
	case l.wiping:
		return Result{Err: ErrLaneFilled, Cursor: l.Cursor}
	case f.Begin != l.Cursor, f.End.Seeded < f.Begin.Seeded, f.End.Change < f.Begin.Change:
		return Result{Err: ErrCursor, Cursor: l.Cursor}
	}

	records, err := s.importRecords(l, f.Records)
	if err == nil {
		err = s.checkImport(l, records, s.restingBytesMax(f.Headroom))
	}
	if err != nil {
		return Result{Err: err, Cursor: l.Cursor}
	}

	s.touchLane(l)
	for i := range records {
		s.importRecord(l, &records[i], a)
	}

	l.Cursor, l.Change = f.End, f.End.Change
	return Result{Index: s.index, Cursor: l.Cursor}
}

// restingBytesMax returns the limit on the finished jobs of lanes that are not open, which cannot
// evict any. A copy of a tenant that is at its limit needs headroom: it receives each new job
// before the eviction that made room for it, and may hold a whole seed of jobs that are already
// evicted. So each limit counts twice: the cell's, and that of each of the tenant's two lanes.
func (s *State) restingBytesMax(headroom bool) int64 {
	if !headroom {
		return s.limits.finishedCellBytes()
	}
	const most = math.MaxInt64 / 8 // so that the sum does not overflow
	return 2 * (min(s.limits.finishedCellBytes(), most) + 2*min(s.limits.FinishedBytesMax, most))
}

// checkImport returns an error that wraps ErrFormat if the records are inconsistent with each other
// or with the lane, ErrJobIDTaken, or a *cell.LimitError if the cell lacks capacity. The lane's own
// limits were already enforced by the cell that accepted the jobs.
func (s *State) checkImport(l *Lane, records []portable, restingMax int64) error {
	numbers := map[uint64]cell.JobID{}
	var jobs, bytes, keys, finished int64
	for i := range records {
		p := &records[i]
		if p.kind == portableKey && !s.key(l, p.key.hash).stands() {
			keys++
		}
		if o := p.object; o != nil && l.Object(o.Kind, o.ID) == nil {
			bytes += ObjectBytes(o.ID, o.Data)
		}
		if p.kind != portableJob {
			continue
		}

		j := p.job
		if err := l.checkNumbers(j, numbers); err != nil {
			return err
		}

		had := s.Job(j.ID)
		if had != nil && had.Lane != l {
			return fmt.Errorf("job %v: %w", j.ID, ErrJobIDTaken)
		}

		if !j.State.Ended() && (had == nil || had.State.Ended()) {
			jobs++
			bytes += j.Bytes()
		}

		if j.Pinned() && had == nil {
			bytes += j.finishedBytes()
		} else if j.State.Ended() && (had == nil || !had.State.Ended()) {
			finished += j.finishedBytes()
		}

		if p.holds != keyNone && (had == nil || !s.HasKey(had)) {
			keys++
		}
	}

	for _, c := range [...]struct {
		limit       string
		value, more int64
		bound       int64
	}{
		{"backlog_jobs_max", s.totals.liveJobs, jobs, s.limits.LiveJobsMax},
		{"backlog_bytes_max", s.totals.liveBytes, bytes, s.limits.LiveBytesMax},
		{"key_records_max", s.totals.keyRecords, keys, s.limits.KeyRecordsMax},
		{"finished_cell_bytes_max", s.totals.inactiveBytes, finished, restingMax},
	} {
		if c.more > 0 && c.value+c.more > c.bound {
			return &cell.LimitError{
				Limit: c.limit, Scope: cell.ScopeCell, Value: c.value + c.more, Bound: c.bound, RetryAfter: time.Minute,
				Remedy: "migrate the tenant to a cell with more capacity, or raise the limit",
			}
		}
	}
	return s.checkImportAllowances(l, records)
}

// checkNumbers returns an error if an imported job has the acceptance number or the place of
// another job, in the lane or in numbers, to which it adds the job's.
func (l *Lane) checkNumbers(j *Job, numbers map[uint64]cell.JobID) error {
	if had := l.numbered(j.Seq); had != nil && had.ID != j.ID {
		return fmt.Errorf("job %v has the number of %v: %w", j.ID, had.ID, ErrFormat)
	}
	if l.placeTaken(j) {
		return fmt.Errorf("job %v has another job's place in its sequence: %w", j.ID, ErrFormat)
	}

	for _, n := range [...]uint64{j.Seq, j.place()} {
		if id, ok := numbers[n]; ok && id != j.ID {
			return fmt.Errorf("job %v has the number of %v: %w", j.ID, id, ErrFormat)
		}
		numbers[n] = j.ID
	}
	return nil
}

func (s *State) importRecord(l *Lane, p *portable, a *Applied) {
	switch p.kind {
	case portableJob:
		a.Imported = append(a.Imported, s.importJob(l, p))
	case portableKey:
		s.freeKey(l, p.key.hash)
		s.importKey(l, p.key)
		s.markKey(l, p.key)
	case portableJobGone:
		if j := s.Job(p.id); j != nil && j.Lane == l {
			s.importGone(j)
			a.Removed = append(a.Removed, p.id)
		}
	case portableKeyGone:
		k := s.key(l, p.key.hash)
		if k.ended != nil && k.ended.job == p.key.job && s.holder(l, k.ended) == nil {
			s.markKey(l, k.ended)
			s.removeKey(l, k)
		}
	case portableObject:
		p.object.Lane = l
		s.setObject(p.object)
	case portableObjectGone:
		if o := l.objects.named(p.hash); o != nil {
			s.deleteObject(o)
		}
	case portableAccount:
		l.Charged, l.Account = p.account.charged, p.account.lane
		l.inherited = &p.account.tenant
	case portableEvictions:
		s.ownContents(l)
		l.evictions = *p.evicted
	}
}

// importGone removes a job and its idempotency key. A key that outlives the job arrives in its own
// record.
func (s *State) importGone(j *Job) {
	k := s.keyOf(j)
	if k.ended != nil {
		s.markKey(j.Lane, k.ended)
	}
	s.removeKey(j.Lane, k)
	s.remove(j)
}

// importKey adds the idempotency key of a finished job, behind all others.
func (s *State) importKey(l *Lane, r *keyRecord) {
	r.seq = s.number()
	s.addKey(l, r.hash, endedKey(r.seq))
	s.pushKey(l, r)
}

// freeKey removes an idempotency key that has a different owner at the source. The previous owner
// has changed there too, so its record will follow.
func (s *State) freeKey(l *Lane, h keyHash) {
	switch k := s.key(l, h); {
	case k.live != nil: // as endWindow does
		s.touch(k.live)
		s.removeKey(l, k)
		s.clearKey(k.live)
	case k.ended != nil:
		if j := s.holder(l, k.ended); j != nil {
			s.touch(j)
		} else {
			s.markKey(l, k.ended)
		}
		s.removeKey(l, k)
	}
}

// importJob creates or updates a job to match the source, and returns it.
func (s *State) importJob(l *Lane, p *portable) *Job {
	if n := max(p.job.Seq, p.job.place()); n > s.serials.accepted {
		s.serials.skipped += n - s.serials.accepted
		s.serials.accepted = n
	}

	j := s.Job(p.job.ID)
	if j != nil && j.Seq != p.job.Seq { // the id was reused
		s.importGone(j)
		j = nil
	}

	if j == nil {
		j = p.job
		j.Lane = l
		s.ownContents(l)
		s.shareProgress(j)

		if j.State.Ended() {
			j.finishSeq = s.number()
			j.finishedList().push(j)
		}

		s.stubPayload(j, &s.applying.source)
		if s.shelve(j) {
			s.enterKeys(j, false)
			s.count(j, 1)
		} else {
			j.Spec.Content = j.Spec.Content.clone()
			s.insert(j, false)
			s.mark(j)
		}
	} else if p.update {
		p.job.Spec.Content = j.Spec.Content.clone() // an earlier record may have left a stub
		s.replaceJob(j, p.job)
	} else {
		s.replaceJob(j, p.job)
		s.stubPayload(j, &s.applying.source)
		j.Spec.Content = j.Spec.Content.clone()
	}

	s.importBounds(j, p.bounds)
	if p.holds == keyNone {
		return j
	}

	h := hashKey(j.Spec.Key)
	s.freeKey(l, h)
	if p.holds == keyLives {
		s.addKey(l, h, liveKey(j))
	} else {
		s.importKey(l, &keyRecord{
			hash: h, job: j.ID, body: j.BodyHash, expires: p.expires,
			brief: j.Spec.briefKey(), parent: j.Spec.keyParent(), held: p.holds == keyHeld,
		})
	}
	return j
}

// replaceJob updates an existing job to match the source. A job whose finish is unchanged keeps its
// position among the finished jobs.
func (s *State) replaceJob(j, as *Job) {
	s.touch(j)
	s.removeKey(j.Lane, s.keyOf(j))
	s.disarm(j)
	s.count(j, -1)
	stays := j.State.Ended() && as.State.Ended() && j.Finished == as.Finished && j.Dropped == as.Dropped &&
		j.Pinned() == as.Pinned()
	retiered := stays && j.tier() != as.tier() // it finished twice in one instant, in different states
	switch {
	case retiered:
		j.finishedList().remove(j)
		as.finishSeq = j.finishSeq
	case stays:
		as.finishSeq, as.older, as.newer = j.finishSeq, j.older, j.newer
	case j.State.Ended():
		j.finishedList().remove(j)
		as.finishSeq = j.finishSeq // kept if the job was only dropped
	default:
		s.leaveKeys(j)
	}

	as.Lane, as.position, as.changeEntry, as.written = j.Lane, j.position, j.changeEntry, j.written
	ended, finished := j.State.Ended(), j.Finished
	*j = *as

	switch {
	case retiered:
		j.finishedList().push(j)
	case stays:
	case j.State.Ended():
		if !ended || finished != j.Finished {
			j.finishSeq = s.number()
		}
		s.pushFinished(j)
	default:
		j.finishSeq = 0
		s.enterKeys(j, false)
	}

	s.count(j, 1)
	s.arm(j)
}

// importBounds copies the limits of a job's concurrency keys from the source, except for keys that
// the tenant's other lane is using in this cell.
func (s *State) importBounds(j *Job, bounds []int64) {
	other := j.Lane.other()
	for i, bound := range bounds {
		c := j.Lane.Tenant.concurrency[j.Spec.Keys[i].Key]
		if bound == 0 || c == nil || c.bound == bound ||
			(other.countsLeases() && c.live[other.ID.Class.Index()] > 0) {
			continue
		}
		s.touchConcurrency(c)
		c.bound = bound
	}
}
