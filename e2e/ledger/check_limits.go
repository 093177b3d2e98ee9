package ledger

import (
	"cmp"
	"slices"
	"time"
)

// A start is a run with its job.
type start struct {
	Run
	job *Job
}

func startsOf(jobs []*Job) []start {
	var starts []start
	for _, j := range jobs {
		for _, r := range j.Runs {
			starts = append(starts, start{r, j})
		}
	}
	slices.SortStableFunc(starts, func(x, y start) int { return cmp.Compare(x.Begin, y.Begin) })
	return starts
}

// users returns the groups of jobs that each have the whole of a budget.
func (a *audit) users(b Budget) [][]*Job {
	return groups(a.all, func(j *Job) string {
		switch {
		case j.Operation != b.Operation:
			return ""
		case b.PerTenant:
			return j.Tenant
		default:
			return b.Name
		}
	})
}

// migrating reports whether a migration of the tenant was under way during the period.
func (a *audit) migrating(tenant string, during Span) bool {
	return slices.ContainsFunc(a.Moves, func(m Move) bool {
		return m.Tenant == tenant && m.overlaps(during)
	})
}

func checkConcurrency(a *audit) {
	for _, jobs := range groups(a.all, func(j *Job) string { return within(j, j.ConcurrencyKey) }) {
		checkOverlap(a, jobs, jobs[0].ConcurrencyMax, "the concurrency key")
	}
	for _, t := range sortedValues(a.Tenants) {
		if t.RunningMax > 0 {
			checkOverlap(a, a.byTenant[t.Name], t.RunningMax, "the running cap")
		}
	}
	for _, b := range a.Budgets {
		if b.Concurrency > 0 {
			for _, jobs := range a.users(b) {
				checkOverlap(a, jobs, b.Concurrency, "the budget "+b.Name)
			}
		}
	}
}

func checkOverlap(a *audit, jobs []*Job, limit int, what string) {
	var running []start
	for _, s := range startsOf(jobs) {
		// A job that was stopped gives up its place before its handler returns.
		stopped := s.Ending == Interrupted || s.Ending == TimedOut ||
			mayApply(s.job.Cancellations, Span{0, s.End})
		if stopped || !a.heard(s.Run) {
			continue
		}
		running = append(slices.DeleteFunc(running, func(o start) bool { return o.End <= s.Begin }),
			s)

		// Running jobs move with their tenant, but their part of a shared budget stays behind. They
		// do not count for another tenant's start.
		carried := 0
		for _, o := range running {
			if o.Tenant != s.Tenant && a.migrating(o.Tenant, o.Span) {
				carried++
			}
		}
		a.expect(len(running)-carried <= limit, s.job, "%d jobs ran at %s, but %s allows %d.",
			len(running), seconds(s.Begin), what, limit)
	}
}

// rateWindow is the period over which starts are counted. One more second of them is allowed,
// because they are counted when they are leased and seen when they arrive.
const rateWindow = 5 * time.Second

func checkPaced(a *audit) {
	for _, b := range a.Budgets {
		if b.Rate > 0 && !b.Metered {
			for _, jobs := range a.users(b) {
				checkRate(a, jobs, b.Rate, "the budget "+b.Name)
			}
		}
	}
	for _, t := range sortedValues(a.Tenants) {
		if t.StartRate > 0 {
			checkRate(a, a.byTenant[t.Name], t.StartRate, "the start rate")
		}
	}
}

func checkRate(a *audit, jobs []*Job, rate int, what string) {
	starts, first := startsOf(jobs), 0
	limit := rate * int((rateWindow+2*time.Second)/time.Second)
	for i, s := range starts {
		for starts[first].Begin <= s.Begin-rateWindow {
			first++
		}
		if a.calm(s.Tenant, Span{s.Begin - rateWindow, s.Begin}) {
			a.expect(i-first < limit, s.job,
				"%d jobs started in the %v before %s, but %s is %d a second.",
				i-first+1, rateWindow, seconds(s.Begin), what, rate)
		}
	}
}

// meterExcess is the factor by which usage may exceed its budget within rateWindow. Each running
// job may also be a step ahead.
const meterExcess = 3

func checkMetered(a *audit) {
	for _, b := range a.Budgets {
		if !b.Metered {
			continue
		}
		for _, jobs := range a.users(b) {
			// Only the iteration helper can stop a job that is running.
			var calls []start
			for _, s := range startsOf(jobs) {
				for _, at := range s.Calls {
					if s.job.Iterates && s.job.Deadline == 0 {
						calls = append(calls, start{Run{Span: Span{at, at}}, s.job})
					}
				}
			}
			slices.SortFunc(calls, func(x, y start) int { return cmp.Compare(x.Begin, y.Begin) })

			first, limit := 0, meterExcess*b.Rate*int(rateWindow/time.Second)
			for i, c := range calls {
				for calls[first].Begin <= c.Begin-rateWindow {
					first++
				}
				if a.calm("", Span{calls[first].Begin, c.Begin}) {
					a.expect(i-first < limit, c.job,
						"Handlers made %d calls in %v, but %s is %d a second.",
						i-first+1, c.Begin-calls[first].Begin, b.Name, b.Rate)
				}
			}
		}
	}
}

func checkQuota(a *audit) {
	for _, t := range sortedValues(a.Tenants) {
		jobs := a.byTenant[t.Name]
		accepted := slices.DeleteFunc(slices.Clone(jobs), func(j *Job) bool {
			return !j.accepted()
		})
		if t.Quota > 0 {
			a.expect(len(accepted) <= t.Quota, nil, "%s has a quota of %d, but submitted %d jobs.",
				t.Name, t.Quota, len(accepted))
		}
		for _, j := range accepted {
			if t.SubmitRate > 0 {
				checkSubmitRate(a, t, accepted, j)
			}
			if t.BacklogMax > 0 {
				waiting := countFunc(accepted, func(o *Job) bool {
					return o.acceptedBy() <= j.submitted() && o.Background == j.Background &&
						o.firstStart() > a.arrival(j.acceptedBy()) && o.firstStart() < Forever
				})
				a.expect(waiting <= t.BacklogMax, j,
					"The job joined %d waiting jobs, but the limit is %d.",
					waiting, t.BacklogMax)
			}
		}
	}
}

func checkSubmitRate(a *audit, t *Tenant, accepted []*Job, first *Job) {
	window := Span{first.submitted(), first.submitted() + rateWindow}
	if !a.calm(t.Name, window) {
		return
	}
	n := countFunc(accepted, func(j *Job) bool {
		return window.contains(j.submitted()) && window.contains(j.acceptedBy())
	})

	// The burst is two seconds of the rate, and one more allows for rounding.
	limit := t.SubmitRate * int(rateWindow/time.Second+3)
	a.expect(n <= limit, first, "%s submitted %d jobs in %v, but its rate limit is %d a second.",
		t.Name, n, rateWindow, t.SubmitRate)
}

func countFunc(jobs []*Job, match func(*Job) bool) int {
	n := 0
	for _, j := range jobs {
		if match(j) {
			n++
		}
	}
	return n
}

func checkAdmitted(a *audit) {
	for _, j := range a.all {
		t := a.Tenants[j.Tenant]
		for _, s := range j.Submissions {
			if s.Altered || a.paused(j.Tenant, s.Span) || !a.cellCalm(t, s.Span) {
				continue
			}
			excused := s.Limited && a.mayBeLimited(t, s) || a.lacksSpace(j.Tenant, s.Call) ||
				s.Reason == "EARLIER_JOB_REJECTED" && a.followsRejection(j, s)
			a.expect(s.Effect == Applied || excused, j,
				"The submission at %s failed.", seconds(s.Begin))
		}
	}
}

// followsRejection reports whether the same request had an earlier job of the sequence or
// unique key that was rejected.
func (a *audit) followsRejection(j *Job, s Submission) bool {
	ordered := j.Sequence+j.UniqueKey != ""
	return ordered && slices.ContainsFunc(a.byTenant[j.Tenant], func(o *Job) bool {
		return o.Name < j.Name && o.Sequence == j.Sequence && o.UniqueKey == j.UniqueKey &&
			slices.ContainsFunc(o.Submissions, func(earlier Submission) bool {
				return earlier.Span == s.Span && earlier.Effect != Applied
			})
	})
}

// mayBeLimited reports whether the tenant may have been at a limit of its own.
func (a *audit) mayBeLimited(t *Tenant, s Submission) bool {
	earlier := slices.DeleteFunc(slices.Clone(a.byTenant[t.Name]), func(j *Job) bool {
		return !j.mayExist() || j.submitted() > s.End
	})

	// A webhook stays in the backlog after its job, and a job that did not succeed may have waited
	// long after its last run.
	backlog := countFunc(earlier, func(j *Job) bool {
		return j.Webhook || j.outcome() != Succeeded || a.arrival(j.lastEnd()) >= s.Begin
	})

	// Since some job, the tenant has used its rate and half of its burst.
	tooFast := t.SubmitRate > 0 && slices.ContainsFunc(earlier, func(first *Job) bool {
		since := countFunc(earlier, func(j *Job) bool { return j.submitted() >= first.submitted() })
		period := time.Second + s.Begin - first.acceptedBy()
		return float64(since) >= float64(t.SubmitRate)*period.Seconds() ||
			!a.cellCalm(t, Span{first.submitted(), s.Begin}) && since >= t.SubmitRate
	})
	return tooFast || t.Quota > 0 && len(earlier) >= t.Quota ||
		t.BacklogMax > 0 && backlog >= t.BacklogMax
}

// cellCalm is calm, but ignores the faults of other cells and of workers.
func (a *audit) cellCalm(t *Tenant, during Span) bool {
	return !slices.ContainsFunc(a.Disturbances, func(d Disturbance) bool {
		elsewhere := d.Worker != "" || d.Tenant != "" && d.Tenant != t.Name ||
			d.Cell != "" && d.Cell != t.Cell && !a.moved(t.Name, during.End)
		return !elsewhere && d.overlaps(during)
	})
}

func checkPaused(a *audit) {
	for _, t := range sortedValues(a.Tenants) {
		pauses := t.Pauses
		if t.Deletion != nil {
			never := Call{Span: Span{Forever, Forever}}
			pauses = append(slices.Clone(pauses),
				Pause{Set: *t.Deletion, Lifted: never, Rejects: true})
		}
		for _, p := range pauses {
			if p.Set.Effect != Applied {
				continue
			}
			inForce := Span{a.arrival(p.Set.End), p.Lifted.Begin}
			for _, j := range a.byTenant[t.Name] {
				if p.Operation != "" && p.Operation != j.Operation {
					continue
				}
				started := slices.ContainsFunc(j.Runs, func(r Run) bool {
					return inForce.contains(r.Begin)
				})
				a.expect(!started, j, "The job started while its tenant was paused or deleted.")

				when, _, ok := j.Acceptance()
				a.expect(!p.Rejects || !ok || !inForce.contains(when.Begin) ||
					!inForce.contains(when.End), j,
					"The job was accepted while its tenant was to be rejected.")
			}
		}
	}
}
