package leader

import "github.com/fairlead/fairlead/cell/engine"

// preempt revokes leases on borrowed slots for the class that owns the slots. The jobs are requeued
// at once in their old positions. The slots are freed when the workers have stopped.
func (oc *outcomes) preempt() {
	d := &oc.core.draft
	named := oc.core.sched.Preempt(d.entry.Time, oc.core.cfg.GrantsPerEntryMax)
	if len(oc.recalled)+len(named) == 0 {
		return
	}

	named = append(oc.recalled, named...)
	oc.recalled = nil
	for _, id := range named {
		switch le := oc.leases.get(id); {
		case le == nil || le.revoked():
			// The lease has already ended or been revoked.
		case le.frozen():
			oc.recalled = append(oc.recalled, id) // retry when the lane is open
		case le.token.Attempt == 0: // granted by this very entry
			oc.recalled, oc.core.more = append(oc.recalled, id), true
		default:
			oc.sealPreemption(le)
		}
	}
}

// sealPreemption seals the preemption of a lease.
func (oc *outcomes) sealPreemption(le *lease) {
	d := &oc.core.draft
	if !d.claim(le.job) {
		// A call in this entry affects the job
		oc.recalled, oc.core.more = append(oc.recalled, le.job), true
		return
	}

	ran := le.ran(d.now)
	if le.undelivered() {
		ran = 0
	}

	f := &engine.OutcomeFact{ID: le.job, Token: le.token, Kind: engine.OutcomePreempt, Ran: ran}
	oc.countInterrupted(le)
	f.Charged = oc.leases.settle(le, ran)
	j := oc.core.state.Job(le.job)
	decided := oc.decide(le, j, f, 0)
	oc.addOutcome(j, f, le.log, ref{})
	oc.leases.revoke(le)
	if decided.RunsAgain() {
		oc.queueAgain(j, f, decided)
	}

	if le.undelivered() {
		oc.leases.end(le) // no worker has it
		oc.core.more = true
	}
	oc.measureEnd(j, le, outcomeOf(engine.OutcomePreempt), ran)
}
