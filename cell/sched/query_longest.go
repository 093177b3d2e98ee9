package sched

import "github.com/fairlead/fairlead/cell"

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
