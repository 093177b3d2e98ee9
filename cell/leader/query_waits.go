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

// frontWait returns the longest wait so far among a lane's next jobs; false when none waits.
func (q *Query) frontWait(lane cell.Lane) (cell.Wait, bool) {
	w, ok := q.core.sched.Query().FrontWait(lane)
	if q.sessions.perTenant[lane.Tenant] > 0 {
		w.OnOwnWorkers()
	}
	return w, ok
}
