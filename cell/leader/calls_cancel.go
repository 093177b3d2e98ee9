package leader

import "github.com/fairlead/fairlead/cell/engine"

// cancel adds a cancellation to the entry and directs its result to ref to. If there is nothing to
// log, it sets req.Result instead.
func (cs *callSealer) cancel(req *Cancel, to ref) sealResult {
	d := &cs.core.draft
	j := cs.core.state.JobOf(req.Tenant, req.JobID)
	switch {
	case j == nil:
		req.Result = engine.Result{JobID: req.JobID, Err: engine.ErrJobUnknown}
		return sealed
	case cs.refused(&req.Result, j, req.Epochs):
		return sealed
	case j.State.Ended():
		req.Result = engine.Result{JobID: j.ID, State: j.State, Duplicate: true}
		return sealed
	case !d.claim(req.JobID):
		return deferred
	}

	f := &engine.CancelFact{
		ID: req.JobID, Tenant: req.Tenant, Epoch: req.Epochs.of(j.Lane.ID.Class),
		MayHaveRun: req.mayHaveRun,
	}
	log := cs.workforce.leases.runningLog(req.JobID)
	cs.workforce.outcomes.countInterrupted(cs.workforce.leases.get(req.JobID))
	f.Charged = cs.workforce.leases.cancel(req.JobID)
	cs.core.sched.Remove(req.JobID)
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
