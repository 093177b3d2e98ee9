package replica

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/measure"
)

// Occupancy describes how much of a cell's capacity is in use.
type Occupancy struct {
	Jobs, JobsMax   int64 // unfinished jobs
	Bytes, BytesMax int64 // of those jobs
	Keys, KeysMax   int64 // idempotency keys
	// Held cannot be evicted, and Total includes finished jobs.
	Held, Total        engine.Footprint
	MemoryMax, DiskMax int64 // the allowances; 0 until a leader has logged them
	Evictions          engine.Evictions
}

// Occupancy returns this replica's occupancy in constant time, whether or not it leads.
func (r *Replica) Occupancy() Occupancy {
	r.mu.RLock()
	defer r.mu.RUnlock()
	jobs, bytes := r.state.Live()
	limits := r.state.Limits()
	if limits.LiveBytesMax == engine.Unlimited {
		limits.LiveBytesMax = limits.DiskBytesMax
	}

	return Occupancy{
		Jobs: jobs, JobsMax: limits.LiveJobsMax, Bytes: bytes, BytesMax: limits.LiveBytesMax,
		Keys: r.state.Keys(), KeysMax: limits.LastingKeysMax(),
		Held: r.state.Held(), Total: r.state.Footprint(), Evictions: r.state.Evictions(),
		MemoryMax: limits.MemoryBytesMax, DiskMax: limits.DiskBytesMax,
	}
}

// LoadPercent returns the percentage of the cell's slots in use. It returns 0 on a follower, and if
// there are no workers.
func (r *Replica) LoadPercent() int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.lead == nil {
		return 0
	}

	var used, slots int64
	for _, c := range cell.Classes() {
		use := r.lead.Query().Use(c)
		used, slots = used+use.Used, slots+use.Nominal
	}

	if slots == 0 {
		return 0
	}

	const percent = 100
	return int(used * percent / slots)
}

// Summary returns the statistics of the whole cell. It returns false on a follower, and if
// statistics are off.
func (r *Replica) Summary() (measure.Summary, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if m := r.view().Measures(); m != nil {
		return m.Summary(), true
	}
	return measure.Summary{}, false
}

// Stats reads a replica's counters. Methods without a View must be called without the lock.
type Stats struct{ r *Replica }

// Stats returns the replica's counters.
func (r *Replica) Stats() Stats { return Stats{r} }

// Started returns the time when the replica was created.
func (s Stats) Started() time.Time { return s.r.start }

// Jobs returns the numbers of jobs accepted, finished and rejected during this leadership.
// v.Leader must not be nil.
func (s Stats) Jobs(v View) (accepted, finished, rejected uint64) {
	accepted, finished = v.State.Totals()
	accepted -= s.r.accepted + v.State.Passed() - s.r.passed
	return accepted, finished - s.r.ended, s.r.rejected + v.Leader.Query().Rejected()
}

// LogPosition returns the result of [Log.Position]. The view's Leader must not be nil.
func (s Stats) LogPosition(View) (index, snapshot uint64, bytes int64) { return s.r.log.Position() }

// Disk returns the result of the last disk check, or nil if there was none.
func (s Stats) Disk() *DiskState { return s.r.disk.Load() }

// CommitLatency returns percentiles of the time from proposing an entry to applying it.
func (s Stats) CommitLatency(now time.Time) (p50, p99 time.Duration) {
	return s.r.commits.quantilesSince(now, now.Add(-commitAgeMax))
}

// ResponseLatency returns percentiles of the response time of submissions and reports.
func (s Stats) ResponseLatency(now time.Time) (p50, p99 time.Duration) {
	return s.r.responses.quantiles(now)
}

// SlowResponses returns the number of responses so far, and how many of those after the first seen
// took longer than limit.
func (s Stats) SlowResponses(seen uint64, limit time.Duration) (total uint64, slow int64) {
	return s.r.responses.slow(seen, limit)
}

// LongHolders returns the functions that have held the lock for longer than [LongHold], longest
// hold first.
func (s Stats) LongHolders() []Holder { return s.r.mu.longHolders() }

// TakeLongestHold returns the longest hold of the lock since it was last taken or logged.
func (s Stats) TakeLongestHold() Hold { return s.r.mu.takeWorst() }

// Queued calls visit for each call that waits in the inbox. visit must not block or change it.
func (s Stats) Queued(visit func(*leader.Call)) {
	s.r.inbox.Lock()
	defer s.r.inbox.Unlock()
	for _, c := range s.r.inbox.calls {
		visit(c)
	}
}
