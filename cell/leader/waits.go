package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// waitLoggedMin is the shortest wait whose breakdown is logged. Shorter waits need no explanation,
// and in a healthy cell nearly all are shorter.
const waitLoggedMin = 100 * time.Millisecond

// logged returns the wait breakdown to store in a grant's fact.
func (l *Leader) logged(w *cell.Wait) engine.Waited {
	if l.Level() < cell.Level4 || w.Parts.Total() < waitLoggedMin {
		return ""
	}
	return engine.PackWait(&w.Parts)
}

// addFound queues a job that became ready under another leader or in another cell.
func (l *Leader) addFound(j *engine.Job) error {
	_, err := l.sched.Add(l.itemOf(j))
	l.sched.Backdate(j.ID, readySince(j), cell.WaitUnknown)
	return err
}

// addWoken queues a job whose delay has ended. A timer is very late only if the cell had no leader
// or the lane was not open.
func (l *Leader) addWoken(j *engine.Job) error {
	_, err := l.sched.Add(l.itemOf(j))
	switch {
	case l.state.Time().Sub(j.WakeAt) < waitLoggedMin:
	case j.WakeAt < l.moves.opened:
		l.sched.Backdate(j.ID, readySince(j), cell.WaitSuspended)
	default:
		l.sched.Backdate(j.ID, readySince(j), cell.WaitUnknown)
	}
	return err
}

// Waited returns the wait so far of a job that is ready, and of any other job the wait before its
// last attempt, as far as that was logged. Call it after Explain, which brings the time up to date.
func (l *Leader) Waited(j *engine.Job) cell.Wait {
	if j.State != engine.Ready {
		return cell.Wait{Parts: j.Lease.Waited.Parts()}
	}
	w, _ := l.sched.Query().Waited(j.ID)
	if l.tenantSessions[j.Lane.ID.Tenant] > 0 && l.workersFor(l.last, j).workers > 0 {
		w.OnOwnWorkers()
	}
	return w
}

// longestWait returns the wait so far of a lane's oldest job; false when none waits.
func (l *Leader) longestWait(lane cell.Lane) (cell.Wait, bool) {
	w, ok := l.sched.Query().LongestWait(lane)
	if l.tenantSessions[lane.Tenant] > 0 {
		w.OnOwnWorkers()
	}
	return w, ok
}
