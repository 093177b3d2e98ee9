package ledger

import (
	"cmp"
	"slices"
)

const (
	// evidenceAfterSuccess new jobs that are rejected in a row outweigh any earlier successes.
	evidenceAfterSuccess = 8
	// outageRejections in a row are evidence even if they are the retries of only evidenceJobs.
	outageRejections = 16
)

// An outage is a rejection, with the evidence that the cell had when it received it.
type outage struct {
	start

	// earlier holds the runs that ended before it, and streak the rejections since the last success
	// or disturbance.
	earlier, streak []start
}

func (r Run) served() bool { return r.Ending == Returned || r.advanced() }

func (s start) first() bool { return s.Attempt == 1 }

// outages returns the rejections of the jobs.
func (a *audit) outages(jobs []*Job) []outage {
	runs := startsOf(jobs)
	slices.SortStableFunc(runs, func(x, y start) int { return cmp.Compare(x.End, y.End) })

	var all []outage
	for _, s := range runs {
		if s.Ending != Throttled || s.advanced() || s.job.Deadline > 0 || s.job.AtMostOnce {
			continue
		}

		// Outcomes that are close in time may reach the cell in either order.
		o, margin := outage{start: s}, a.Grace/10
		successAt := -Forever
		for _, r := range runs {
			if r.End > s.End+margin {
				break
			}
			o.earlier = append(o.earlier, r)

			switch {
			case r.served():
				o.streak, successAt = nil, r.End
			case r.Ending == Throttled && r.End > successAt+margin && r.End < s.End-margin &&
				!r.job.mayBeCancelled() && !r.job.AtMostOnce && a.heard(r.Run) &&
				a.calm(r.Tenant, Span{r.Begin, a.arrival(s.End)}):
				o.streak = append(o.streak, r)
			}
		}
		all = append(all, o)
	}
	return all
}

// newJobsNeeded returns how many rejected first attempts prove the outage.
func (o outage) newJobsNeeded() int {
	needed, rejected := evidenceJobs, false
	for _, r := range o.earlier {
		rejected = rejected || r.Ending == Throttled
		if rejected && r.Ending == Returned && r.first() {
			return evidenceAfterSuccess
		}
		if rejected && r.served() {
			needed = outageRejections // the jobs may be polling
		}
	}
	return needed
}

// provenByTenant reports whether the rejections, which are of one tenant, prove the outage.
func (o outage) provenByTenant() bool {
	different, fresh := map[*Job]bool{}, 0
	for _, r := range o.streak {
		different[r.job] = true
		if r.first() {
			fresh++
		}
	}
	return fresh >= o.newJobsNeeded() ||
		len(o.streak) >= outageRejections && len(different) >= evidenceJobs
}

// provenTogether reports whether the rejections of all tenants prove the outage. A tenant that was
// rejected before the provider last served this one has a separate account, and is no witness.
func (o outage) provenTogether() bool {
	var rejected, separate []string
	for _, r := range o.earlier {
		if r.Ending == Throttled {
			rejected = append(rejected, r.Tenant)
		}
		if r.served() && r.Tenant == o.Tenant {
			separate = rejected
		}
	}

	witnesses := 0
	for _, r := range o.streak {
		if r.first() && !slices.Contains(separate, r.Tenant) {
			witnesses++
		}
	}
	return witnesses >= o.newJobsNeeded() && o.job.Attempts > 1 && !o.job.checkpointed(o.Run)
}

// sharedOutages returns the rejections that the evidence of all tenants in a cell must excuse.
func (a *audit) sharedOutages() []outage {
	cellOf := func(j *Job) string { return a.Tenants[j.Tenant].Cell }

	var proven []outage
	for _, jobs := range groups(a.all, func(j *Job) string { return j.Operation }) {
		for _, local := range groups(jobs, cellOf) {
			for _, o := range a.outages(local) {
				// The ledger cannot tell which cell received a moving or deleted tenant's outcomes.
				if o.provenTogether() && !slices.ContainsFunc(jobs, func(j *Job) bool {
					return a.moved(j.Tenant, o.End) || a.paused(j.Tenant, o.Span)
				}) {
					proven = append(proven, o)
				}
			}
		}
	}
	return proven
}

func checkOutageSurvived(a *audit) {
	for _, jobs := range groups(a.kept, func(j *Job) string { return within(j, j.Operation) }) {
		for _, o := range a.outages(jobs) {
			if o.provenByTenant() {
				a.expectSurvival(o)
			}
		}
	}
	for _, o := range a.sharedOutages() {
		a.expectSurvival(o)
	}
}

func (a *audit) expectSurvival(o outage) {
	a.expect(o.End < o.job.lastEnd() || o.job.outcome() != Failed, o.job,
		"Attempt %d failed the job after %d rejections in a row.", o.Attempt, len(o.streak))
}
