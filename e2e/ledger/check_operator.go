package ledger

import (
	"slices"
	"time"
)

// How long trouble may last before the health summary mentions it.
const (
	stallReportDelay    = 90 * time.Second
	noWorkerReportDelay = 30 * time.Second
	outageReportDelay   = 12 * time.Second
	throttleReportDelay = 12 * time.Second
)

// reportsIn returns how many health summaries were read during the period, and whether one of them
// had a matching problem.
func (a *audit) reportsIn(during Span, match func(Problem) bool) (read int, found bool) {
	for _, r := range a.Reports {
		if r.overlaps(during) {
			read++
			found = found || slices.ContainsFunc(r.Problems, match)
		}
	}
	return read, found
}

func (p Problem) mentions(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return name != "" && slices.Contains(p.Names, name)
	})
}

func checkReported(a *audit) {
	for _, d := range a.Disturbances {
		if d.Outage.length() < outageReportDelay {
			continue
		}
		read, found := a.reportsIn(d.Outage, func(p Problem) bool { return p.Kind == "cell_down" })
		a.expect(found || read < 2, nil, "No problem was reported while %s was down.", d.Cell)
	}

	for _, j := range a.kept {
		wait := Span{j.acceptedBy() + j.Delay, j.firstStart()}
		if len(j.Runs) == 0 || !a.ready(j) || wait.length() < noWorkerReportDelay ||
			a.paused(j.Tenant, wait) {
			continue
		}
		read, found := a.reportsIn(wait, func(p Problem) bool {
			return p.mentions(j.Tenant, j.Operation, a.budget(j.Operation).Name)
		})
		switch {
		case read == 0:
		case a.slots(j.Operation, wait.Begin+noWorkerReportDelay) == 0:
			a.expect(found, j, "No problem says that the job's operation has no worker.")
		case wait.length() >= stallReportDelay && !j.Background && a.calm(j.Tenant, wait):
			progress := slices.ContainsFunc(startsOf(a.byTenant[j.Tenant]), func(s start) bool {
				return wait.contains(s.End)
			})
			a.expect(found || progress, j,
				"No problem names the tenant, although none of its jobs ended.")
		}
	}
}

// excusedRejections returns the times of the rejections that the job outlived although it had no
// attempts left.
func (a *audit) excusedRejections(j *Job) []time.Duration {
	var times []time.Duration
	rejections := 0
	for i, r := range j.Runs {
		if j.mayBeRetried() || j.checkpointed(r) {
			break
		}
		if r.Ending == Throttled && a.heard(r) {
			rejections++
			if rejections >= j.Attempts && i+1 < len(j.Runs) {
				times = append(times, r.End)
			}
		}
	}
	return times
}

func checkThrottlingReported(a *audit) {
	for _, jobs := range groups(a.kept, func(j *Job) string { return j.Operation }) {
		var times []time.Duration
		var example *Job
		for _, j := range jobs {
			if excused := a.excusedRejections(j); len(excused) > 0 {
				times, example = append(times, excused...), j
			}
		}
		if len(times) < evidenceJobs {
			continue
		}

		during, operation := Span{slices.Min(times), slices.Max(times)}, example.Operation
		read, found := a.reportsIn(during, func(p Problem) bool {
			return p.Kind == "throttled" && p.mentions(operation, a.budget(operation).Name)
		})
		if found || during.length() >= throttleReportDelay && read > 2 {
			a.expect(found, example,
				"From %s to %s, %d rejections of %s were excused without a problem.",
				seconds(during.Begin), seconds(during.End), len(times), operation)
		}
	}
}

func checkMoved(a *audit) {
	for _, m := range a.Moves {
		if a.Tenants[m.Tenant].Deletion != nil {
			continue
		}
		a.expect(m.Ended, nil,
			"The migration of %s to %s is still %s: %s", m.Tenant, m.Target, m.State, m.Obstacle)
		a.expect(!m.Ended || m.Got == m.Want, nil,
			"The migration of %s to %s is %s, but the tenant is in %q.",
			m.Tenant, m.Target, m.State, m.Got)
	}
}

func checkProbes(a *audit) {
	for _, p := range a.Probes {
		if p.Promise == a.promise.Name {
			a.expect(p.Wrong == "", nil, "At %s, in %s: %s", seconds(p.At), p.What, p.Wrong)
		}
	}
}

func checkErased(a *audit) {
	for _, t := range sortedValues(a.Tenants) {
		if t.Deletion != nil && t.Deletion.Effect == Applied {
			a.expect(t.Purged, nil, "The receipt for the deletion of %s is not complete.", t.Name)
		}
	}
}
