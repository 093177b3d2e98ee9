package sched

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// LongestHead returns the job that has waited longest among the heads of a lane's key groups, or
// false if there is none or waits are not measured.
func (qy Query) LongestHead(id cell.Lane) (cell.JobID, bool) {
	var longest *job
	if l := qy.s.findLane(id); l != nil {
		for _, head := range l.heads() {
			longest = longerWaiting(longest, head)
		}
	}

	if longest == nil {
		return cell.JobID{}, false
	}
	return longest.ID, true
}

// Head stands for the late key groups of one queue that are blocked alike.
type Head struct {
	Job    cell.JobID // the one that has waited longest
	Jobs   int64
	Waited time.Duration
	// SeveralKeys is set if the groups wait for different keys.
	SeveralKeys bool

	queue *queue
	key   *key // that is full, if any
}

// lateHeadsMax limits the result of LateHeads.
const lateHeadsMax = 16

// LateHeads returns the largest sets of a lane's jobs that have waited longer than target. The set with
// the longest wait comes first. Beyond headsSeen groups, the sizes are estimated from a sample.
func (qy Query) LateHeads(id cell.Lane, target time.Duration) (late []Head) {
	longest, found := qy.LongestHead(id)
	if !found {
		return nil
	}

	heads := qy.s.findLane(id).heads()
	sizeOf := groupSizes(heads)
	for _, j := range heads {
		if j.checkpoint == nil {
			continue
		}

		isLongest := j.ID == longest
		j = j.group.longestWaiting((headsSeen + len(heads) - 1) / len(heads))
		head := Head{
			Job: j.ID, Jobs: sizeOf(j), Waited: qy.s.now.Sub(j.waitStart()),
			queue: j.group.queue, key: j.group.keys.full(),
		}
		if head.Waited <= target && !isLongest {
			continue
		}

		if i := slices.IndexFunc(late, head.blockedLike); i >= 0 {
			late[i].absorb(head)
		} else {
			late = append(late, head)
		}
	}

	slices.SortStableFunc(late, func(a, b Head) int { return cmp.Compare(b.Waited, a.Waited) })
	slices.SortStableFunc(late[1:], func(a, b Head) int { return cmp.Compare(b.Jobs, a.Jobs) })
	return late[:min(len(late), lateHeadsMax)]
}

// groupSizes returns a function for the jobs that each of some heads stands for: those of its group,
// and an equal part of its queue's jobs in the groups that were not examined.
func groupSizes(heads []*job) func(*job) int64 {
	groups, jobs := map[*queue]int64{}, map[*queue]int64{}
	for _, j := range heads {
		groups[j.group.queue]++
		jobs[j.group.queue] += int64(j.group.len())
	}

	return func(j *job) int64 {
		q := j.group.queue
		part := max(0, int64(q.size)-jobs[q]) / max(1, groups[q])
		groups[q]--
		jobs[q] += part
		return int64(j.group.len()) + part
	}
}

func (h Head) blockedLike(other Head) bool {
	if h.key == nil || other.key == nil {
		return h.queue == other.queue && h.key == other.key
	}
	return h.queue == other.queue && h.key.isGate() == other.key.isGate()
}

func (h *Head) absorb(other Head) {
	h.Jobs += other.Jobs
	h.SeveralKeys = h.SeveralKeys || h.key != other.key
	if other.Waited > h.Waited {
		h.Job, h.Waited = other.Job, other.Waited
	}
}
