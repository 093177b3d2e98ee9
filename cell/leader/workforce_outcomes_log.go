package leader

import "github.com/fairlead/fairlead/cell/engine"

// A worker sends an attempt's log with its outcome. It also sends the log so far with lease
// extensions, which the leader holds in memory and stores if it has to end the attempt itself.
// Neither a log nor a long error ever delays or rejects an outcome: what does not fit is dropped.

// addOutcome adds the fact that ends an attempt of j, followed by its log, which may be nil.
func (oc *outcomes) addOutcome(j *engine.Job, f *engine.OutcomeFact, log *engine.Log, to ref) {
	finishes := !oc.core.state.Decision(j, f).RunsAgain()
	if !finishes {
		f.Brief = !oc.admission.reserveAttempt(j, f.Error)
	}
	oc.admission.reserveCarryover(j, f.Carryover)
	bytes := factBytes + dataCost(len(f.Result.Data)) + len(f.Error) + int(f.Carryover.Bytes())
	oc.core.draft.add(f, bytes, to)
	oc.addLog(j, f.Token, log, finishes)
}

// addLog stores the log, which may be nil, of an attempt that has ended. A finished job needs no
// capacity, because it evicts older ones.
func (oc *outcomes) addLog(j *engine.Job, t engine.Token, log *engine.Log, finished bool) {
	if log == nil || oc.core.cfg.LogBytesMax == 0 {
		return
	}
	lane, bytes := oc.core.laneState(j.Lane.ID), log.Text.Bytes()+attemptBytesMax
	f := &engine.LogFact{ID: j.ID, Token: t, Log: *log}
	if !lane.logs.allows(oc.core.draft.now) ||
		(!finished && !oc.admission.reserveDetails(j.Lane, bytes)) {
		f.Log = engine.Log{Dropped: true}
	} else {
		lane.logs.spend(oc.core.draft.now, bytes, oc.core.cfg.LogBytesPerSecond)
	}
	oc.core.draft.add(f, factBytes+len(f.Log.Text.Data), ref{})
}

// addLateLog stores the log in a rejected outcome, if the cell had interrupted that attempt. j may
// be nil.
func (oc *outcomes) addLateLog(j *engine.Job, o *Outcome) {
	if o.Log != nil && j != nil && j.Lane.CheckLane(0) == nil && j.AwaitsLog(o.Token) {
		finished := j.State.Ended() && !j.Pinned() // a pinned job counts as backlog
		if finished {
			oc.core.draft.claim(j.ID) // a retry must wait until the job's size includes the log
		}
		oc.addLog(j, o.Token, o.Log, finished)
	}
}
