package sched

import "github.com/fairlead/fairlead/cell"

// SetPriority reorders a waiting job within its lane and preserves its measured wait. It does
// nothing if the job is not waiting.
func (s *Scheduler) SetPriority(id cell.JobID, priority int32) {
	j := s.store.job(id)
	if j == nil || !j.waits() {
		return
	}
	s.upkeep.beginCall()
	if j.parked {
		j.Priority = priority
		return
	}
	s.stats.carryWait(j)
	s.queues.unqueue(j)
	j.Priority = priority
	s.queues.enqueue(j)
	s.stats.carryWait(j)
}
