package recorder

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
)

// This file follows the attempts that are running, so that their slots do not count as idle.
//
// An attempt is settled once, in the cell in which it ends, with the run time that its worker
// reports. Until then each hour has its time so far in [costing.Usage.Running]. That amount is
// computed again for every save and is never added to, so no replay or failover can count it twice.

// attempt is a leased job.
type attempt struct {
	source flight.Source // with the plan under which it started
	// since is when its unsettled time begins. A resumed attempt was settled once when it was lost.
	since   cell.Instant
	settled time.Duration
	private bool
	away    bool // its lane is open in another cell
}

func attemptOf(j *engine.Job, resumed bool) attempt {
	a := attempt{
		source: sourceOf(j.Lane, ""), since: j.LeasedAt, private: j.Lease.Private, away: away(j.Lane),
	}
	if resumed {
		a.since, a.settled = a.since.Add(j.Ran), j.Ran
	}
	return a
}

// foundAttempt returns an attempt whose grant this recorder has not seen. A first attempt has a run
// time only if it was resumed.
func foundAttempt(j *engine.Job) attempt { return attemptOf(j, j.Attempt == 1 && j.Ran > 0) }

// attemptsOf returns the attempts in a snapshot's state.
func attemptsOf(s *engine.State) map[cell.JobID]attempt {
	all := map[cell.JobID]attempt{}
	for i := range s.LaneCount() {
		l := s.LaneAt(i)
		if left := l.Count(engine.Leased); left > 0 {
			l.Scan(0, false, func(j *engine.Job) bool {
				if j.State == engine.Leased {
					all[j.ID] = foundAttempt(j)
					left--
				}
				return left > 0
			})
		}
	}
	return all
}

// endLocked completes the event that ends a job's attempt, if the job has one.
func (r *Recorder) endLocked(id cell.JobID, e *flight.Event) {
	if a, ok := r.attempts[id]; ok {
		e.Ran, e.Plan = max(0, e.Ran-a.settled), a.source.Plan
		delete(r.attempts, id)
	}
}

// copiedLocked follows the attempts of lanes that are copied or wiped. Finding them when the lane
// opens would take a time that grows with its backlog.
func (r *Recorder) copiedLocked(s *engine.State, a *engine.Applied) {
	follow := func(id cell.JobID, leased bool) {
		if _, known := r.attempts[id]; !known && !leased {
			return
		}

		delete(r.attempts, id)
		if j := s.Job(id); j != nil && j.State == engine.Leased {
			found := foundAttempt(j)
			found.away = true // until laneLocked sees its lane open
			r.attempts[id] = found
		}
	}

	for _, j := range a.Imported {
		follow(j.ID, j.State == engine.Leased)
	}
	for _, id := range a.Removed {
		follow(id, false)
	}
}

// laneLocked records the attempts that arrive or leave with a lane. Those of a deleted tenant get
// no outcome, so they are settled now.
func (r *Recorder) laneLocked(now flight.Position, l *engine.Lane) {
	if l.Count(engine.Leased) == 0 {
		return
	}

	for id, a := range r.attempts {
		if a.source.Lane != l.ID || a.away == away(l) {
			continue
		}

		a.away = away(l)
		if !a.away {
			a.source = sourceOf(l, "")
		}
		r.attempts[id] = a

		e := flight.Event{
			Position: now, Source: a.source, Kind: flight.Lane, Flags: flag(flight.Away, a.away),
			Ran: now.At.Sub(a.since),
		}
		if l.Erased() {
			e.Kind, e.Flags = flight.End, flight.Final
		}
		if !a.private {
			r.interrupted = append(r.interrupted, e)
		}
	}
}

// runningLocked returns the attempts that hold this cell's slots.
func (r *Recorder) runningLocked() []attempt {
	running := make([]attempt, 0, len(r.attempts))
	for _, a := range r.attempts {
		if !a.away && !a.private {
			running = append(running, a)
		}
	}
	return running
}
