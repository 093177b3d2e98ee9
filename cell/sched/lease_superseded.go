package sched

import "github.com/fairlead/fairlead/cell"

// supersede moves an overstaying lease to a stand-in for its job, and queues the job if it waits.
// The lease keeps its slot, but releases everything that would hold back the job's next attempt.
func (ls *leasing) supersede(le *lease, standIn cell.JobID) {
	j, t, keys := le.job, le.job.owner, le.keys

	ls.refundUnits(le)
	le.budgetHolds, le.keys = nil, keySet{}
	le.superseded = true
	t.holder.superseded++

	le.job = ls.queues.newJob(t, &Item{ID: standIn, Lane: j.lane(), Seq: j.Seq}, j.operation)
	le.job.lease = le
	ls.queues.store.jobs.add(le.job)
	ls.scheduleOverrun(le) // the job's ID breaks ties in that order

	ls.releaseJob(j, keys)
}

// running returns the number of the tenant's leases that count toward its running cap.
func (t *tenant) running() int64 {
	if t.holder == nil {
		return 0
	}
	return int64(t.leases) - t.holder.superseded
}
