package engine

import "github.com/fairlead/fairlead/cell"

// jobList is ended jobs in the order of their ends.
type jobList struct{ oldest, newest *Job }

func (l *jobList) push(j *Job) {
	j.older, j.newer = l.newest, nil
	if l.newest != nil {
		l.newest.newer = j
	} else {
		l.oldest = j
	}
	l.newest = j
}

func (l *jobList) remove(j *Job) {
	if j.older != nil {
		j.older.newer = j.newer
	} else {
		l.oldest = j.newer
	}
	if j.newer != nil {
		j.newer.older = j.older
	} else {
		l.newest = j.older
	}
	j.older, j.newer = nil, nil
}

// finishedList returns the list that an ended job is in.
func (j *Job) finishedList() *jobList {
	if j.Dropped {
		return &j.Lane.dropped
	}
	return &j.Lane.whole
}

// trimStepsMax bounds what one job's end may cost: each step frees at least jobOverheadBytes, so it is enough for a job of 2 MiB, and a lane
// or a cell whose bound was lowered gets there within few ends.
const trimStepsMax = 4096

// trimFinished keeps the lane and the cell within their bounds on finished jobs. A tenant's terms stand in place of the lane's bounds; the cell's
// takes from the lane that keeps most, so that a modest one loses nothing to others.
func (s *State) trimFinished(l *Lane) {
	terms := &l.Tenant.Policy.Terms
	jobsMax := terms.Or(cell.TermEndedJobsMax, s.limits.FinishedJobsMax)
	bytesMax := terms.Or(cell.TermEndedBytesMax, s.limits.FinishedBytesMax)
	for range trimStepsMax {
		switch {
		case l.finishedJobs > jobsMax:
			s.forget(l.oldestFinished())
		case l.finishedBytes > bytesMax:
			s.trim(l)
		case s.finishedBytes > s.limits.finishedCellBytes():
			s.trim(s.keepers[0])
		default:
			return
		}
	}
}

// trim frees bytes of a lane's ended jobs: the oldest that has them loses payload and result; where that would free less than its record takes,
// the oldest is forgotten.
func (s *State) trim(l *Lane) {
	if j := l.whole.oldest; j != nil && j.droppableBytes() >= jobOverheadBytes {
		s.drop(j)
		return
	}
	s.forget(l.oldestFinished())
}

// oldestFinished returns the oldest of the lane's ended jobs, of which there is one.
func (l *Lane) oldestFinished() *Job {
	if l.dropped.oldest != nil {
		return l.dropped.oldest
	}
	return l.whole.oldest
}

// lanesByKept orders open lanes by the bytes of their ended jobs, the largest first, then by name, so that every replica trims the same one.
type lanesByKept struct{}

func (lanesByKept) Index(l *Lane) *int32 { return &l.keeper }

func (lanesByKept) Before(l, m *Lane) bool {
	return l.finishedBytes > m.finishedBytes || l.finishedBytes == m.finishedBytes && l.before(m)
}

// droppableBytes is what an ended job would lose with its payload and result.
func (j *Job) droppableBytes() int { return j.Spec.Content.PayloadBytes() + len(j.Result.Data) }

// drop takes payload and result from the oldest ended job that has them; it stays known, and says what it lost.
func (s *State) drop(j *Job) {
	s.touch(j)
	s.count(j, -1)
	j.Lane.whole.remove(j)
	parts := j.Spec.Content.Parts()
	parts.Payload.Data, j.Result.Data = nil, nil
	j.Spec.Content = parts.Pack()
	j.Dropped = true
	s.pushFinished(j)
	s.count(j, 1)
}

// pushFinished puts an ended job at the end of its list. One that others of the list ended after, which only a lane that was filled has, counts as the
// latest from here on: a list is in the order of its jobs' numbers.
func (s *State) pushFinished(j *Job) {
	list := j.finishedList()
	if list.newest != nil && list.newest.finishSeq > j.finishSeq {
		j.finishSeq = s.number()
	}
	list.push(j)
}

// number returns the next number of an end, for one that did not happen here and now.
func (s *State) number() uint64 {
	s.ended++
	s.numbered++
	return s.ended
}

// forget removes an ended job. Its key stands until the window is over.
func (s *State) forget(j *Job) {
	if _, ok := next(j.State, eventForget, false); !ok {
		panic("engine: forgetting a job that has not ended")
	}
	var r *keyRecord
	if j.Lane.watched() {
		r = s.keyOf(j).ended
	}
	if s.remove(j); r != nil {
		s.markKey(j.Lane, r)
	}
}

// remove removes a job, in whatever state it is. The key of an ended one stays; that of a live one
// must be gone.
func (s *State) remove(j *Job) {
	s.touch(j)
	s.disarm(j)
	s.count(j, -1)
	if j.State.Ended() {
		j.finishedList().remove(j)
	} else {
		s.leaveKeys(j)
	}
	j.gone = true
	s.removeFromAll(j)
	j.Lane.list.take(j.Seq)
}

func (s *State) removeFromAll(j *Job) {
	s.jobs.Remove(tagOf(s.seed, j.ID), j.position)
	last := s.all.pop()
	if last == j {
		return
	}
	if s.snapshot != nil {
		s.snapshot.moving(last, int(j.position))
	}
	s.jobs.Change(tagOf(s.seed, last.ID), last.position, j.position)
	*s.all.at(int(j.position)), last.position = last, j.position
}
