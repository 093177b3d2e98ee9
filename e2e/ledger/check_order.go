package ledger

import (
	"slices"
	"time"
)

// precedes reports whether no run of second began before the last run of first had ended, apart
// from runs whose lease was lost.
func (a *audit) precedes(first, second *Job) bool {
	for _, early := range first.Runs {
		for _, late := range second.Runs {
			// A cancelled job has finished, although its handler may not know yet.
			if first.Sequence == "" && mayApply(first.Cancellations, Span{0, late.Begin}) {
				continue
			}

			// The cell does not wait for a handler that hangs beyond its timeout.
			abandoned := early.Ending == TimedOut || early.Ending == Interrupted
			if late.Begin < early.End && a.heard(early) &&
				(!abandoned || late.Begin < early.Begin) {
				return false
			}
		}
	}
	return true
}

func checkInSequence(a *audit) {
	for _, jobs := range groups(a.kept, func(j *Job) string { return within(j, j.Sequence) }) {
		for i, first := range jobs {
			for k, second := range jobs {
				// The jobs of one request are listed in the order of their names.
				x, y := first.Submissions[0].Call, second.Submissions[0].Call
				earlier := first.acceptedBy() < second.submitted() || i < k && x == y &&
					x.Effect == Applied
				if earlier && !first.mayBeRetried() && len(second.Runs) > 0 {
					a.expect(a.precedes(first, second), second, "The job did not wait for %s:\n%s",
						first.Name, a.Story(first))
				}
			}
		}
	}
}

func checkUnique(a *audit) {
	for _, jobs := range groups(a.all, func(j *Job) string { return within(j, j.UniqueKey) }) {
		if a.Tenants[jobs[0].Tenant].Deletion != nil {
			continue
		}
		for _, j := range jobs {
			for _, s := range j.Submissions {
				if s.Effect == Applied {
					checkUniqueSubmission(a, jobs, j, s)
				}
			}
		}
	}
}

func checkUniqueSubmission(a *audit, jobs []*Job, j *Job, s Submission) {
	if holder := a.byID[s.ID]; s.Duplicate && holder != nil && holder != j {
		a.expect(holder.UniqueKey == j.UniqueKey && holder.firstStart() >= s.Begin, j,
			"The submission was answered with %s, which was not waiting under the key.",
			holder.Name)
	}
	if old := a.byID[s.ReplacedID]; old != nil {
		a.expect(old.firstStart() == Forever || old.firstStart() <= a.arrival(s.End), old,
			"The job started after %s had replaced it.", j.Name)
	}
	if s.Duplicate {
		return
	}

	// A job cannot have left the key while it is still delayed.
	for _, old := range jobs {
		_, id, ok := old.Acceptance()
		waiting := ok && old.acceptedBy() < s.Begin && s.End+a.Skew < old.submitted()+old.Delay
		if waiting && old != j && !old.mayBeCancelled() && old.Deadline == 0 {
			a.expect(j.Replace && (s.ReplacedID == id || len(old.Runs) == 0), j,
				"The job was accepted while %s waited under its key.", old.Name)
		}
	}
}

func checkAfter(a *audit) {
	for _, j := range a.kept {
		if j.After == "" {
			continue
		}
		first := a.Jobs[j.After]
		if len(j.Runs) > 0 {
			allowed := j.RunOnFailure || first.hasRun(Returned) &&
				(first.outcome() == Succeeded || first.outcome() == "")
			a.expect(allowed && a.precedes(first, j), j,
				"The job ran too early, or in spite of %s:\n%s",
				first.Name, a.Story(first))
		}
	}
}

func checkBatched(a *audit) {
	for _, b := range a.Batches {
		if a.Tenants[b.Tenant].Deletion != nil || b.Closed.Effect != Applied {
			continue
		}
		var members, followers []*Job
		known, succeeded := true, 0
		for _, j := range a.byTenant[b.Tenant] {
			switch {
			case j.Batch != b.Name || !j.mayExist():
			case j.Follows != "":
				followers = append(followers, j)
			default:
				members = append(members, j)
				known = known && j.outcome() != ""
				if j.outcome() == Succeeded {
					succeeded++
				}
			}
		}
		if !known {
			continue
		}

		allWell := succeeded == len(members)
		counted := b.Total == len(members) && b.Succeeded == succeeded
		a.expect(counted && b.State.Final() && (b.State == Succeeded) == allWell, nil,
			"Batch %s is %s and counts %d successes among %d jobs, but had %d among %d.",
			b.Name, b.State, b.Succeeded, b.Total, succeeded, len(members))
		for _, f := range followers {
			due := f.Follows == Then || (f.Follows == OnSuccess) == allWell
			a.expect(due == (len(f.Runs) > 0) || due && f.mayBeCancelled(), f,
				"%d of the batch's %d jobs succeeded, and the job ran %d times.",
				succeeded, len(members), len(f.Runs))
			for _, m := range members {
				a.expect(f.Follows == OnFailure || a.precedes(m, f), f,
					"The job did not wait for %s.", m.Name)
			}
		}
	}
}

func checkScheduled(a *audit) {
	for _, s := range sortedValues(a.Schedules) {
		ids := map[time.Duration]string{}
		var times []time.Duration
		for _, f := range s.Firings {
			if ids[f.FireTime] == "" {
				ids[f.FireTime], times = f.ID, append(times, f.FireTime)
			}
			a.expect(ids[f.FireTime] == f.ID, nil, "Schedule %s created two jobs for %s.",
				s.Name, seconds(f.FireTime))
			a.expect(f.At+a.Skew >= f.FireTime, nil,
				"Schedule %s fired before %s.", s.Name, seconds(f.FireTime))
			a.expect(s.Deleted.Effect != Applied || f.FireTime <= s.Deleted.End+a.Skew, nil,
				"Schedule %s fired at %s, after it was deleted.", s.Name, seconds(f.FireTime))
		}
		if s.Created.Effect != Applied || a.Tenants[s.Tenant].Deletion != nil {
			continue
		}

		slices.Sort(times)
		a.expect(len(times) > 0, nil, "Schedule %s never fired.", s.Name)
		for i := 1; i < len(times); i++ {
			a.expect((times[i]-times[i-1]).Round(time.Second) == s.Every, nil,
				"Schedule %s has no job between %s and %s.", s.Name, seconds(times[i-1]),
				seconds(times[i]))
		}
	}
}

func checkPrioritized(a *audit) {
	for _, urgent := range a.kept {
		if urgent.Priority < time.Hour || len(urgent.Runs) == 0 || !a.free(urgent) {
			continue
		}
		waiting := Span{urgent.acceptedBy() + a.Grace, urgent.firstStart() - a.Grace}
		if !a.calm(urgent.Tenant, Span{urgent.submitted(), urgent.firstStart()}) {
			continue
		}
		passed := slices.ContainsFunc(a.byTenant[urgent.Tenant], func(j *Job) bool {
			return j.Priority == 0 && j.Operation == urgent.Operation &&
				j.Background == urgent.Background && waiting.contains(j.firstStart())
		})
		a.expect(!passed, urgent, "Jobs without a head start began while the job waited.")
	}
}
