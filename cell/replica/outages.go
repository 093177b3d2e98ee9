package replica

import (
	"slices"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	// stallMin is the time between two seals that counts as an outage. The run loop seals at least
	// once in each diskInterval, unless the process is suspended or a commit hangs.
	stallMin = 3 * diskInterval
	// outageMemory is how long an outage counts after its end. It exceeds the longest backoff of
	// the SDKs, the adapters and the outbox relay. Without it, a caller could claim an old outage
	// for every later job.
	outageMemory = 2 * time.Minute
)

// outages holds the recent periods in which the cell accepted no job.
type outages struct {
	mu     sync.Mutex
	served cell.Instant // when the cell last served; 0 if it never has
	ended  []outage     // the oldest first
}

type outage struct{ from, to cell.Instant }

// begin records the outage before a new leader, given the last sign of the previous one, or 0.
func (o *outages) begin(previous, now cell.Instant) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.served = max(o.served, previous)
	o.serveLocked(now, 0)
}

// serve records that the leader is serving.
func (o *outages) serve(now cell.Instant) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.serveLocked(now, stallMin)
}

func (o *outages) serveLocked(now cell.Instant, gapMin time.Duration) {
	if o.served != 0 && now.Sub(o.served) > gapMin {
		forgotten := func(x outage) bool { return now.Sub(x.to) > outageMemory }
		o.ended = append(slices.DeleteFunc(o.ended, forgotten), outage{o.served, now})
	}
	o.served = max(o.served, now)
}

// OutageWait returns how much of a submission's age the cell answers for. That is all of it, up to
// the length of the recent outages that had not ended by its first try.
func (r *Replica) OutageWait(now cell.Instant, age time.Duration) time.Duration {
	o := &r.outages
	o.mu.Lock()
	defer o.mu.Unlock()

	var down time.Duration
	if stalled := now.Sub(o.served); o.served != 0 && stalled > stallMin {
		down = stalled
	}
	for _, x := range o.ended {
		if now.Sub(x.to) < min(age, outageMemory) {
			down += x.to.Sub(x.from)
		}
	}
	return min(age, down)
}

// lastServedLocked returns the last sign of the previous leader, or 0. The log and the records of an
// idle cell can be a minute older than its leader's last heartbeat.
func (r *Replica) lastServedLocked() cell.Instant {
	last := max(r.state.Time(), r.cfg.Recorder.LastRecord())
	if r.cfg.LeaderSilence == nil {
		return last
	}
	if silence, heard := r.cfg.LeaderSilence(); heard {
		return max(last, r.Now().Add(-silence))
	}
	return last
}
