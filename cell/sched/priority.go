package sched

import "github.com/fairlead/fairlead/cell"

// SetPriority reorders a waiting job within its lane and preserves its measured wait. It does
// nothing if the job is not waiting.
func (s *Scheduler) SetPriority(id cell.JobID, priority int32) {
	j := s.job(id)
	if j == nil || !j.waits() {
		return
	}
	s.beginCall()
	if j.parked {
		j.Priority = priority
		return
	}
	s.stats.carryWait(j)
	s.unqueue(j)
	j.Priority = priority
	s.enqueue(j)
	s.stats.carryWait(j)
}
