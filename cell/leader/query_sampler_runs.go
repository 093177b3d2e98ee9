package leader

import (
	"cmp"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
)

// This file gives the statistics what they need to find a slow operation.

// sampleRunning returns an even sample of the running jobs, and about how many there are.
func (q *Query) sampleRunning() (jobs []measure.RunningJob, total int) {
	all := q.leases.heap
	step := 1 + len(all)/leasesSeen
	for i := 0; i < len(all); i += step {
		le := all[i]
		if j := q.core.state.Job(le.job); j != nil && le.began != 0 && !le.private {
			ran := max(0, le.session.seen.Sub(le.began))
			q.recallRuns(j.Lane, &le.laneState.use, ran)
			jobs = append(jobs, measure.RunningJob{
				Tenant: j.Lane.ID.Tenant, Operation: j.Spec.Operation, For: ran,
			})
		}
	}
	return jobs, step * len(jobs)
}

// operationRunningMax returns how many jobs of an operation its concurrency budgets let run at once
// in all cells, or 0 if it has none.
func (q *Query) operationRunningMax(op cell.Operation) (most int64) {
	_, shares := q.core.state.Budgets()
	for i := range shares {
		b := &shares[i].Budget
		if units := b.Operations.Of(string(op)); units > 0 && b.Limit.Per == 0 {
			jobs := max(1, b.Limit.Units/units)
			most = min(cmp.Or(most, jobs), jobs)
		}
	}
	return most
}

// recallRuns passes on the run times of a lane's oldest jobs, once a running job may be slow.
func (q *Query) recallRuns(lane *engine.Lane, use *slotUse, runningFor time.Duration) {
	const jobsMax, runningMin = 16, 2 * time.Second
	if use.recalled || runningFor < runningMin {
		return
	}
	use.recalled = true

	j := lane.After(0)
	for n := 0; j != nil && n < jobsMax; n++ {
		if j.State == engine.Succeeded && !q.core.measures.Recall(jobOf(j), j.Finished, j.Ran) {
			return
		}
		j = lane.After(j.Seq)
	}
}
