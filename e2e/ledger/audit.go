package ledger

import (
	"fmt"
	"slices"
	"time"
)

// A Breach is one case in which a promise was broken.
type Breach struct {
	Promise Promise
	Seed    uint64
	Text    string
	Story   string // of the affected job, if there is one
}

func (b Breach) String() string {
	run := "the run"
	if b.Seed != 0 {
		run = fmt.Sprint("seed ", b.Seed)
	}
	return fmt.Sprintf("%s broke the promise %q (docs/%s): %s\n%s\n%s",
		run, b.Promise.Name, b.Promise.Page, b.Promise.Text, b.Text, b.Story)
}

// A Verdict is the result of checking a history.
type Verdict struct {
	// Breaches holds the first breach of each promise.
	Breaches []Breach
	// Cases counts, by promise, the cases to which it applied, and Broken those that broke it.
	Cases, Broken map[string]int
}

// Check judges a history by every promise.
func Check(h *History) Verdict {
	a := newAudit(h)
	for _, p := range Promises() {
		if p.Timed && !h.Timed {
			continue
		}
		a.promise = p
		checkProbes(a)
		if p.check != nil {
			p.check(a)
		}
	}
	return a.verdict
}

// audit is a history with the indexes that the checks need.
type audit struct {
	*History
	// all is sorted by name. kept leaves out the jobs that were not accepted, and those of deleted
	// tenants.
	all, kept []*Job
	byID      map[string]*Job
	byTenant  map[string][]*Job

	promise Promise
	verdict Verdict
}

func newAudit(h *History) *audit {
	a := &audit{
		History: h, all: sortedValues(h.Jobs), byID: map[string]*Job{},
		byTenant: map[string][]*Job{},
		verdict:  Verdict{Cases: map[string]int{}, Broken: map[string]int{}},
	}
	for _, j := range a.all {
		a.byTenant[j.Tenant] = append(a.byTenant[j.Tenant], j)
		if _, id, ok := j.Acceptance(); ok {
			a.byID[id] = j
			if h.Tenants[j.Tenant].Deletion == nil {
				a.kept = append(a.kept, j)
			}
		}
	}
	return a
}

// expect records one case of the current promise. The job may be nil.
func (a *audit) expect(kept bool, j *Job, format string, args ...any) {
	name := a.promise.Name
	a.verdict.Cases[name]++
	if kept {
		return
	}

	a.verdict.Broken[name]++
	if a.verdict.Broken[name] == 1 {
		a.verdict.Breaches = append(a.verdict.Breaches, Breach{
			Promise: a.promise, Seed: a.Seed, Text: fmt.Sprintf(format, args...), Story: a.Story(j),
		})
	}
}

// calm reports whether nothing disturbed the tenant during the period. With an empty tenant, it
// reports whether nothing disturbed any tenant. A busy machine is never calm, because its cells
// hold elections by themselves.
func (a *audit) calm(tenant string, during Span) bool {
	return a.Timed && !slices.ContainsFunc(a.Disturbances, func(d Disturbance) bool {
		return d.overlaps(during) && (d.Tenant == "" || tenant == "" || d.Tenant == tenant)
	})
}

// arrival returns the time by which a message that was sent at the given time has arrived.
func (a *audit) arrival(sent time.Duration) time.Duration {
	by := sent + a.Grace
	for extended := true; extended; {
		extended = false
		for _, d := range a.Disturbances {
			if d.overlaps(Span{sent, by}) && d.End+a.Grace > by {
				by, extended = d.End+a.Grace, true
			}
		}
	}
	return by
}

// heard reports whether the run held its lease throughout, and the cell received its ending. After
// any other run, the job may run again or at the same time.
func (a *audit) heard(r Run) bool {
	if r.Ending == Killed || r.Overtaken {
		return false
	}

	// A job's count of lost leases is complete once it has finished for good.
	j := a.byID[r.ID]
	lossless := j != nil && j.lastView().Losses == 0 && j.lastView().State.Final() &&
		!j.mayBeRetried()
	if a.RealTime && j != nil && !lossless {
		return false
	}

	// A fault that concerns every worker excuses only the jobs that it has cost a lease.
	held := Span{r.Begin, a.arrival(r.End)}
	return !slices.ContainsFunc(a.Disturbances, func(d Disturbance) bool {
		struck := d.Worker == r.Worker || d.Worker == "" && (!lossless || j.mayBeCancelled())
		return d.LosesLeases && struck && d.overlaps(held)
	})
}

// moved reports whether a migration of the tenant began before the given time.
func (a *audit) moved(tenant string, before time.Duration) bool {
	return slices.ContainsFunc(a.Moves, func(m Move) bool {
		return m.Tenant == tenant && m.Begin <= before
	})
}

// paused reports whether the tenant may have been paused or deleted during the period.
func (a *audit) paused(tenant string, during Span) bool {
	t := a.Tenants[tenant]
	if t.Deletion != nil && t.Deletion.Begin <= during.End {
		return true
	}
	return slices.ContainsFunc(t.Pauses, func(p Pause) bool {
		return during.overlaps(Span{p.Set.Begin, a.arrival(p.Lifted.End)})
	})
}

// budget returns the operation's budget, or the zero Budget.
func (a *audit) budget(operation string) Budget {
	for _, b := range a.Budgets {
		if b.Operation == operation {
			return b
		}
	}
	return Budget{}
}

// groups returns the jobs with the same key, leaving out those whose key is empty.
func groups(jobs []*Job, key func(*Job) string) [][]*Job {
	byKey := map[string][]*Job{}
	for _, j := range jobs {
		if k := key(j); k != "" {
			byKey[k] = append(byKey[k], j)
		}
	}
	return sortedValues(byKey)
}

// within returns a key for groups that is scoped to the job's tenant.
func within(j *Job, name string) string {
	if name == "" {
		return ""
	}
	return j.Tenant + "/" + name
}
