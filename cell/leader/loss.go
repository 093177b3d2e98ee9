package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell/engine"
)

// A worker that goes silent loses all of its leases. A loss counts as a crash, towards quarantine,
// only if the job was on trial there (see trial.go), the worker was not shutting down, and the cell
// did not lose most of its other leases at the same time. All other losses are attributed to the
// infrastructure.
const (
	// A suspect is requeued after a random delay, whose maximum doubles with each loss.
	lossDelayMin = 2 * time.Second
	lossDelayMax = time.Minute
)

// lossOf decides whether an expired lease counts as a loss or as a crash.
func (l *Leader) lossOf(le *lease) engine.OutcomeKind {
	if d := &l.draft; !d.judged {
		d.judged = true
		if l.lostTogether() {
			l.massLoss = d.now
		}
	}

	s := le.session
	excused := s.diedStopping && l.state.Job(le.job).Lost < engine.AttemptsKept
	if le.diedOnTrial() && !excused && s.seen > l.massLoss {
		return engine.OutcomeCrash
	}
	return engine.OutcomeLoss
}

// diedOnTrial reports whether a lease was on trial when its worker was last heard.
func (le *lease) diedOnTrial() bool {
	s := le.session
	return s.trial == le && s.seen.Sub(s.trialBegan) < s.trialLimit
}

// lostTogether reports whether more than half of all leases, across several workers, are expired or
// nearly expired in silent sessions. Workers extend leases well before half of their time is left.
// It runs for every entry with a loss, so it samples about leasesSeen evenly spaced leases.
func (l *Leader) lostTogether() bool {
	now := l.draft.now
	lost, all := 0, 0
	var first *session
	several := false
	// Odd, to sample left and right children alike
	stride := (1 + (l.leases.len()-1)/leasesSeen) | 1
	for at := 0; at < l.leases.len(); at += stride {
		le := l.leases.heap[at]
		if le.revoked() || le.undelivered() || le.frozen() || le.session.trial == le {
			continue
		}
		all++
		if half := le.duration / 2; le.expires.Sub(now) <= half && now.Sub(le.session.seen) >= half {
			lost++
			several = several || first != nil && first != le.session
			first = le.session
		}
	}
	return several && 2*lost > all
}

// lossDelay returns the delay for a job whose lease the leader ends. It is never 0 for a suspect,
// which is recognized only once the state has the outcome.
func (l *Leader) lossDelay(j *engine.Job, kind engine.OutcomeKind) time.Duration {
	n, lost := suspiciousLosses(j)-suspectAfter, kind != engine.OutcomeRelease
	switch {
	case lost && n >= 0:
		return time.Millisecond + l.draft.jitter(min(lossDelayMax, lossDelayMin<<min(n, 5)))
	case n >= 0 || lost && n == -1:
		return time.Millisecond
	default:
		return 0
	}
}
