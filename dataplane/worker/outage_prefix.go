package worker

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
)

// Withdrawing a prefix would let one misspelled name stop every tenant's jobs. During the outage of
// one of its operations, the worker therefore excludes only that operation from its offer. The cell
// does not allow that for a name that no worker has run. The worker then keeps leasing those jobs,
// and postpones them without starting them. It does the same for an operation that has run here,
// because a few bad jobs may be the cause, and an exclusion would keep them ahead of the good ones.

// exclusionsMax limits the exclusions in an offer. The jobs of further operations are postponed.
const exclusionsMax = 100

// unclaimedAfter is the round from which an exclusion, then of 8 s, is long enough for other
// workers to take the released job. If it comes back instead, the worker stops excluding.
const unclaimedAfter = 4

// partialOutagesMax limits those outages, because submitters choose the names. At the limit, the
// worker forgets them, and their next jobs reach the handler again.
const partialOutagesMax = 1_000

// postponement returns the delay for a job that has been leased so many times. It is random, so that
// a backlog does not return all at once, while the workers that can run it are full.
func postponement(attempt int) time.Duration {
	const least = unableDelayMin / 2
	return client.Backoff{Min: least, Max: unableDelayMax - least}.Next(max(1, attempt), least)
}

// outageFor returns the outage that an attempt's failure belongs to, and begins one if necessary.
func (l *ledger) outageFor(a *attempt, cause outageCause, now time.Time) *outage {
	outages, name := l.outages, a.entry
	if operation := a.lease.GetOperation(); operation != a.entry && cause == causeOperation {
		outages, name = l.partialOutages, operation
		if len(outages) >= partialOutagesMax {
			clear(outages)
			l.excluded, l.stale = nil, true
		}
	}

	if outages[name] == nil {
		outages[name] = &outage{since: now, withdrawn: name == a.entry}
	}
	return outages[name]
}

// remember adds a name to a set that is limited like the outages, and reports whether it was there.
func remember(names map[string]bool, name string) (known bool) {
	if names[name] {
		return true
	}

	if len(names) >= partialOutagesMax {
		clear(names)
	}
	names[name] = true
	return false
}

// postponeRepeat delays a job of a prefix that is unable to run here for a second time. The job
// would otherwise be every probe. It does not prolong the outage, so the next job is tried at once.
func (s *session) postponeRepeat(a *attempt, out *Outcome) {
	mayRunAgain := out.postponed || !a.lease.GetAtMostOnce()
	if out.Unable == "" || out.cause != causeOperation || !mayRunAgain {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	known := a.lease.GetExcludable() || s.ledger.proven[a.lease.GetOperation()] // not misspelled
	if known && a.lease.GetOperation() != a.entry && remember(s.ledger.unableJobs, a.key.job) {
		out.repeated, out.Delay = true, postponement(int(a.lease.GetAttempt()))
	}
}

// exclude leaves a job's operation out of the next offers if that is allowed, and reports whether
// it is left out. The operation must have a partial outage that backs off.
func (l *ledger) exclude(a *attempt, now time.Time) bool {
	l.expireExclusions(now)
	operation := a.lease.GetOperation()
	if slices.Contains(l.excluded, operation) {
		return true
	}

	most := min(exclusionsMax, OperationsMax-len(l.entries))
	useless := l.proven[operation] || l.partialOutages[operation].unclaimed
	if !a.lease.GetExcludable() || useless || len(l.excluded) >= most {
		return false
	}
	l.excluded, l.stale = append(l.excluded, operation), true
	l.partialOutages[operation].excluded = true
	return true
}

// expireExclusions drops the exclusions whose outages are over or due for a probe.
func (l *ledger) expireExclusions(now time.Time) {
	l.excluded = slices.DeleteFunc(l.excluded, func(operation string) bool {
		return !l.partialOutages[operation].backsOff(now)
	})
}

// withExclusions adds the current exclusions to an offer that has entries. It also returns when the
// first of them ends, or zero.
func (l *ledger) withExclusions(offer []string, now time.Time) (all []string, until time.Time) {
	l.expireExclusions(now)
	if len(offer) == 0 {
		return offer, until
	}

	all = slices.Clip(offer)
	for _, operation := range l.excluded {
		all = append(all, string(cell.Operation(operation).Exclusion()))
		until = earlier(until, l.partialOutages[operation].retry)
	}
	return all, until
}

// divert gives an unstarted job back if an outage covers it, and reports whether it did.
func (l *ledger) divert(a *attempt, now time.Time) bool {
	whole, partial := l.outages[a.entry], l.partialOutages[a.lease.GetOperation()]
	if partial != nil && partial.tries >= unclaimedAfter && !partial.backsOff(now) {
		partial.unclaimed = partial.unclaimed || partial.job == a.key.job
	}

	switch {
	case whole.backsOff(now):
		whole.released++
		l.release(a)
	case partial.backsOff(now) && l.exclude(a, now):
		partial.released++
		l.release(a)
	case partial.backsOff(now):
		partial.released++
		l.releaseFor(a, postponement(int(a.lease.GetAttempt())))
	default:
		return false
	}
	return true
}
