package recorder

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
)

// unreleased reports whether the scheduler has never seen the job because of its links. Such a job
// is not recorded: a replay would run it at once, and its wait would count as late.
func unreleased(j *engine.Job) bool {
	return j.Withheld() || (j.Spec.Links.Delays() && j.State == engine.Delayed && j.Attempt == 0)
}

// releasedLocked records the arrival of jobs whose dependencies are now satisfied, and the end of
// handlers' waits.
func (r *Recorder) releasedLocked(now cell.Instant, woken []*engine.Job) {
	for _, j := range woken {
		if j.Spec.Links.Delays() && j.Attempt == 0 {
			e := flight.Event{Source: sourceOf(j.Lane, j.Spec.Operation), Job: j.Seq}
			r.spec = j.Spec.Whole()
			r.describeArrival(now, j, &r.spec, &e)
			r.block.Add(&e)
		} else if j.EndedInWait() {
			e := flight.Event{Kind: flight.Woken, Source: sourceOf(j.Lane, j.Spec.Operation), Job: j.Seq}
			describe(now, j, &e)
			r.block.Add(&e)
		}
	}
	r.spec = engine.Spec{}
}
