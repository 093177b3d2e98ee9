package engine

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/internal/container"
)

// Dependencies alone form no cycle, and neither do sequences. Together they can, because a retried
// job and a batch's child go to the tail of their sequence, possibly behind a job that waits for
// them. Every such cycle passes through the head of a sequence.

// deadlockSearchMax limits the jobs that one search visits, because it holds the cell's lock.
const deadlockSearchMax = 64

// Awaited yields the unfinished dependencies of a job that is blocked or parked.
func (j *Job) Awaited(yield func(int, Dependency) bool) {
	if j.Blocked() {
		j.Spec.Links.Awaited(yield)
	} else if w, _ := j.LastWait(); j.Parked() {
		w.Awaited(yield)
	}
}

// heldUp reports whether the job waits for another, or may do so.
func (j *Job) heldUp() bool { return j.Blocked() || j.Parked() }

// findAwaited returns the first held-up job that matches, among the given job and those that it
// waits for directly or indirectly. It may miss one in a large graph, but the graph shrinks to the
// deadlocked jobs as the others finish.
func (s *State) findAwaited(from *Job, matches func(*Job) bool) *Job {
	var room [deadlockSearchMax]*Job
	queue := room[:0]
	add := func(j *Job) (full bool) {
		if j != nil && j.heldUp() && len(queue) < len(room) && !slices.ContainsFunc(queue, j.same) {
			queue = append(queue, j)
		}
		return len(queue) == len(room)
	}
	add(from)

	for i := 0; i < len(queue); i++ {
		j := queue[i]
		if matches(j) {
			return j
		}
		if j.Behind() {
			add(j.Lane.Head(j.Spec.Links.Sequence))
		}

		for _, d := range j.Awaited {
			if len(queue) == len(room) {
				break
			}

			if d.Batch == "" {
				add(s.Job(d.Job))
			} else if members := j.Lane.heldUpIn(d.Batch); members != nil {
				for _, member := range members.All {
					if add(member) {
						break
					}
				}
			}
		}
	}
	return nil
}

// same reports whether two jobs, which may be copies of a frozen one, are the same.
func (j *Job) same(other *Job) bool { return j.ID == other.ID }

// heldUpIn returns the jobs of a batch that are blocked or parked, or nil.
func (l *Lane) heldUpIn(batch string) *container.Sorted[Job] {
	if l.links == nil {
		return nil
	}
	return l.links.blocked[batch]
}

// Deadlock returns the job that keeps a sequence from ever advancing, or nil. That job is behind
// the sequence's head, and the head waits for it.
func (s *State) Deadlock(head *Job) *Job {
	name := head.Ordering().Sequence
	if name == "" || head.Behind() {
		return nil
	}
	return s.findAwaited(head,
		func(j *Job) bool { return j.Behind() && j.Spec.Links.Sequence == name })
}

// NextHead returns the lane's first job after the acceptance number seq that is the head of a
// sequence and may stall it, because it waits for a dependency or has started. It may return nil.
func (l *Lane) NextHead(seq uint64) *Job {
	if l.links == nil {
		return nil
	}
	return l.links.heads.After(seq)
}

// WouldDeadlock returns a job of a sequence that waits for the given job or its batch, and that the
// given job must therefore not follow. It finds the head, however it waits, and any other job that
// waits directly. Searching the whole sequence would stall the cell.
func (s *State) WouldDeadlock(l *Lane, id cell.JobID, links *Links) *Job {
	head := l.Head(links.Sequence)
	if head == nil {
		return nil
	}

	own := []Dependency{{Job: id}}
	if links.Batch != "" {
		own = append(own, Dependency{Batch: links.Batch})
	}

	waits := func(j *Job) bool {
		for _, d := range j.Awaited {
			if slices.Contains(own, d) {
				return true
			}
		}
		return false
	}
	if s.findAwaited(head, waits) != nil {
		return head
	}

	b, _ := l.Batch(links.Batch)
	var waiters []*Job
	for _, follower := range b.Next {
		waiters = append(waiters, s.Job(follower.Job))
	}

	for _, d := range own {
		j := l.waiter(awaited{Dependency: d})
		for n := 0; j != nil && n < deadlockSearchMax; n++ {
			waiters, j = append(waiters, j), l.links.waiters[awaited{Dependency: d}].After(j.Seq)
		}
	}

	for _, j := range waiters {
		if j != nil && j.Blocked() && j.Spec.Links.Sequence == links.Sequence && waits(j) {
			return j
		}
	}
	return nil
}

// addHead adds an unfinished job to the index of NextHead if it belongs there, or removes it if n
// is -1.
func (l *laneLinks) addHead(j *Job, n int64) {
	switch links := j.Spec.Links; {
	case links.Sequence == "" || links.Behind:
	case !j.Blocked() && j.State != Leased && j.Attempt == 0:
	case n > 0:
		l.heads.Put(j.Seq, j)
	default:
		l.heads.Take(j.Seq)
	}
}
