package leader

import (
	"slices"

	"github.com/fairlead/fairlead/cell/engine"
)

// holdReason says why a lease is withheld from its worker.
type holdReason uint8

const (
	holdNone             holdReason = iota
	holdForTrial                    // the worker is to be emptied for it
	holdUntilIdle                   // it must run alone, but the worker must stay in service
	holdUntilEstablished            // it gets a trial if its new worker lives that long
	holdForWorker                   // it was picked for another worker, and waits for a poll
	holdForSlowed                   // likewise, and it tests a slowed worker
)

// awaitsPoll reports whether the lease needs only a poll with a free slot.
func (r holdReason) awaitsPoll() bool { return r == holdForWorker || r == holdForSlowed }

// awaitsTrial reports whether the worker should be emptied for one of its withheld leases.
func (s *session) awaitsTrial() bool {
	return slices.ContainsFunc(s.withheld, func(le *lease) bool { return le.hold == holdForTrial })
}

// queued returns the number of suspects that wait behind the session's next one. Each gets a slot
// of its own, because it would otherwise keep a real one idle.
func (s *session) queued() int64 { return int64(max(0, len(s.withheld)-1)) }

// withhold keeps a new lease from its worker until deliverWithheld hands it over.
func (ts *trials) withhold(le *lease, reason holdReason) {
	s := le.session
	le.delivery, le.hold = deliveryWithheld, reason
	le.suspect = !reason.awaitsPoll()
	ts.leases.expireAfter(le, withheldCheck)
	s.withheld = append(s.withheld, le)
	ts.noteTried(s)
	ts.sessions.fit(s)
}

// deliverWithheld starts the trials whose workers are ready, and returns workers to service.
func (ts *trials) deliverWithheld() {
	now, freed := ts.core.draft.now, false
	ts.tried = slices.DeleteFunc(ts.tried, func(s *session) bool {
		if s.awaitsTrial() || s.onTrial(now) {
			return false
		}
		freed = freed || s.setAside
		s.setAside = false
		ts.sessions.countAbsent(s)
		return len(s.withheld) == 0
	})

	for _, s := range ts.tried {
		if !s.setAside && freed {
			ts.noteTried(s)
		}
		if s.poll == nil || s.poll.gone() || s.onTrial(now) {
			continue
		}

		// Trials take turns, but a lease that waits for anything else delays no other.
		for _, le := range s.withheld {
			if ts.offer(le, s.poll) || le.hold == holdForTrial {
				break
			}
		}
	}
}

// offer delivers a withheld lease if its worker is empty or the job has waited for long enough, and
// reports whether it did. A job whose worker was never set aside then runs without a trial.
func (ts *trials) offer(le *lease, c *Call) bool {
	s, now := le.session, ts.core.draft.now
	tooNew := le.hold != holdForSlowed && ts.sessions.tooNew(s)
	if le.frozen() || le.token.Attempt == 0 || tooNew {
		return false
	}

	if le.hold == holdUntilEstablished {
		le.hold = holdForTrial
		ts.noteTried(s)
	}

	others := int64(len(s.leases) - len(s.withheld))
	alone := s.setAside || le.hold == holdUntilIdle
	if t := c.Poll.Turn; t != nil {
		others, alone = others+t.Away, t.Exclusive
	}
	if others >= s.offeredSlots {
		return false
	}

	j := ts.core.state.Job(le.job)
	limit, blocks := ts.trialLimit(j), ts.blockLimit(s, j)
	trial := false
	switch {
	case le.hold.awaitsPoll():
	case alone && others == 0:
		trial = true
	case le.hold == holdForTrial && le.elapsed(now) < blocks:
		return false
	case ts.isLast(j):
		ts.keepWaiting(le)
		if le.hold == holdForTrial || le.elapsed(now) < idleWaitFactor*limit {
			return false
		}
	default:
		// The only worker is not blocked again for each suspect that cannot have it to itself.
		spared := blocks < limit && now.Sub(s.trialBegan) < limit
		trial = alone && !spared
	}

	ts.deliver(le, j, c)
	if trial {
		ts.begin(le, others)
	}
	ts.polls.close(c)
	return true
}

// keepWaiting prolongs the wait for a last trial. Only a worker with a peer stays set aside for it.
func (ts *trials) keepWaiting(le *lease) {
	reason := holdForTrial
	if ts.indispensable(le.session) {
		reason = holdUntilIdle
	}

	if le.hold != reason {
		le.hold = reason
		ts.noteTried(le.session)
	}
}

// deliver puts a withheld lease into the response to its worker's poll.
func (ts *trials) deliver(le *lease, j *engine.Job, c *Call) {
	ts.leases.unwithhold(le)
	le.channel, le.sequence = engine.ChannelLease, c.Poll.Sequence
	le.clock.from = ts.core.draft.now
	ts.leases.extend(le)

	le.session.trial = nil
	c.Poll.Leases = append(c.Poll.Leases, ts.leases.leasedOf(le, j))
}
