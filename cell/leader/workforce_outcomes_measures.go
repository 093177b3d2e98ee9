package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
)

// measureEnd counts an attempt that has been settled.
func (oc *outcomes) measureEnd(j *engine.Job, le *lease, o measure.Outcome, ran time.Duration) {
	le.laneState.use.turnover.observe(oc.core.draft.entry.Time, o, ran)
	if m := oc.core.measuresAt(oc.core.draft.entry.Time); m != nil {
		if o == measure.Lost { // the wait for its lease to expire is no run time
			ran = min(ran, le.runningFor())
		}
		job := jobOf(j)
		job.Private = le.private
		m.Ended(job, measure.Attempt{
			Outcome: o, Ran: ran, Cost: le.charged, Estimate: le.estimate, Worker: le.session.workerID(),
		})
	}
}

// measureStranded records the wait of an expired lease's job, if its worker never started it. A
// leader that has never heard from the worker cannot tell, and gives the tenant the benefit of the
// doubt.
func (oc *outcomes) measureStranded(le *lease) {
	j, now := oc.core.state.Job(le.job), oc.core.draft.entry.Time
	hasSLO := j != nil && !j.Spec.Sidelined && !le.private
	stranded := le.unstarted() || le.session.unheard(now)
	if m := oc.core.measuresAt(now); m != nil && hasSLO && stranded {
		m.Stranded(j.Lane.ID, now.Sub(le.granted))
	}
}

func (oc *outcomes) measureThrottle(j *engine.Job) {
	if m := oc.core.measuresAt(oc.core.draft.entry.Time); m != nil {
		m.Throttled(jobOf(j))
	}
}

func (oc *outcomes) measureCancel(j *engine.Job) {
	at := oc.core.draft.entry.Time
	if le := oc.leases.get(j.ID); le != nil && j.State == engine.Leased {
		oc.measureEnd(j, le, measure.Cancelled, 0)
	} else if m := oc.core.measuresAt(at); m != nil {
		m.Dropped(jobOf(j), measure.Cancelled, at.Sub(readySince(j)))
	}
}

func outcomeOf(kind engine.OutcomeKind) measure.Outcome {
	switch kind {
	case engine.OutcomeSuccess:
		return measure.Succeeded
	case engine.OutcomeFailure, engine.OutcomeFatal:
		return measure.Failed
	case engine.OutcomeLoss, engine.OutcomeCrash:
		return measure.Lost
	case engine.OutcomePreempt:
		return measure.Preempted
	case engine.OutcomeRelease, engine.OutcomeNone:
	}
	return measure.Released
}
