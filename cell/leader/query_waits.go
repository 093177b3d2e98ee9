package leader

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// Waited returns the wait so far of a job that is ready, and of any other job the wait before its
// last attempt, as far as that was logged. Call it after Explain, which brings the time up to date.
func (q *Query) Waited(j *engine.Job) cell.Wait {
	if j.State != engine.Ready {
		return cell.Wait{Parts: j.Lease.Waited.Parts()}
	}
	w, _ := q.core.sched.Query().Waited(j.ID)
	if q.sessions.perTenant[j.Lane.ID.Tenant] > 0 && q.workersFor(q.core.last, j).workers > 0 {
		w.OnOwnWorkers()
	}
	return w
}

// longestWait returns the wait so far of a lane's oldest job; false when none waits.
func (q *Query) longestWait(lane cell.Lane) (cell.Wait, bool) {
	w, ok := q.core.sched.Query().LongestWait(lane)
	if q.sessions.perTenant[lane.Tenant] > 0 {
		w.OnOwnWorkers()
	}
	return w, ok
}
