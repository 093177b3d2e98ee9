package recorder

import (
	"bytes"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// This file adds to a job's first wait the time for which an outage delayed its submission. The
// events keep only the wait in the cell, because a simulation can replay only that.

// LabelOutage is the label with that time, such as "20.5s". Only the cell sets it.
const LabelOutage = "fairlead.outage"

// outageWait is a late wait that began before its job was accepted.
type outageWait struct {
	at            flight.Position
	lane          cell.Lane
	objective     tenancy.Objective
	outage, total time.Duration
	started       bool
}

// LastRecord returns the time of the latest record, including those of an earlier process. It
// returns 0 on a nil recorder.
func (r *Recorder) LastRecord() cell.Instant {
	if r == nil {
		return 0
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	return max(r.stored.At, r.block.Position().At)
}

// outageOf returns the time in a job's label, or 0.
func outageOf(c engine.Content) time.Duration {
	// Decoding the labels allocates, and few jobs have this one. The labels follow the payload.
	if !bytes.Contains(c[len(c.Payload().Data):], []byte(LabelOutage)) {
		return 0
	}

	for _, l := range c.Parts().Labels {
		if l.Name == LabelOutage {
			d, _ := time.ParseDuration(l.Value) // 0 if an earlier release took it from a caller
			return d
		}
	}
	return 0
}

// noteOutage notes a first wait that is late together with an outage. e ends the wait.
func (r *Recorder) noteOutage(
	j *engine.Job, waited time.Duration, o tenancy.Objective, e *flight.Event,
) {
	outage := outageOf(j.Spec.Content)
	if outage <= 0 || outage+waited <= o.Within {
		return
	}

	e.Flags &^= flight.OnTime
	r.outages = append(r.outages, outageWait{
		at: r.block.Position(), lane: j.Lane.ID, objective: o,
		outage: outage, total: outage + waited, started: e.Kind == flight.Start,
	})
}

// countOutages corrects the waits of the last block. The leader has not seen their time in an
// outage, so its reports do not charge it.
func (l *ledger) countOutages(waits []outageWait) {
	for _, x := range waits {
		row, _ := l.waitsAt(x.at, x.lane)
		w := &row.Waits
		w.PPM, w.Longest = x.objective.PPM, max(w.Longest, x.total)
		if countedLate := x.total-x.outage > x.objective.Within; !countedLate {
			w.Late++
			if x.started {
				w.OnTime--
			}
		}

		beyond := min(x.outage, x.total-x.objective.Within)
		row.Charged++
		row.Charges.Add(cause.Charges{
			Wait:    cause.Parts{{Cause: cause.Failover, Seconds: x.outage.Seconds()}},
			Ended:   cause.Parts{{Cause: cause.Failover, Seconds: beyond.Seconds()}},
			Overdue: row.Charges.Overdue,
		})
		row.blame(cause.Diagnosis{Cause: cause.Failover}, 1)
	}
}
