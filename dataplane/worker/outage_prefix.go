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
// and postpones them without starting them.

// exclusionsMax limits the exclusions in an offer. The jobs of further operations are postponed.
const exclusionsMax = 100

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

// exclude leaves a job's operation out of the next offers if that is allowed, and reports whether
// it is left out. The operation must have a partial outage that backs off.
func (l *ledger) exclude(a *attempt, now time.Time) bool {
	l.expireExclusions(now)
	operation := a.lease.GetOperation()
	if slices.Contains(l.excluded, operation) {
		return true
	}

	most := min(exclusionsMax, OperationsMax-len(l.entries))
	if !a.lease.GetExcludable() || len(l.excluded) >= most {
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
