package leader

import "github.com/fairlead/fairlead/cell/engine"

// cancel adds a cancellation to the entry and directs its result to ref to. If there is nothing to
// log, it sets x.Result instead.
func (cs *callSealer) cancel(x *Cancel, to ref) sealResult {
	d := &cs.core.draft
	j := cs.core.state.JobOf(x.Tenant, x.JobID)
	switch {
	case j == nil:
		x.Result = engine.Result{JobID: x.JobID, Err: engine.ErrJobUnknown}
		return sealed
	case cs.refused(&x.Result, j, x.Epochs):
		return sealed
	case j.State.Ended():
		x.Result = engine.Result{JobID: j.ID, State: j.State, Duplicate: true}
		return sealed
	case !d.claim(x.JobID):
		return deferred
	}

	f := &engine.CancelFact{ID: x.JobID, Tenant: x.Tenant, Epoch: x.Epochs.of(j.Lane.ID.Class)}
	log := cs.workforce.leases.runningLog(x.JobID)
	f.Charged = cs.workforce.leases.cancel(x.JobID)
	cs.core.sched.Remove(x.JobID)
	cs.workforce.outcomes.measureCancel(j)

	d.add(f, factBytes, to)
	cs.workforce.outcomes.addLog(j, j.Lease.Token, log, true)
	return sealed
}

// refused reports whether the job's lane rejects a caller with these epochs, and sets r if so.
func (cs *callSealer) refused(r *engine.Result, j *engine.Job, known Epochs) bool {
	err := j.Lane.CheckLane(known.of(j.Lane.ID.Class))
	if err != nil {
		*r = engine.Result{JobID: j.ID, Err: err}
	}
	return err != nil
}
