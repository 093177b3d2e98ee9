package ledger

import (
	"slices"
	"time"
)

// A Fare sums up how one tenant did in a run.
type Fare struct {
	Tenant string
	Traits []string
	// Jobs counts its accepted jobs.
	Jobs int
	// Rejected counts the jobs that it submitted in vain.
	Rejected Tally
	// Unsuccessful counts the jobs that failed, expired, were quarantined or never finished.
	Unsuccessful Tally
	// EvictedFailures counts the failed jobs that could no longer be retried at the end, and
	// EvictedResults the results that could no longer be read.
	EvictedFailures, EvictedResults Tally
	// Calls counts the calls of its handlers, and Wasted those that completed no work.
	Calls, Wasted int
	// Waits holds the time until each job first started, without the time in which the cluster was
	// disturbed or the machine stalled.
	Waits Waits
	// Reports counts the health summaries that named it, or an operation that it failed to run.
	Reports int
}

// A Tally counts jobs by the number of attempts that they were allowed.
type Tally map[int]int

// Total returns the number of jobs.
func (t Tally) Total() int {
	total := 0
	for _, jobs := range t {
		total += jobs
	}
	return total
}

// Waits holds one wait for each job, in any order.
type Waits []time.Duration

// P90 returns the 90th percentile, or 0 if there is no wait.
func (w Waits) P90() time.Duration {
	if len(w) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(w))[len(w)*9/10]
}

func (w Waits) String() string { return w.P90().Round(time.Millisecond).String() + " at p90" }

// Fares returns how each tenant did, by name. It leaves out deleted tenants.
func Fares(h *History) []Fare {
	a := newAudit(h)
	var fares []Fare
	for _, t := range sortedValues(h.Tenants) {
		if t.Deletion == nil && len(a.byTenant[t.Name]) > 0 {
			fares = append(fares, a.fare(t))
		}
	}
	return fares
}

func (a *audit) fare(t *Tenant) Fare {
	f := Fare{
		Tenant: t.Name, Traits: t.Traits,
		Rejected: Tally{}, Unsuccessful: Tally{}, EvictedFailures: Tally{}, EvictedResults: Tally{},
	}
	names := []string{t.Name}
	for _, j := range a.byTenant[t.Name] {
		if len(j.Submissions) > 0 && !j.mayExist() {
			f.Rejected[j.Attempts]++
		}
		if !j.accepted() {
			continue
		}
		f.Jobs++
		a.tallyOutcome(&f, j)

		for _, r := range j.Runs {
			if r.Ending == Killed || a.RealTime && j.lastView().Losses > 0 {
				continue // which jobs a fault strikes is chance
			}
			f.Calls++
			if r.Ending != Returned && !r.advanced() {
				f.Wasted++
				names = append(names, j.Operation)
			}
		}
		if len(j.Runs) > 0 && a.ready(j) {
			waited := Span{j.acceptedBy(), j.firstStart()}
			f.Waits = append(f.Waits, a.undisturbedTime(t.Name, waited))
		}
	}

	slices.Sort(names)
	names = slices.Compact(names)
	for _, r := range a.Reports {
		if slices.ContainsFunc(r.Problems, func(p Problem) bool { return p.mentions(names...) }) {
			f.Reports++
		}
	}
	return f
}

// tallyOutcome counts an accepted job by what its user could read at the end.
func (a *audit) tallyOutcome(f *Fare, j *Job) {
	last, failed := j.lastView(), a.endsInFailure(j)
	if failed || last.State != Succeeded && last.State != Cancelled && last.State != Missing {
		f.Unsuccessful[j.Attempts]++
	}
	if j.Retention > 0 || a.replaced(j) {
		return // the user asked for it to go
	}

	// A cell drops a job's payload and result before it forgets the job.
	forgotten := last.State == Missing
	hadResult := slices.ContainsFunc(j.Runs, func(r Run) bool { return r.Result != "" })
	switch {
	case failed && (forgotten || last.Payload == ""):
		f.EvictedFailures[j.Attempts]++
	case hadResult && (forgotten || last.State == Succeeded && last.Result == ""):
		f.EvictedResults[j.Attempts]++
	}
}

// undisturbedTime returns the part of the period in which no recorded disturbance affected the
// tenant. Unlike a promise about time, a comparison does not need an idle machine.
func (a *audit) undisturbedTime(tenant string, during Span) time.Duration {
	total := time.Duration(0)
	for at := during.Begin; at < during.End; at += sampleEvery {
		disturbed := slices.ContainsFunc(a.Disturbances, func(d Disturbance) bool {
			return d.contains(at) && (d.Tenant == "" || d.Tenant == tenant)
		})
		if !disturbed {
			total += min(sampleEvery, during.End-at)
		}
	}
	return total
}
