package ledger

import (
	"cmp"
	"slices"
	"time"
)

// free reports whether the job needs nothing but a slot for its first run.
func (a *audit) free(j *Job) bool {
	return j.Delay == 0 && a.unhindered(j, Span{j.submitted(), j.firstStart()})
}

// unhindered reports whether no other job, limit or pause could hold the job back during the
// period.
func (a *audit) unhindered(j *Job, during Span) bool {
	t := a.Tenants[j.Tenant]
	conditions := j.Sequence + j.ConcurrencyKey + j.UniqueKey + j.After + string(j.Follows)
	if conditions != "" || t.RunningMax > 0 || t.StartRate > 0 || a.budget(j.Operation).Name != "" {
		return false
	}
	return a.slots(j.Operation, during.Begin) > 0 && !a.paused(j.Tenant, during) &&
		rejectedJobs(a.byTenant[j.Tenant], during.End) < evidenceJobs
}

// slots returns the slots of the workers that offered the operation at the given time.
func (a *audit) slots(operation string, at time.Duration) int {
	n := 0
	for _, s := range a.Shifts {
		if s.contains(at) && s.offers(operation) {
			n += s.Slots
		}
	}
	return n
}

// unfinished returns how many of the tenant's jobs were waiting or running at the given time, as
// far as later runs prove it.
func (a *audit) unfinished(tenant string, at time.Duration, match func(*Job) bool) int {
	return countFunc(a.byTenant[tenant], func(j *Job) bool {
		return len(j.Runs) > 0 && j.accepted() && j.acceptedBy() <= at && at < j.lastEnd() &&
			match(j)
	})
}

const (
	// smallJobsMax is the number of jobs up to which a tenant may use the last slot.
	smallJobsMax = 2
	// activeWindow is how recently a tenant must have run a job for others to leave it a slot.
	activeWindow = 5 * time.Second
	// sampleEvery is the interval at which the use of slots is examined.
	sampleEvery = 100 * time.Millisecond
)

func checkLastSlot(a *audit) {
	starts := startsOf(a.all)
	for _, j := range a.kept {
		if j.Background || len(j.Runs) == 0 || !a.free(j) {
			continue
		}
		wait := Span{j.acceptedBy(), j.acceptedBy() + 2*a.Grace}
		others := countFunc(a.byTenant[j.Tenant], func(o *Job) bool {
			return o != j && o.submitted() <= wait.End && o.lastEnd() >= wait.Begin
		})
		if others >= smallJobsMax || !a.calm("", wait) {
			continue
		}

		if j.firstStart() <= wait.End {
			a.expect(true, j, "")
			continue
		}
		running := slices.DeleteFunc(slices.Clone(starts), func(s start) bool {
			return !s.overlaps(wait)
		})
		idle, taken := true, true
		for at := wait.Begin; at <= wait.End; at += sampleEvery {
			holders := runningAt(running, at)
			free := a.slots(j.Operation, at) - len(holders)
			idle = idle && free > 0
			taken = taken && free <= 0 && a.tookLastSlot(holders, j)
		}
		a.expect(!idle, j, "The job waited for over %v beside an idle slot.", wait.length())
		a.expect(!taken, j,
			"The job waited for over %v, because a large tenant took the last slot.",
			wait.length())
	}
}

func checkPrompt(a *audit) {
	starts := startsOf(a.all)
	for _, j := range a.kept {
		due := j.acceptedBy() + j.Delay + a.Skew
		for _, r := range j.Runs {
			wait := Span{due, due + 2*a.Grace}
			if r.Begin <= wait.End {
				a.expect(true, j, "")
			} else if !j.mayBeRetried() && a.calm("", wait) && a.unhindered(j, wait) {
				a.expect(!mostlyIdle(starts, a.slots(j.Operation, due), wait), j,
					"Attempt %d was due at %s, and most slots were idle.", r.Attempt, seconds(due))
			}
			if !a.heard(r) {
				break
			}
			due = r.End + r.Pause + j.BackoffMax
		}
	}
}

// mostlyIdle reports whether at most a quarter of the slots were busy throughout the period.
func mostlyIdle(starts []start, slots int, during Span) bool {
	running := slices.DeleteFunc(slices.Clone(starts), func(s start) bool {
		return !s.overlaps(during)
	})
	for at := during.Begin; at <= during.End; at += sampleEvery {
		if len(runningAt(running, at)) > slots/4 {
			return false
		}
	}
	return true
}

func runningAt(starts []start, at time.Duration) []start {
	return slices.DeleteFunc(slices.Clone(starts), func(s start) bool { return !s.contains(at) })
}

// tookLastSlot reports whether the latest of the holders belongs to a large tenant that had another
// job running, and started while the waiting job's tenant was active.
func (a *audit) tookLastSlot(holders []start, waiting *Job) bool {
	if len(holders) == 0 {
		return false
	}
	last := holders[len(holders)-1]
	recent := Span{last.Begin - activeWindow, last.Begin}
	active := slices.ContainsFunc(a.byTenant[waiting.Tenant], func(j *Job) bool {
		return recent.contains(j.firstStart())
	})

	before, held := last.Begin-a.Grace/100, 0
	for _, s := range runningAt(holders, before) {
		if s.Tenant == last.Tenant {
			held++
		}
	}
	slots := a.slots(waiting.Operation, last.Begin)
	large := held > slots/2 || held > 0 && a.unfinished(last.Tenant, before, a.ready) > 2*slots
	return active && large && a.calm("", Span{last.Begin, last.Begin})
}

// ready reports whether the job waits for nothing but the scheduler.
func (*audit) ready(j *Job) bool {
	return j.Delay == 0 && j.Sequence+j.ConcurrencyKey+j.After+string(j.Follows) == ""
}

const (
	// shareWindow is the period over which slot time is compared. It must hold many runs.
	shareWindow = 6 * time.Second
	// shareRunMax is the longest run for which that is true.
	shareRunMax = shareWindow / 10
	// shareSlack is the error, in slots, that the manual allows for each tenant.
	shareSlack = 2.0
)

// A claim is what a tenant with a backlog got during a period.
type claim struct {
	tenant     *Tenant
	background bool
	slots      float64
}

func checkShared(a *audit) {
	end := time.Duration(0)
	for _, s := range startsOf(a.all) {
		end = s.Begin
	}
	for begin := time.Duration(0); begin < end; begin += time.Second {
		window := Span{begin, begin + shareWindow}
		if !a.calm("", window) {
			continue
		}
		var claims []claim
		for _, t := range sortedValues(a.Tenants) {
			if c, ok := a.claim(t, window); ok {
				claims = append(claims, c)
			}
		}
		for _, x := range claims {
			for _, y := range claims {
				if x.tenant == y.tenant || x.background != y.background {
					continue
				}
				due := (x.slots + y.slots) * x.tenant.Weight / (x.tenant.Weight + y.tenant.Weight)
				a.expect(x.slots >= due-max(shareSlack, (x.slots+y.slots)/10), nil,
					"From %s, %s (weight %v) got %.1f slots, and %s (weight %v) got %.1f.",
					seconds(begin),
					x.tenant.Name, x.tenant.Weight, x.slots, y.tenant.Name, y.tenant.Weight,
					y.slots)
			}
		}
	}
}

// claim returns false unless the tenant had a backlog of short jobs throughout the period.
func (a *audit) claim(t *Tenant, window Span) (claim, bool) {
	jobs := a.byTenant[t.Name]
	waiting := slices.DeleteFunc(slices.Clone(jobs), func(j *Job) bool {
		return !j.accepted() || j.acceptedBy() > window.Begin || j.firstStart() < window.End ||
			len(j.Runs) == 0
	})
	if len(waiting) == 0 || len(waiting) < a.slots(waiting[0].Operation, window.Begin) {
		return claim{}, false
	}
	next := slices.MinFunc(waiting, func(x, y *Job) int {
		return cmp.Compare(x.firstStart(), y.firstStart())
	})
	if !a.free(next) {
		return claim{}, false
	}

	c := claim{tenant: t, background: waiting[0].Background}
	for _, s := range startsOf(jobs) {
		// A tenant pays for a long run during ten of its run times.
		if s.length() > shareRunMax && window.overlaps(Span{s.Begin, s.End + 10*s.length()}) {
			return claim{}, false
		}
		held := min(s.End, window.End) - max(s.Begin, window.Begin)
		c.slots += max(0, float64(held)/float64(shareWindow))
	}
	return c, true
}
