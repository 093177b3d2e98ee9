package engine

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Evictions counts the finished jobs that lost their result, or could no longer be retried, before
// their retention ended. No decision depends on it, so [State.Hash] omits it. Snapshots and
// migrations carry each lane's.
type Evictions struct {
	// Failed covers failed and quarantined jobs, and Other the rest.
	Failed, Other EvictionCount
}

// EvictionCount counts one kind of early eviction.
type EvictionCount struct {
	Jobs int64
	// Last is the time of the latest, and Kept is how long that job had been finished.
	Last cell.Instant
	Kept time.Duration
}

// Evictions returns the early evictions of all lanes since the state was created or restored.
func (s *State) Evictions() Evictions { return s.retention.evictions }

// Evictions returns the lane's early evictions.
func (l *Lane) Evictions() Evictions { return l.evictions }

// countEviction must be called before a limit drops or forgets a finished job.
func (s *State) countEviction(j *Job) {
	if j.Dropped || j.Replaced() || after(j.Finished, j.Retention()) <= s.time {
		return
	}
	s.retention.evictions.add(j, s.time)
	s.touchLane(j.Lane)
	j.Lane.evictions.add(j, s.time)
}

func (e *Evictions) add(j *Job, now cell.Instant) {
	c := &e.Other
	if j.State == Failed || j.State == Quarantined {
		c = &e.Failed
	}
	*c = EvictionCount{Jobs: c.Jobs + 1, Last: now, Kept: max(0, now.Sub(j.Finished))}
}

// storesEvictions reports whether a lane's counts need a record. A snapshot has none without
// allowances: see replay.go.
func (s *State) storesEvictions(e Evictions) bool {
	return e != Evictions{} && s.limits.HasAllowances()
}

func (e *Evictions) fields(w *wire) {
	for _, c := range []*EvictionCount{&e.Failed, &e.Other} {
		signed(w, &c.Jobs)
		signed(w, &c.Last)
		signed(w, &c.Kept)
	}
}

// evictionsRecord is the snapshot record of a lane's evictions.
type evictionsRecord struct {
	lane   *Lane
	counts Evictions
}

func (r *evictionsRecord) fields(w *wire) {
	w.knownLane(&r.lane)
	r.counts.fields(w)
}
