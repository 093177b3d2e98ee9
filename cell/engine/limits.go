package engine

import (
	"errors"
	"fmt"
	"time"
)

// Limits caps the data that one cell keeps. The leader checks them before it logs a fact, and Apply
// checks them again. They are part of the state: a LimitsFact changes them and snapshots carry
// them.
type Limits struct {
	// LiveJobsMax and LiveBytesMax limit unfinished jobs in the whole cell, and in each lane unless
	// its tenant's policy is lower. Submissions beyond them get a typed rejection. The leader
	// divides this capacity among lanes. Defaults 2,000,000 and 4 GiB.
	LiveJobsMax, LiveBytesMax int64
	// FinishedBytesMax limits the size of a lane's finished jobs. Beyond it the oldest loses its
	// payload and result and is marked as dropped. Default 64 MiB.
	FinishedBytesMax int64
	// FinishedJobsMax limits the number of a lane's finished jobs. Beyond it the oldest is removed,
	// but its idempotency key remains. Default 100,000.
	FinishedJobsMax int64
	// KeyRecordsMax limits the cell's idempotency keys, which take KeyBytes each. Keys never
	// expire early, so keyed submissions beyond it get a typed rejection. Default 8,000,000.
	KeyRecordsMax int64
	// KeyWindow is how long an idempotency key outlives its job. A change applies to jobs that
	// finish afterwards, and no key expires before an older one. Default 24 h.
	KeyWindow time.Duration
	// CrashesMax is the number of worker crashes after which a job is quarantined. Default 2.
	CrashesMax int32
	// ErrorBytesMax truncates error messages. Default 8 KiB.
	ErrorBytesMax int
	// FinishedCellBytesMax limits the size of finished jobs across all lanes, so that many lanes
	// within their own limits cannot exhaust memory. Beyond it the largest lane loses its oldest
	// job. Default 2 GiB; 0 means LiveBytesMax.
	FinishedCellBytesMax int64
	// TimersPerEntryMax limits the timers fired per entry, to keep Apply fast. Later entries fire
	// the rest. Default 512, which takes about a millisecond.
	TimersPerEntryMax int
	// EstimatesMax limits a tenant's per-operation cost estimates, of about 200 bytes each. Beyond
	// it the least recently updated one is discarded. The default, 64, is also the maximum, because
	// the scheduler searches them linearly. 0 means the default.
	EstimatesMax int

	// MemoryBytesMax and DiskBytesMax are the allowances for the state's Footprint. The leader
	// divides them among lanes, and Apply evicts finished jobs to stay within them.
	MemoryBytesMax, DiskBytesMax int64
	// FailedBytesSpared is the size up to which the cell's failed jobs are evicted only after
	// other finished jobs. Unless it is 0, they are also spared when memory is short, and copies
	// displace results: see spare.go. The leader derives it from the allowances.
	FailedBytesSpared int64

	// These switches are not configurable. The leader turns on all of them, and only a stored log
	// has any of them off. replay.go describes each.
	TimerTurns, TieredRetention, AttemptHistory bool
	KeepFailures, Supersede, KeepBudgetKeys     bool
	CopyOverdraft, EvictByTenant, KeepStarts    bool
	// These are off below feature level 16 too.
	KeepStranded, Children bool
}

// Unlimited is the value of a size limit that is left to the allowances.
const Unlimited = 1 << 50

// HasAllowances reports whether MemoryBytesMax and DiskBytesMax apply.
func (l Limits) HasAllowances() bool { return l.MemoryBytesMax > 0 && l.DiskBytesMax > 0 }

// LastingKeysMax returns the limit on idempotency keys that applies to a job whose key lasts for
// KeyWindow. By default it leaves a quarter of the memory allowance for jobs.
func (l Limits) LastingKeysMax() int64 {
	if l.KeyRecordsMax != Unlimited {
		return l.KeyRecordsMax
	}
	return l.MemoryBytesMax / 4 * 3 / KeyBytes
}

// estimatesHard is the most that Limits.EstimatesMax may be, and its default.
const estimatesHard = 64

// DefaultLimits returns the limits that the fields' comments name. Its switches are off, because a
// stored log begins that way: see [Limits.WithCurrentRules].
func DefaultLimits() Limits {
	return Limits{
		LiveJobsMax: 2_000_000, LiveBytesMax: 4 << 30,
		FinishedBytesMax: 64 << 20, FinishedJobsMax: 100_000, FinishedCellBytesMax: 2 << 30,
		KeyRecordsMax: 8_000_000, KeyWindow: 24 * time.Hour,
		CrashesMax: 2, ErrorBytesMax: 8 << 10, TimersPerEntryMax: 512, EstimatesMax: estimatesHard,
	}
}

// Validate returns all errors in l, joined, or nil.
func (l Limits) Validate() error {
	var errs []error
	positive := func(name string, v int64) {
		if v <= 0 {
			errs = append(errs, fmt.Errorf("%s is %d: it must be above 0", name, v))
		}
	}
	positive("live_jobs_max", l.LiveJobsMax)
	positive("live_bytes_max", l.LiveBytesMax)
	positive("finished_bytes_max", l.FinishedBytesMax)
	positive("finished_jobs_max", l.FinishedJobsMax)
	if l.FinishedCellBytesMax < 0 {
		errs = append(errs, fmt.Errorf("finished_cell_bytes_max is %d: it must not be below 0",
			l.FinishedCellBytesMax))
	}

	positive("key_records_max", l.KeyRecordsMax)
	positive("key_window", int64(l.KeyWindow))
	positive("crashes_max", int64(l.CrashesMax))
	positive("error_bytes_max", int64(l.ErrorBytesMax))
	positive("timers_per_entry_max", int64(l.TimersPerEntryMax))
	if l.EstimatesMax < 0 || l.EstimatesMax > estimatesHard {
		errs = append(errs, fmt.Errorf("estimates_max is %d: give 0 to %d", l.EstimatesMax, estimatesHard))
	}
	return errors.Join(errs...)
}

// finishedCellBytes returns FinishedCellBytesMax or its fallback.
func (l *Limits) finishedCellBytes() int64 {
	if l.FinishedCellBytesMax == 0 {
		return l.LiveBytesMax
	}
	return l.FinishedCellBytesMax
}

// estimates returns EstimatesMax or its default.
func (l *Limits) estimates() int {
	if l.EstimatesMax == 0 {
		return estimatesHard
	}
	return l.EstimatesMax
}
