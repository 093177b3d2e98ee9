package engine

import (
	"fmt"
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// The jobs of a lane and operation that share a unique key are versions of one piece of work. Once
// a version with Replace has been accepted, no earlier version starts.

// uniqueStage is how far a version has come.
type uniqueStage uint8

const (
	stageWaiting   uniqueStage = iota // it has never started, and holds the key
	stageStarted                      // it is running, or waits for another attempt
	stageParked                       // its handler waits, and it holds the key again
	stageRetriable                    // it has finished without success
)

// uniqueName identifies the versions of one stage within a lane.
type uniqueName struct {
	operation cell.Operation
	key       string
	stage     uniqueStage
}

// retriableMarkedMax limits the finished versions that one replacement supersedes, to keep Apply
// fast. Only jobs without Replace can leave more than one, and the next replacement continues.
const retriableMarkedMax = 1024

// uniqueName returns the index entry of a job with links, or false if no replacement affects it.
func (j *Job) uniqueName() (uniqueName, bool) {
	name := uniqueName{j.Spec.Operation, j.Spec.Links.Unique, stageWaiting}
	switch {
	case name.key == "" || j.State == Succeeded:
		return name, false
	case j.State.Ended():
		name.stage = stageRetriable
	case j.Parked():
		name.stage = stageParked
	case j.State == Leased || j.Attempt > 0: // a grant changes the state before the count
		name.stage = stageStarted
	}
	return name, name.stage == stageWaiting || !j.Superseded()
}

// Superseded reports whether a later version has arrived, so that the job must not start again.
func (j *Job) Superseded() bool {
	return j.Spec.Links != nil && j.Spec.Links.ReplacedBy != cell.JobID{}
}

// Replaced reports whether a later version cancelled the job.
func (j *Job) Replaced() bool { return j.Superseded() && !j.Spec.Links.Spared }

// versions returns up to limit jobs of one stage, oldest first.
func (l *Lane) versions(name uniqueName, limit int) (jobs []*Job) {
	if l.links == nil || l.links.ordered.unique[name] == nil {
		return nil
	}
	for _, j := range l.links.ordered.unique[name].All {
		if len(jobs) == limit {
			break
		}
		jobs = append(jobs, j)
	}
	return jobs
}

// Waiting returns the job that waits under a unique key and has never started, or nil.
func (l *Lane) Waiting(op cell.Operation, key string) *Job {
	if jobs := l.versions(uniqueName{op, key, stageWaiting}, 1); len(jobs) > 0 {
		return jobs[0]
	}
	return nil
}

// keyHolder returns the job of which a new one with a unique key is a duplicate, or nil.
func (l *Lane) keyHolder(op cell.Operation, key string) *Job {
	if j := l.Waiting(op, key); j != nil {
		return j
	}
	if jobs := l.versions(uniqueName{op, key, stageParked}, 1); len(jobs) > 0 {
		return jobs[0]
	}
	return nil
}

// Predecessors returns the unfinished jobs that a new version with Replace supersedes.
func (s *State) Predecessors(l *Lane, op cell.Operation, key string) (jobs []*Job) {
	if s.limits.Supersede {
		jobs = l.versions(uniqueName{op, key, stageStarted}, math.MaxInt)
		jobs = append(jobs, l.versions(uniqueName{op, key, stageParked}, math.MaxInt)...)
	}
	return append(jobs, l.versions(uniqueName{op, key, stageWaiting}, 1)...)
}

// acceptUnique limits the delay of a new job and supersedes its earlier versions. It returns the
// latest one that it cancelled.
func (s *State) acceptUnique(j *Job, a *Applied) (replaced cell.JobID) {
	l, op, links := j.Lane, j.Spec.Operation, j.Spec.Links
	waiting := l.Waiting(op, links.Unique)
	if waiting != nil {
		// The arrival time also keeps the position in the lane's queue, or frequent replacements
		// would starve the job behind a backlog.
		j.Created = min(waiting.Created, j.Created)
	}

	if links.Burst != nil {
		s.joinBurst(j, waiting)
	} else if links.DelayMax > 0 {
		j.Spec.NotBefore = min(j.Spec.NotBefore, after(j.Created, links.DelayMax))
	}

	if !links.Replace {
		return replaced
	}
	if s.limits.Supersede {
		name := uniqueName{op, links.Unique, stageRetriable}
		for _, old := range l.versions(name, retriableMarkedMax) {
			s.supersede(old, j.ID)
		}
	}

	for _, old := range s.Predecessors(l, op, links.Unique) {
		if old != waiting {
			s.supersede(old, j.ID)
		}
		if old.State != Leased {
			replaced = old.ID
			s.replace(old, j.ID, a)
		}
	}
	return replaced
}

// supersede keeps a job that has started or finished from starting again.
func (s *State) supersede(j *Job, by cell.JobID) {
	s.touch(j)
	s.disarm(j)
	links := j.editLinks()
	links.ReplacedBy, links.Spared = by, true
	s.arm(j)
}

// replace cancels a job in favor of its successor. The job must hold its key or be superseded.
func (s *State) replace(j *Job, by cell.JobID, a *Applied) {
	s.touch(j)
	s.ownProgress(j)
	links := j.editLinks()
	links.ReplacedBy, links.Spared = by, false
	if j.Attempt == 0 {
		s.setError(j, fmt.Sprintf("not run: replaced by %v", by))
	} else {
		s.setError(j, fmt.Sprintf("not run again: replaced by %v", by))
	}
	s.end(j, eventCancel, a)
	a.Replaced = append(a.Replaced, j)
}

// checkUniqueRetry returns an error if retrying a finished job would undo a replacement, or leave
// two jobs waiting under one unique key.
func (j *Job) checkUniqueRetry() error {
	var why string
	o := j.Ordering()
	switch other := j.Lane.Waiting(j.Spec.Operation, o.Unique); {
	case j.Superseded():
		why = fmt.Sprintf("it was replaced by %v", o.ReplacedBy)
	case other != nil && j.Attempt == 0:
		why = fmt.Sprintf("%v is waiting under the same unique key", other.ID)
	default:
		return nil
	}
	return &StateError{JobID: j.ID, State: j.State, Asked: "retry: " + why}
}

// BurstDelays is how long a Burst can postpone a job, as a multiple of the job's delay.
const BurstDelays = 10

// Burst is a series of replacements that follow each other within their delay, and so could
// postpone a job forever. It is immutable once it is in the state.
type Burst struct {
	Delay time.Duration // the job's own
	// First and Last are when the burst's first job and this one arrived. The state sets them.
	First, Last cell.Instant
}

func (b *Burst) fields(w *wire) {
	signed(w, &b.Delay)
	signed(w, &b.First)
	signed(w, &b.Last)
}

// joinBurst limits the delay of a new job that continues the burst of the waiting one, which may
// be nil. The limit only stops postponements: it never makes the job due before its predecessor.
func (s *State) joinBurst(j, waiting *Job) {
	b := &Burst{Delay: j.Spec.Links.Burst.Delay, First: s.time, Last: s.time}
	j.Spec.Links.Burst = b
	if waiting == nil {
		return
	}
	if earlier := waiting.Spec.Links.Burst; earlier != nil && s.time.Sub(earlier.Last) < b.Delay {
		b.First = earlier.First
		limit := max(after(b.First, BurstDelays*b.Delay), waiting.Spec.NotBefore)
		j.Spec.NotBefore = min(j.Spec.NotBefore, limit)
	}
}
