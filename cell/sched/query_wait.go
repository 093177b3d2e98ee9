package sched

import (
	"iter"

	"github.com/fairlead/fairlead/cell"
)

// Waited returns a job's wait up to the scheduler's current time. It returns false if the job is
// not waiting or waits are not measured.
func (qy Query) Waited(id cell.JobID) (w cell.Wait, ok bool) {
	j := qy.s.store.job(id)
	if j == nil || j.checkpoint == nil {
		return w, false
	}
	qy.s.stats.waited(j, &w)
	return w, true
}

// LongestWait is Waited for the job that has waited longest in a lane. It examines a few times
// headsSeen jobs, so it may underestimate for a larger lane. It returns false under FIFO, where
// lanes have no queues of their own.
func (qy Query) LongestWait(id cell.Lane) (cell.Wait, bool) { return qy.longestWait(id, headsSeen) }

// FrontWait is LongestWait for only the jobs at the front of a lane's queues.
func (qy Query) FrontWait(id cell.Lane) (cell.Wait, bool) { return qy.longestWait(id, 0) }

// longestWait examines the heads of a lane's key groups, and divides depth among those groups.
func (qy Query) longestWait(id cell.Lane, depth int) (w cell.Wait, ok bool) {
	l := qy.s.findLane(id)
	if l == nil || qy.s.cfg.WaitsOff {
		return w, false
	}

	var longest *job
	heads := l.heads()
	for _, head := range heads {
		behind := (depth + len(heads) - 1) / len(heads)
		longest = longerWaiting(longest, head.group.longestWaiting(behind))
	}
	if longest == nil {
		return w, false // under FIFO the lane may hold only sidelined jobs
	}

	qy.s.stats.waited(longest, &w)
	return w, true
}

// GroupWaits is LongestWait for each of a lane's key groups. It yields a group's size with its wait.
func (qy Query) GroupWaits(id cell.Lane) iter.Seq2[int64, cell.Wait] {
	return func(yield func(int64, cell.Wait) bool) {
		l := qy.s.findLane(id)
		if l == nil || qy.s.cfg.WaitsOff {
			return
		}

		heads := l.heads()
		for _, head := range heads {
			var w cell.Wait
			if j := head.group.longestWaiting((headsSeen + len(heads) - 1) / len(heads)); j != nil {
				qy.s.stats.waited(j, &w)
			}
			if !yield(int64(head.group.len()), w) {
				return
			}
		}
	}
}

// SlotTime returns how the slots were used, up to the scheduler's current time.
func (qy Query) SlotTime() cell.SlotTime { return qy.s.stats.slotTime }
