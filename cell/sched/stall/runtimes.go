package stall

import "time"

const (
	// runsKnownMin is the number of finished jobs from which an operation has a usual run time.
	runsKnownMin = 8
	// runsMemory is about how many jobs the usual run time covers.
	runsMemory = 256
	// overdueRuns is the number of typical run times after which a job is overdue.
	overdueRuns = 2
	// silentRuns is the number of mean run times that the jobs may use together before one
	// finishes. For a new operation, that is 0.4 s. A job counts only until it is overdue.
	silentRuns = 8
	// instantMax is the mean run time up to which jobs return their slots before anyone misses
	// them. Run times below it vary with the network, so they count as that long.
	instantMax = 50 * time.Millisecond
)

// runTimes summarizes how long an operation's leases have lasted.
type runTimes struct {
	jobs    int
	mean    time.Duration
	squares float64 // the mean square, in seconds
}

func (r *runTimes) observe(ran time.Duration) {
	r.jobs = min(r.jobs+1, runsMemory)
	r.mean += (ran - r.mean) / time.Duration(r.jobs)
	r.squares += (ran.Seconds()*ran.Seconds() - r.squares) / float64(r.jobs)
}

func (r *runTimes) known() bool { return r.jobs >= runsKnownMin }

func (r *runTimes) instant() bool { return r.jobs > 0 && r.mean <= instantMax }

// typical returns the run time of the job that is found in a slot at a random moment, which is
// longer than the mean. It is 0 if no job has finished.
func (r *runTimes) typical() time.Duration {
	if r.jobs == 0 {
		return 0
	}

	seconds := r.squares / max(r.mean, time.Microsecond).Seconds()
	return max(instantMax, time.Duration(seconds*float64(time.Second)))
}

// overdueAfter returns the run time after which a job is overdue, or 0 if none has finished.
func (r *runTimes) overdueAfter() time.Duration { return overdueRuns * r.typical() }

// silenceMax returns the slot time, in seconds, within which some job should finish. A new
// operation gets little, because nothing shows that its jobs finish at all.
func (r *runTimes) silenceMax() float64 { return silentRuns * max(instantMax, r.mean).Seconds() }
