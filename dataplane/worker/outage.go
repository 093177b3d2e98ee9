package worker

import (
	"slices"
	"time"
)

// The backoff for an operation that this worker cannot run. It is short enough to resume soon after
// a program is replaced, and long enough for other workers to take the jobs.
const (
	unableDelayMin = time.Second
	unableDelayMax = 30 * time.Second
	// ableAfter is how long a handler must run for its operation to count as recovered, so that
	// recovery does not wait for a long job to finish.
	ableAfter = 5 * time.Second
)

// outageCause is the part that has failed in an outage.
type outageCause uint8

const (
	causeOperation outageCause = iota // the handler's other operations may work
	causeWorker                       // the handler cannot run at all
	causeService                      // the same, but a restart of the worker would not help
)

// outage is an operation or a prefix that this worker cannot run for now; see [Unable].
type outage struct {
	tries    int       // consecutive failed rounds
	since    time.Time // time of the first failed round
	failed   time.Time // time of the last failed round
	retry    time.Time // when to lease the operation again, as a probe
	released int       // jobs released to other workers

	cause     outageCause
	service   endpoint // if the cause is causeService
	excluded  bool     // the worker has left the operation out of its prefix
	withdrawn bool     // it covers a whole entry, which the worker stops offering

	job       string // the one that began the last round
	unclaimed bool   // no other worker took that job, so an exclusion helps nobody
}

// backsOff reports whether the outage, which may be nil, is waiting for its next probe.
func (o *outage) backsOff(now time.Time) bool { return o != nil && now.Before(o.retry) }

// unable records that an attempt could not run here and releases the operation's queued jobs. It
// returns the outage and whether a new round began. Concurrent attempts count as one round.
func (l *ledger) unable(a *attempt, cause outageCause, now time.Time) (o *outage, round bool) {
	o = l.outageFor(a, cause, now)
	o.cause = cause
	o.released++
	if o.tries > 0 && !a.started.After(o.failed) {
		return o, false
	}

	delay := min(unableDelayMin<<min(o.tries, 5), unableDelayMax)
	o.tries++
	o.failed, o.retry, o.job = now, now.Add(delay), a.key.job

	l.stale = l.stale || o.withdrawn
	if !o.withdrawn {
		l.exclude(a, now)
	}
	l.queue = slices.DeleteFunc(l.queue, func(q *attempt) bool {
		return !q.revoked && l.divert(q, now)
	})
	return o, true
}

// able records that an attempt ran. It returns the outage that this ends, or nil. An attempt from
// before the last failure proves nothing.
func (l *ledger) able(a *attempt) (ended *outage) {
	operation := a.lease.GetOperation()
	if operation != a.entry {
		remember(l.proven, operation)
	}

	if o := l.partialOutages[operation]; o != nil && a.started.After(o.failed) {
		delete(l.partialOutages, operation)
		l.stale = l.stale || slices.Contains(l.excluded, operation)
		ended = o
	}

	if o := l.outages[a.entry]; o != nil && a.started.After(o.failed) {
		delete(l.outages, a.entry)
		l.stale = true
		ended = o
	}
	return ended
}

// offers returns the operations to lease now, whether all of them are only being probed, and when
// the next backoff ends (zero if there is none).
func (l *ledger) offers(
	operations []string, now time.Time,
) (offer []string, trial bool, more time.Time) {
	if len(l.outages) == 0 {
		offer, more = l.withExclusions(operations, now)
		return offer, false, more
	}

	trial = true
	for _, op := range operations {
		switch o := l.outages[op]; {
		case o == nil:
			offer, trial = append(offer, op), false
		case now.Before(o.retry):
			if more.IsZero() || o.retry.Before(more) {
				more = o.retry
			}
		default:
			offer = append(offer, op)
		}
	}

	offer, until := l.withExclusions(offer, now)
	return offer, trial, earlier(more, until)
}

// trying reports whether an attempt is held that will show whether its operation runs here again.
func (l *ledger) trying() bool {
	for _, a := range l.held {
		if o := l.outages[a.entry]; o != nil && a.phase != phaseEnded &&
			(a.started.IsZero() || a.started.After(o.failed)) {
			return true
		}
	}
	return false
}

// updateOutageLocked updates the operation's outage from an attempt's outcome. It returns nil or a
// logging function to call after unlocking.
func (s *session) updateOutageLocked(a *attempt, out *Outcome) func() {
	switch {
	case out.Unable != "" && !out.repeated:
		o, round := s.ledger.unable(a, out.cause, time.Now())
		o.service = out.service
		if o.service != nil {
			s.watchServiceLocked(o.service)
		}
		if !round {
			return nil
		}

		wait := time.Until(o.retry)
		if o.withdrawn {
			time.AfterFunc(wait, s.offerAgain)
		} else {
			time.AfterFunc(wait, func() { s.endExclusion(o) })
		}

		if o.tries > 1 {
			return nil
		}

		return func() {
			s.log.Error("this worker cannot run the operation; releasing its jobs to other "+
				"workers without spending an attempt, and retrying",
				append(a.logArgs(), "error", out.Unable,
					"next_try", wait.Round(time.Millisecond))...)
		}
	case out.Verdict == VerdictRelease: // an interrupted attempt proves nothing
		return nil
	default:
		return s.ableLocked(a)
	}
}

// ableLocked ends the outage of a's operation. It returns nil or a function to call after
// unlocking.
func (s *session) ableLocked(a *attempt) func() {
	o := s.ledger.able(a)
	if o == nil {
		return nil
	}
	return func() {
		s.logRecovery(a.lease.GetOperation(), o)
		notify(s.leaseWake)
	}
}

func (s *session) logRecovery(operation string, o *outage) {
	s.log.Info("this worker can run the operation again", "operation", operation,
		"after", time.Since(o.since).Round(time.Millisecond), "handed_back", o.released)
}

// watchTrialLocked ends an outage if its probe attempt is still running after ableAfter.
func (s *session) watchTrialLocked(a *attempt) {
	if s.ledger.outages[a.entry] == nil {
		return
	}

	time.AfterFunc(ableAfter, func() {
		var log func()
		s.mu.Lock()
		if a.phase == phaseRunning {
			log = s.ableLocked(a)
		}
		s.mu.Unlock()
		if log != nil {
			log()
		}
	})
}

// offerAgain makes the next Lease announce the worker's current operations.
func (s *session) offerAgain() {
	s.mu.Lock()
	s.ledger.stale, s.ledger.parked = true, false
	s.mu.Unlock()
	notify(s.leaseWake)
}

// endExclusion offers an operation again after a backoff, if its prefix has left it out.
func (s *session) endExclusion(o *outage) {
	s.mu.Lock()
	excluded := o.excluded
	s.mu.Unlock()

	if excluded {
		s.offerAgain()
	}
}
