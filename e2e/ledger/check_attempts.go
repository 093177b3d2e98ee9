package ledger

import (
	"slices"
	"time"
)

// Figures from the manual.
const (
	// Checkpoints clear this many failures for each of a job's attempts.
	clearedByCheckpoints, clearedByProgress = 2, 100
	// crashesMax crashes quarantine a job, and two losses come before those.
	crashesMax = 2
	// poisonRunsMax is "about four".
	poisonRunsMax = 6
	// evidenceJobs rejected jobs show that a destination is throttling.
	evidenceJobs = 5
	hangGrace    = 10 * time.Second
)

func (r Run) failed() bool { return r.Ending == Erred || r.Ending == TimedOut }

func checkAttemptsLimited(a *audit) {
	for _, j := range a.all {
		if slices.ContainsFunc(j.Retries, func(c Call) bool { return c.Effect == Unknown }) {
			continue // its lives cannot be told apart
		}
		for _, life := range j.lives() {
			checkLife(a, j, life)
		}
	}
}

func checkLife(a *audit, j *Job, life []Run) {
	// failures counts since the last checkpoint, and total since the first run.
	failures, total, totalMax := 0, 0, j.Attempts*(1+clearedByCheckpoints)
	for i, r := range life {
		if j.checkpointed(r) {
			failures = 0
			if r.advanced() || !r.failed() || !a.calm(j.Tenant, r.Span) {
				totalMax = j.Attempts * (1 + clearedByProgress)
			}
		}
		if !a.heard(r) {
			continue
		}
		if r.failed() {
			failures++
			total++
		}

		again := i+1 < len(life) && a.heard(life[i+1])
		done := r.Ending == Returned || r.Ending == Fatal || failures >= j.Attempts ||
			total >= totalMax
		a.expect(!done || !again, j, "The job ran again after attempt %d, its last.", r.Attempt)
		if again {
			next := life[i+1]
			a.expect(next.Attempt > r.Attempt, j,
				"Attempt %d followed attempt %d.", next.Attempt, r.Attempt)
			a.expect(next.Begin >= r.End || r.Ending == TimedOut, j,
				"Attempts %d and %d ran at the same time.", r.Attempt, next.Attempt)
		}
	}
}

// checkAtMostOnce accepts no fault as an excuse.
func checkAtMostOnce(a *audit) {
	for _, j := range a.all {
		if !j.AtMostOnce || len(j.Runs) == 0 {
			continue
		}

		allowed := 1
		for _, r := range j.Runs {
			if r.Ending == Snoozed || r.Ending == Yielded {
				allowed++
			}
		}
		for _, retry := range j.Retries {
			if retry.Effect != NotApplied {
				allowed++
			}
		}
		a.expect(len(j.Runs) <= allowed, j, "The job ran %d times.", len(j.Runs))
	}
}

func checkLeasesKept(a *audit) {
	for _, j := range a.kept {
		v := j.lastView()
		life := Span{j.submitted(), v.End}
		if v.State == Succeeded {
			life.End = j.lastEnd()
		}

		disturbed := slices.ContainsFunc(a.Disturbances, func(d Disturbance) bool {
			return !d.Graceful && d.overlaps(life) && (d.Tenant == "" || d.Tenant == j.Tenant)
		})
		stopped := j.AtMostOnce && j.hasRun(Interrupted) // which the manual calls a lost worker
		if !disturbed && !stopped {
			a.expect(v.Losses == 0, j, "The job lost %d leases without a fault.", v.Losses)
		}
	}
}

// mayCount reports whether the cell may count the run as a failure.
func mayCount(j *Job, r Run) bool {
	overdue := j.Timeout > 0 && r.length() >= j.Timeout
	stopped := j.AtMostOnce && r.Ending == Interrupted
	return r.failed() || r.Ending == Fatal || r.Ending == Throttled || overdue || stopped
}

func checkAttemptsGranted(a *audit) {
	for _, j := range a.kept {
		total := 0
		for _, r := range j.Runs {
			if mayCount(j, r) {
				total++
			}
		}
		for _, v := range j.Views {
			a.expect(v.Failures <= total, j,
				"The job is charged %d failures, but had %d.", v.Failures, total)
		}

		lives := j.lives()
		unsure := slices.ContainsFunc(j.Retries, func(c Call) bool { return c.Effect == Unknown })
		if j.outcome() == Failed && !unsure {
			lost := j.AtMostOnce && j.lastView().Losses > 0
			a.expect(lost || a.exhausted(j, lives[len(lives)-1]), j,
				"The job failed with attempts left.")
		}
	}
}

// exhausted reports whether the runs may have used up the job's attempts.
func (a *audit) exhausted(j *Job, life []Run) bool {
	failures, total := 0, 0
	for _, r := range life {
		if r.Ending == Fatal {
			return true
		}
		if j.Iterates && r.advanced() && a.heard(r) && a.calm(j.Tenant, r.Span) &&
			total < j.Attempts*clearedByProgress {
			failures = 0
		}
		if mayCount(j, r) {
			failures++
			total++
		}
		if failures >= j.Attempts {
			return true
		}
	}
	return false
}

func checkAdvancing(a *audit) {
	for _, j := range a.kept {
		if !j.Iterates || !j.hasRun(Throttled) {
			continue
		}
		blameless := !slices.ContainsFunc(j.Runs, func(r Run) bool {
			return mayCount(j, r) && (r.Ending != Throttled || !r.advanced() || !a.heard(r))
		})
		if blameless {
			a.expect(j.outcome() != Failed, j,
				"The job failed after %d runs, although each completed a step.", len(j.Runs))
		}
	}
}

// rejectedJobs returns the number of jobs that had a rejection before the given time.
func rejectedJobs(jobs []*Job, before time.Duration) int {
	n := 0
	for _, j := range jobs {
		if slices.ContainsFunc(j.Runs,
			func(r Run) bool { return r.Ending == Throttled && r.End <= before }) {
			n++
		}
	}
	return n
}

// healthyWindow is the time in which a healthy tenant has had a success.
const healthyWindow = 3 * time.Second

func checkOwnRejections(a *audit) {
	for _, jobs := range groups(a.kept, func(j *Job) string { return within(j, j.Operation) }) {
		if b := a.budget(jobs[0].Operation); b.Rate > 0 && !b.PerTenant {
			continue // the tenants have one account, so the rejections are their own
		}
		for _, j := range jobs {
			if !j.hasRun(Throttled) || j.mayBeRetried() || j.Iterates {
				continue
			}
			counted := 0
			for i, r := range j.Runs {
				if j.checkpointed(r) || rejectedJobs(jobs, a.arrival(r.End)) >= evidenceJobs {
					break
				}
				if r.Ending != Throttled || !a.heard(r) || j.Attempts > 1 && !a.healthy(jobs, r) {
					continue
				}
				counted++
				a.expect(counted < j.Attempts || i == len(j.Runs)-1, j,
					"The job ran again after %d rejections of its own.", counted)
			}
		}
	}
}

// healthy reports whether the tenant's other jobs were succeeding when the run was rejected.
func (a *audit) healthy(jobs []*Job, rejected Run) bool {
	recent := Span{rejected.End - healthyWindow, rejected.End - healthyWindow/10}
	successes, rejections := 0, 0
	for _, j := range jobs {
		for _, r := range j.Runs {
			if r.Ending == Returned && recent.contains(r.End) {
				successes++
			}
			if r.Ending == Throttled && (Span{recent.Begin, rejected.End}).contains(r.End) {
				rejections++
			}
		}
	}
	return successes > rejections && a.calm(jobs[0].Tenant, Span{recent.Begin, rejected.End})
}

func checkResumed(a *audit) {
	for _, j := range a.kept {
		for i, r := range j.Runs {
			least, most := 0, 0
			for _, earlier := range j.Runs[:i] {
				most = max(most, earlier.Reached)
				least = a.durableCursor(j, earlier, r.Begin, least)
			}
			if !a.heard(r.until(r.Begin)) {
				least = 0 // its lease may be older than the earlier runs
			}
			if most > 0 || r.Resumed > 0 {
				a.expect(least <= r.Resumed && r.Resumed <= most, j,
					"Attempt %d resumed at step %d instead of %d to %d.", r.Attempt, r.Resumed,
					least, most)
			}
		}
	}
}

// durableCursor returns the lowest cursor that can be stored at the given time, if that was least
// before the run.
func (a *audit) durableCursor(j *Job, r Run, at time.Duration, least int) int {
	if a.diskFull(j.Tenant, r.Span) {
		return least // a cell without space rejects checkpoints, and the handler goes on
	}
	for _, c := range r.Checkpoints {
		// A worker that has lost its lease is not told that its checkpoint was dropped. One that is
		// killed later had its lease.
		held := a.heard(r.until(c.End)) &&
			!mayApply(j.Cancellations, Span{0, c.End})
		if c.Confirmed && c.End < at && held {
			least = max(least, c.Cursor)
		}
	}
	reported := r.Ending != Returned && r.Ending != Interrupted && r.Ending != TimedOut
	if j.Iterates && reported && r.End < at && a.heard(r) && !j.mayBeCancelled() {
		least = max(least, r.Reached)
	}
	return least
}

func checkTimedOut(a *audit) {
	for _, j := range a.kept {
		if j.Timeout == 0 {
			continue
		}
		for _, r := range j.Runs {
			if r.Ending == TimedOut {
				a.expect(r.length() >= j.Timeout-a.Grace/10, j,
					"Attempt %d timed out early.", r.Attempt)
			}

			// A handler that hangs goes on, but its attempt must have ended.
			due := r.Begin + j.Timeout + hangGrace + a.Grace
			if r.End <= due || !a.calm(j.Tenant, Span{r.Begin, due}) {
				continue
			}
			for _, v := range j.Views {
				if j.Attempts == 1 && !j.mayBeRetried() && v.State == Failed && v.Begin < due {
					a.expect(v.End <= due, j, "The hung attempt failed only at %s.", seconds(v.End))
				}
			}
		}
	}
}

func checkQuarantined(a *audit) {
	for _, j := range a.kept {
		if j.Poison && j.hasRun(Killed) {
			a.expect(j.outcome() == Quarantined && len(j.Runs) <= poisonRunsMax, j,
				"The job killed %d workers, and is %s.", len(j.Runs), j.lastView().State)
		}
	}
}
