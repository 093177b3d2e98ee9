package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/change"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
)

// This file gives the statistics what they need to find a slow operation or worker.

// sampleRunning returns an even sample of the running jobs, and about how many there are.
func (q *Query) sampleRunning() (jobs []measure.RunningJob, total int) {
	all := q.leases.heap
	step := 1 + len(all)/leasesSeen
	for i := 0; i < len(all); i += step {
		le := all[i]
		if j := q.core.state.Job(le.job); j != nil && le.began != 0 && !le.private {
			ran := le.runningFor()
			q.recallRuns(j.Lane, &le.laneState.use, ran)
			jobs = append(jobs, measure.RunningJob{
				Tenant: j.Lane.ID.Tenant, Operation: j.Spec.Operation, Worker: le.session.workerID(), For: ran,
				Pinned: le.session.pinned(),
			})
		}
	}
	return jobs, step * len(jobs)
}

// budgeted reports whether a concurrency budget covers an operation.
func (q *Query) budgeted(op cell.Operation) bool {
	_, shares := q.core.state.Budgets()
	for i := range shares {
		if b := &shares[i].Budget; b.Operations.Of(string(op)) > 0 && b.Limit.Per == 0 {
			return true
		}
	}
	return false
}

// recallRuns passes on the run times of a lane's oldest jobs. It does so when the lane first runs a
// job, because a shortage needs a usual run time, and again once a running job may be slow.
func (q *Query) recallRuns(lane *engine.Lane, use *slotUse, runningFor time.Duration) {
	const jobsMax, runningMin = 16, 2 * time.Second
	mayBeSlow := runningFor >= runningMin
	if use.recalledSlow || (use.recalled && !mayBeSlow) {
		return
	}
	use.recalled, use.recalledSlow = true, mayBeSlow

	j := lane.After(0)
	for n := 0; j != nil && n < jobsMax; n++ {
		ranWell := j.State == engine.Succeeded && !j.RetriedByFramework()
		if ranWell && !q.core.measures.Recall(jobOf(j), j.Finished, j.Ran, mayBeSlow) {
			return
		}
		j = lane.After(j.Seq)
	}
}

// workerID returns the session's identity in the statistics, which is empty for a tenant's own worker.
func (s *session) workerID() change.WorkerID {
	if s.private() {
		return change.WorkerID{}
	}
	return change.WorkerID{Session: s.id.Name, Name: s.worker}
}

// sampleWorker describes one of the cell's own workers, with a few of its running jobs.
func (q *Query) sampleWorker(now cell.Instant, name string) change.WorkerSample {
	const leasesMax, namedAfter = 8, 2 * time.Second

	s := q.sessions.byID[SessionID{Name: name}]
	if s == nil {
		return change.WorkerSample{Gone: true}
	}

	sample := change.WorkerSample{
		Gone: s.gone(now) || s.silent(now), Running: s.running(), Offer: 1 << s.offer,
	}
	for _, le := range s.leases[:min(len(s.leases), leasesMax)] {
		if le.began == 0 {
			continue
		}

		running := change.RunningJob{For: le.runningFor()}
		if running.For >= namedAfter {
			if j := q.core.state.Job(le.job); j != nil {
				running.Tenant, running.Operation = j.Lane.ID.Tenant, j.Spec.Operation
			}
		}
		sample.Jobs = append(sample.Jobs, running)
	}
	return sample
}
