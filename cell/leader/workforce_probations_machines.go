package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	// deathsMax limits the deaths that a deathRecord keeps.
	deathsMax = 256
	// An outage takes at least 1/outageParts of the workers. In a large fleet, some other worker is
	// always dying.
	outageParts = 20
)

// deathRecord holds the latest deaths of workers, whose pattern can show that the machines are at
// fault and not the jobs.
type deathRecord []death

type death struct {
	at          cell.Instant // when the worker was last heard
	established bool
	singledOut  bool // it was new, and an established worker like it lived on
	onTrial     bool
}

func (r *deathRecord) note(s *session, singledOut bool) {
	all := append(*r, death{
		at: s.seen, established: s.established(s.seen), singledOut: singledOut,
		onTrial: s.trial != nil && s.trial.diedOnTrial(),
	})
	*r = all[max(0, len(all)-deathsMax):]
}

func (r *deathRecord) shift(by time.Duration) {
	for i, d := range *r {
		(*r)[i].at = d.at.Add(by)
	}
}

// blamesMachine reports whether several new workers have died lately, and no established one. Jobs
// that kill would not spare those.
func (r *deathRecord) blamesMachine(now cell.Instant) bool {
	deaths := 0
	for _, d := range *r {
		if now.Sub(d.at) >= probationLapses {
			continue
		}
		if d.established {
			return false
		}
		if d.singledOut {
			deaths++
		}
	}
	return deaths >= casualtiesMin
}

// judgeMachine marks a new worker as doubtful while the deaths point to a machine. Its slots may
// vanish at any moment, so they are no part of the floor and get no long job of a flood. The
// gateways look after the floor of shared workers.
func (ps *probations) judgeMachine(s *session) {
	now := ps.core.draft.now
	s.doubtful = !s.shared() && !s.established(now) && ps.deaths.blamesMachine(now) &&
		ps.sessions.tooNew(s)
	ps.sessions.countAbsent(s)
}

// outageAt reports whether enough established workers without a trial died at about that time to
// explain one more death.
func (r *deathRecord) outageAt(at cell.Instant, workers int) bool {
	deaths := 0
	for _, d := range *r {
		if d.established && !d.onTrial && simultaneous(d.at, at) {
			deaths++
		}
	}
	return deaths*outageParts >= workers
}

// simultaneous reports whether workers that were last heard at these times may have died together.
func simultaneous(a, b cell.Instant) bool { return a.Sub(b).Abs() < confirmWithin }
