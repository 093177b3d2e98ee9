package engine

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Evictions counts the finished jobs that lost their result, or could no longer be retried, before
// their retention ended. Every replica counts them as it applies the log. Snapshots omit them.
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

// Evictions returns the early evictions of all lanes.
func (s *State) Evictions() Evictions { return s.evictions }

// Evictions returns the lane's early evictions.
func (l *Lane) Evictions() Evictions { return l.evictions }

// countEviction must be called before a limit drops or forgets a finished job.
func (s *State) countEviction(j *Job) {
	if j.Dropped || j.Replaced() || after(j.Finished, j.Retention()) <= s.time {
		return
	}
	s.evictions.add(j, s.time)
	j.Lane.evictions.add(j, s.time)
}

func (e *Evictions) add(j *Job, now cell.Instant) {
	c := &e.Other
	if j.State == Failed || j.State == Quarantined {
		c = &e.Failed
	}
	*c = EvictionCount{Jobs: c.Jobs + 1, Last: now, Kept: max(0, now.Sub(j.Finished))}
}
