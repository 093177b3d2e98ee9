package engine

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/fairlead/fairlead/cell"
)

// build inserts the decoded records into the state's indexes, in their original order.
func (rs *restorer) build() {
	s := rs.state
	slabs, jobs := rs.buildShelves(rs.slabs, slices.Concat(rs.jobs...))
	rs.jobs, rs.slabs = nil, nil
	sortJobs(jobs)

	// The three tasks write to different fields, and only the first to rs.
	var twice *cell.JobID
	var doubted []*Job
	rs.parallel(
		func() { rs.buildLanes(jobs, slabs) },
		func() { twice = s.indexJobs(jobs, slabs) },
		func() { doubted = indexKeys(jobs, slabs) },
	)
	if twice != nil {
		rs.contradiction("job %v appears twice", *twice)
	}
	if rs.fault != nil {
		return
	}

	rs.buildKeys(doubted)
	rs.buildObjects()
	if rs.fault == nil {
		slices.SortFunc(rs.changes, func(a, b changeRecord) int {
			return cmp.Compare(a.number, b.number)
		})
		rs.buildChanges()
		s.freezeQueued()
		s.store.cooling = nil // it had room for every job
	}
}

func sortJobs(jobs []readJob) {
	slices.SortFunc(jobs, func(a, b readJob) int { return cmp.Compare(a.seq, b.seq) })
}

// buildShelves adds slabs to their lanes and returns those it kept. Slabs must not overlap, but a
// job written out of order widens its slab's range. The jobs of such a slab are appended to jobs
// instead.
func (rs *restorer) buildShelves(slabs []readSlab, jobs []readJob) ([]readSlab, []readJob) {
	s := rs.state
	slices.SortFunc(slabs, func(a, b readSlab) int { return cmp.Compare(a.lastSeq(), b.lastSeq()) })
	kept := slabs[:0]
	for _, b := range slabs {
		var end uint64
		if last := b.lane.slabStore.Before(math.MaxUint64); last != nil {
			end = last.lastSeq()
		}

		if b.firstSeq() > end && b.lastSeq() <= s.serials.accepted && !b.lane.watched() &&
			!s.store.slabs.Full() {
			s.addSlab(b.jobSlab)
			kept = append(kept, b)
			continue
		}

		for at := range b.jobs {
			jobs = append(jobs, s.ownRecord(*slabPos{b.jobSlab, at}.read(&Job{})))
		}
	}
	return kept, jobs
}

// buildLanes adds the jobs to their lanes' lists, counters and timers.
func (rs *restorer) buildLanes(jobs []readJob, slabs []readSlab) {
	s := rs.state
	keys := len(s.directory.concurrency)
	var shelved Job
	for _, slab := range slabs {
		for at := range slab.jobs {
			s.enterKeys(slabPos{slab.jobSlab, at}.read(&shelved), false)
			s.count(&shelved, 1)
		}
	}

	var ended []readJob
	for _, r := range jobs {
		j := r.job
		if j.Seq == 0 || j.Lane.numbered(j.Seq) != nil ||
			max(j.Seq, j.place()) > s.serials.accepted ||
			j.Lane.placeTaken(j) {
			rs.contradiction("job %v, number %d of %d, appears twice or was never accepted",
				j.ID, j.Seq, s.serials.accepted)
			return
		}

		if j.State.Ended() != (j.finishSeq != 0) || (j.Dropped && !j.State.Ended()) ||
			(j.State == Leased && j.Lease.Token.Attempt != j.Attempt) {
			rs.contradiction("job %v is %v, ended as number %d, on attempt %d",
				j.ID, j.State, j.finishSeq, j.Attempt)
			return
		}

		s.register(j, false)
		if j.State.Ended() {
			ended = append(ended, readJob{job: j, seq: j.finishSeq})
		}
	}

	if len(s.directory.concurrency) != keys {
		rs.contradiction("live jobs carry %d concurrency keys that have no record",
			len(s.directory.concurrency)-keys)
	}

	for _, c := range s.directory.concurrency {
		if c.live == [2]int64{} {
			rs.contradiction("no live job carries concurrency key %q of tenant %q",
				c.key, c.tenant.Policy.Tenant)
		}
	}

	sortJobs(ended)
	rs.buildFinished(ended)
}

func (rs *restorer) buildFinished(ended []readJob) {
	var seq uint64
	for _, r := range ended {
		j := r.job
		if j.finishSeq <= seq || j.finishSeq > rs.state.serials.ended ||
			(j.Dropped && j.Lane.Epoch == 0 && !rs.state.limits.TieredRetention &&
				oldestIn(j.Lane.finished[:], false) != nil) {
			rs.contradiction("job %v ended as number %d of %d, after number %d",
				j.ID, j.finishSeq, rs.state.serials.ended, seq)
			return
		}

		seq = j.finishSeq
		j.finishedList().push(j)
	}
}

// indexJobs builds the id index and returns a duplicate id, if any.
func (s *State) indexJobs(jobs []readJob, slabs []readSlab) (twice *cell.JobID) {
	idAt := func(position int32) cell.JobID { // State.store.all is being filled meanwhile
		if position < 0 {
			return s.store.idAt(position)
		}
		return jobs[position].job.ID
	}
	add := func(tag uint32, position int32) {
		same := func(other int32) bool { return idAt(other) == idAt(position) }
		if _, found := s.store.byID.Find(tag, same); found {
			twice = new(idAt(position))
			return
		}
		s.store.byID.Add(tag, position)
	}
	for i, r := range jobs {
		add(r.id, int32(i))
	}

	for _, slab := range slabs {
		for at, t := range slab.tags {
			add(t.id, slab.position(at))
		}
	}
	return twice
}

// indexKeys indexes the idempotency keys of live jobs. It returns the jobs whose key's tag collides
// with another's. Those can be checked for duplicates only after the lanes list their jobs.
func indexKeys(jobs []readJob, slabs []readSlab) (doubted []*Job) {
	add := func(l *Lane, tag uint32, seq uint64) (doubt bool) {
		if tag == 0 {
			return false
		}
		ix := &l.ownKeys().index
		_, doubt = ix.Find(tag, func(keyRef) bool { return true })
		ix.Add(tag, keyOfNumber(seq))
		return doubt
	}
	for _, r := range jobs {
		if add(r.job.Lane, r.key, r.seq) {
			doubted = append(doubted, r.job)
		}
	}

	for _, slab := range slabs {
		for at, t := range slab.tags {
			if add(slab.lane, t.key, slab.jobs[at].seq) {
				doubted = append(doubted, slabPos{slab.jobSlab, at}.read(&Job{}))
			}
		}
	}
	return doubted
}

// key indexes a finished job's idempotency key. buildKeys counts it.
func (rs *restorer) key(k *laneKey) {
	s, l := rs.state, k.lane
	if k.seq == 0 || k.seq > s.serials.ended || l.keys.at(k.seq) != nil ||
		s.key(l, k.hash).stands() {
		rs.contradiction("the key of %v, end number %d of %d, appears twice or never ended",
			k.job, k.seq, s.serials.ended)
		return
	}
	l.ownKeys().index.Add(tagOf(s.store.seed, k.hash), endedKey(k.seq))
	l.keys.runsOf(&k.keyRecord).put(&k.keyRecord)
}

// buildKeys counts the lanes' keys and queues them for expiry.
func (rs *restorer) buildKeys(doubted []*Job) {
	s := rs.state
	for _, j := range doubted {
		l, h := j.Lane, hashKey(j.Spec.Key)
		other := func(ref keyRef) bool { return ref != liveKey(j) && l.resolve(ref).record().hash == h }
		if _, found := l.keys.index.Find(tagOf(s.store.seed, h), other); found {
			rs.contradiction("the key of %v stands for another job", j.ID)
		}
	}

	for _, l := range s.directory.lanes {
		s.countKey(l, l.Keys())
		s.totals.addHeld(l, l.keysFootprint(), 1)
		s.rekey(l, l.keepsTime())
	}
}

func (rs *restorer) buildObjects() {
	sort.Slice(rs.objects, func(a, b int) bool { return rs.objects[a].seq < rs.objects[b].seq })
	var seq uint64
	for _, o := range rs.objects {
		if o.seq <= seq || o.seq > rs.state.serials.ended || o.Lane.Object(o.Kind, o.ID) != nil {
			rs.contradiction("%v %q, number %d, appears twice or was never made",
				o.Kind, o.ID, o.seq)
			return
		}
		seq = o.seq
		rs.state.insertObject(o)
	}
}

// buildChanges restores the change numbers of tracked lanes.
func (rs *restorer) buildChanges() {
	s := rs.state
	for i := range rs.changes {
		c := &rs.changes[i]
		k := c.lane.tracker
		if k == nil || c.number <= k.since || c.number > c.lane.Change ||
			k.changes.At(c.number) != nil {
			rs.contradiction("change %d of lane %v is none, or there twice", c.number, c.lane.ID)
			return
		}

		entry := &changeEntry{
			lane: c.lane, isKey: c.isKey, isObject: c.isObject, id: c.id, hash: c.hash,
			number: c.number, tracking: k.number,
		}
		switch j, r, o := s.Job(c.id), s.key(c.lane, c.hash).ended, c.lane.objects.named(c.hash); {
		case c.gone:
			k.gone++
		case c.isObject && o != nil && o.changeEntry == nil:
			entry.object, o.changeEntry = o, entry
		case !c.isKey && !c.isObject && j != nil && j.Lane == c.lane && j.changeEntry == nil:
			entry.job, j.changeEntry = j, entry
		case c.isKey && r != nil && r.job == c.id && c.lane.keys.changeEntry(r.seq) == nil:
			entry.key = keyAt{c.lane, r.seq}
			c.lane.keys.setChangeEntry(entry)
		default:
			rs.contradiction("change %d of lane %v is of nothing", c.number, c.lane.ID)
			return
		}
		k.changes.Put(c.number, entry)
	}
}
