package engine

import (
	"errors"

	"github.com/fairlead/fairlead/cell"
)

// Inspection is an incremental [State.Check] for a running cell of any size. It walks the state a
// few steps at a time while Apply continues. Each record is checked when it is reached. Counters
// are summed by lane and adjusted whenever a visited record changes, so the final sums describe a
// single moment. Unlike Check, it does not verify the lease counts of tenants and concurrency keys,
// or the changes of migrating lanes.
type Inspection struct {
	state  *State
	number uint64 // see State.inspections.started
	lanes  int    // number of lanes started
	lane   *Lane  // the current lane; nil between lanes
	walk   Walk
	sums   laneSums
	total  laneSums // of the lanes that are done
	key    uint64   // finish sequence number of the last key checked
	keys   bool     // the lane's jobs are done and its keys are being checked
	found  checker
}

// Inspect starts an inspection, replacing any in progress.
func (s *State) Inspect() *Inspection {
	s.inspections.started++
	s.inspections.current = &Inspection{
		state: s, number: s.inspections.started, found: checker{state: s},
	}
	return s.inspections.current
}

// Step checks about the given number of records and calls look for each job among them. An error
// from look counts as a fault. Step must not be called again once it reports done.
func (insp *Inspection) Step(records int, look func(*Job) error) (done bool) {
	for range records {
		switch {
		case insp.keys:
			insp.stepKey()
		case insp.lane != nil:
			insp.stepJob(look)
		case insp.lanes < len(insp.state.directory.lanes):
			insp.lane, insp.sums = insp.state.directory.lanes[insp.lanes], laneSums{}
			insp.lanes++
		default:
			insp.found.total(&insp.total)
			insp.Close()
			return true
		}
	}
	return false
}

// Close ends the inspection, complete or not.
func (insp *Inspection) Close() {
	if insp.state.inspections.current == insp {
		insp.state.inspections.current = nil
	}
}

// Err returns all faults that were found, and nil when there were none.
func (insp *Inspection) Err() error { return errors.Join(insp.found.faults...) }

func (insp *Inspection) stepJob(look func(*Job) error) {
	l := insp.lane
	j := insp.walk.Next(l)
	if j == nil {
		insp.sumLane()
		return
	}

	if j.Lane != l {
		insp.found.fault("lane %v lists %v, which is not its", l.ID, j.ID)
		return
	}

	if !j.State.Valid() {
		insp.found.fault("%v in %v", j.ID, j.State)
		return
	}

	insp.sums.add(j, 1)
	insp.found.record(j)
	insp.found.neighbour(j)
	if err := look(j); err != nil {
		insp.found.fault("%w", err)
	}
}

// sumLane compares a lane's counters with its jobs, once all have been visited.
func (insp *Inspection) sumLane() {
	l := insp.lane
	insp.found.place(l)
	insp.found.sums(l, insp.sums)
	insp.total.plus(l.laneSums)
	l.inspected = insp.number
	insp.key, insp.keys = 0, true
}

func (insp *Inspection) stepKey() {
	l := insp.lane
	r := l.keys.after(insp.key)
	if r == nil {
		insp.lane, insp.keys = nil, false
		return
	}
	insp.key = r.seq
	insp.found.key(l, r)
}

// total compares the cell's counters with the sums over its lanes.
func (c *checker) total(sums *laneSums) {
	s := c.state
	if sums.counts != s.totals.counts || sums.liveJobs != s.totals.liveJobs ||
		sums.liveBytes != s.totals.liveBytes ||
		sums.finishedBytes != s.totals.finishedBytes+s.totals.inactiveBytes {
		c.fault("the cell counts %v by state, %d live jobs of %d bytes and %d bytes of ended ones, "+
			"its lanes come to %+v",
			s.totals.counts, s.totals.liveJobs,
			s.totals.liveBytes, s.totals.finishedBytes+s.totals.inactiveBytes, *sums)
	}
	if s.empty.migration != (migrationState{}) || s.empty.contents.laneSums != (laneSums{}) ||
		s.empty.contents.list.Len()+s.empty.contents.slabStore.Len() != 0 {
		c.fault("a part that idle lanes share was written to")
	}
	if counted := sums.liveJobs + sums.finishedJobs; counted != int64(s.store.byID.Len()) {
		c.fault("%d jobs are counted, %d known by id", counted, s.store.byID.Len())
	}
}

// follow mirrors a counter change of 1 or -1 into the sums that already include the job. inState
// limits the change to the per-state counters.
func (insp *Inspection) follow(j *Job, by int64, inState bool) {
	sums := &insp.total
	switch {
	case j.Lane == insp.lane && !insp.keys:
		sums = &insp.sums
		if j.Seq > insp.walk.seq {
			return // not visited yet
		}
	case j.Lane.inspected != insp.number:
		return
	}

	if inState {
		sums.addState(j, by)
		return
	}

	sums.add(j, by)
	sums.addState(j, -by) // the state is reported separately
}

// addState counts a job's state n times.
func (s *laneSums) addState(j *Job, n int64) {
	s.counts[j.State] += n
	s.sidelined.add(j, n)
}

// add counts a job n times.
func (s *laneSums) add(j *Job, n int64) {
	s.addState(j, n)
	s.addDetails(j, n)
	if j.State.Ended() {
		s.addFinished(j, n)
	} else {
		s.liveJobs += n
		s.liveBytes += n * j.Bytes()
		s.backlog.Add(j.Footprint(), n)
	}
}

// addFinished counts a finished job n times. It returns the bytes that it added, and the job's
// footprint.
func (s *laneSums) addFinished(j *Job, n int64) (int64, Footprint) {
	bytes, f, tier := n*j.finishedBytes(), j.Footprint(), &s.tiers[j.tier()]
	s.finishedJobs += n
	s.spentBytes += n * j.spentBytes()
	tier.jobs += n
	tier.bytes += bytes
	tier.footprint.Add(f, n)

	if j.Pinned() {
		s.liveBytes += bytes
	} else {
		s.finishedBytes += bytes
		s.retained.Add(f, n)
	}
	return bytes, f
}

func (s *laneSums) plus(more laneSums) {
	for i, n := range more.counts {
		s.counts[i] += n
	}
	s.liveJobs += more.liveJobs
	s.liveBytes += more.liveBytes
	s.finishedJobs += more.finishedJobs
	s.finishedBytes += more.finishedBytes
}

// sums compares a lane's counters with the sums over its jobs.
func (c *checker) sums(l *Lane, want laneSums) {
	want.liveBytes += l.objects.size()
	if l.laneSums != want {
		c.fault("lane %v counts %+v, its jobs come to %+v", l.ID, l.laneSums, want)
	}
}

// place checks a lane's mode and its position in the eviction, timer and key heaps.
func (c *checker) place(l *Lane) {
	s := c.state
	if fault := l.contradicts(); fault != "" {
		c.fault("lane %v %s", l.ID, fault)
	}
	if !s.retention.inPlace(l) {
		c.fault("lane %v is out of place among those that keep ended jobs", l.ID)
	}
	if !placed(s.agenda.timers, l, l.keepsTime() && l.timers.first() != nil) {
		c.fault("lane %v is out of place among those with timers", l.ID)
	}

	for i := 0; l.keys != nil && i < len(l.keys.queues); i++ {
		q, r := &l.keys.queues[i], l.keys.head(i)
		in := l.keepsTime() && r != nil
		if !placed(*s.keyHeap(l, i), q, in) || (in && (q.seq != r.seq || q.expires != r.expires)) {
			c.fault("lane %v, with %d keys of ended jobs, is out of place among those with such",
				l.ID, l.keys.ended())
		}
	}
}

// placed reports whether x is correctly positioned in h if in is true, and absent otherwise.
func placed[T comparable, O cell.HeapOrder[T]](h cell.Heap[T, O], x T, in bool) bool {
	return h.Has(x) == in && (!in || h.InOrder(x))
}

// neighbour checks a job's order among the ended jobs.
func (c *checker) neighbour(j *Job) {
	if !j.State.Ended() {
		return
	}
	if next := j.newer; (next == nil && j.finishedList().newest != j) ||
		(next != nil && (next.older != j || next.finishSeq <= j.finishSeq)) {
		c.fault("%v, ended as number %d, is out of place in %v", j.ID, j.finishSeq, j.Lane.ID)
	}
}
