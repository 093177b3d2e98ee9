package sched

import "github.com/fairlead/fairlead/cell"

// SetPriority gives a job that waits another place in its lane. Its wait so far goes on counting.
// It does nothing when the job does not wait.
func (s *Scheduler) SetPriority(id cell.JobID, priority int32) {
	j := s.job(id)
	if j == nil || !j.waits() {
		return
	}
	s.goOn()
	if j.parked {
		j.Priority = priority
		return
	}
	s.carryWait(j)
	s.unqueue(j)
	j.Priority = priority
	s.enqueue(j)
	s.carryWait(j)
}
