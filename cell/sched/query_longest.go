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

// Head is the first job of a key group, whose jobs are all blocked together.
type Head struct {
	Job    cell.JobID
	Jobs   int64 // in the group
	Waited time.Duration
}

// lateHeadsMax limits the result of LateHeads.
const lateHeadsMax = 4

// LateHeads returns the LongestHead, followed by the heads of the largest other groups that have
// waited longer than target.
func (qy Query) LateHeads(id cell.Lane, target time.Duration) (late []Head) {
	longest, found := qy.LongestHead(id)
	if !found {
		return nil
	}

	var first Head
	for _, j := range qy.s.findLane(id).heads() {
		if j.checkpoint == nil {
			continue
		}

		head := Head{Job: j.ID, Jobs: int64(j.group.len()), Waited: qy.s.now.Sub(j.waitStart())}
		if j.ID == longest {
			first = head
		} else if head.Waited > target {
			late = append(late, head)
		}
	}

	slices.SortStableFunc(late, func(a, b Head) int { return cmp.Compare(b.Jobs, a.Jobs) })
	return append([]Head{first}, late[:min(len(late), lateHeadsMax-1)]...)
}
