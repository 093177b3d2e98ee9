package worker

import (
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

// An offer cannot leave out one operation of a prefix, and withdrawing the prefix would let one
// misspelled name stop every tenant's jobs. The worker therefore keeps leasing such an operation
// during its outage, and postpones the jobs without starting them.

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
		}
	}

	if outages[name] == nil {
		outages[name] = &outage{since: now, withdrawn: name == a.entry}
	}
	return outages[name]
}

// divert gives an unstarted job back if an outage covers it, and reports whether it did.
func (l *ledger) divert(a *attempt, now time.Time) bool {
	whole, partial := l.outages[a.entry], l.partialOutages[a.lease.GetOperation()]
	switch {
	case whole.backsOff(now):
		whole.released++
		l.release(a)
	case partial.backsOff(now):
		partial.released++
		l.releaseFor(a, postponement(int(a.lease.GetAttempt())))
	default:
		return false
	}
	return true
}
