package ledger

import (
	"slices"
	"time"
)

// Moments counts the rare situations in a history, by name. A check proves nothing about one of
// them unless some run has reached it. The result has every name, also those with a count of 0.
func Moments(h *History) map[string]int {
	a := newAudit(h)
	counts := map[string]int{
		"small tenants prove an outage together": len(slices.DeleteFunc(a.sharedOutages(),
			func(o outage) bool { return len(a.byTenant[o.Tenant]) >= evidenceJobs })),
		"a flood meets a floor of several slots": len(slices.DeleteFunc(a.floodStarts(),
			func(f floodStart) bool { return f.floor < 2 })),
	}

	evicting := slices.ContainsFunc(a.kept, a.evictedEarly)
	for name, applies := range map[string]func(*Job) bool{
		"an outcome is reported for a reassigned job":   (*Job).reportedLate,
		"a tenant moves with quota usage, and runs out": a.limitedAfterMove,
		"a checkpoint is saved during a move, and used": a.savedDuringMove,
		"an at-most-once job loses its worker": func(j *Job) bool {
			return j.AtMostOnce && j.hasRun(Killed)
		},
		"a deploy stops an at-most-once job": func(j *Job) bool {
			return j.AtMostOnce && j.hasRun(Interrupted) && !j.mayBeCancelled()
		},
		"a job runs under a prefix": func(j *Job) bool {
			return len(j.Runs) > 0 && !slices.ContainsFunc(a.Shifts, func(s Shift) bool {
				return slices.Contains(s.Operations, j.Operation)
			})
		},
		"a small tenant has a result in a full cell": func(j *Job) bool {
			return evicting && j.hasRun(Returned) && a.inSmallCell(j) && a.modest(j.Tenant)
		},
	} {
		counts[name] = countFunc(a.kept, applies)
	}
	return counts
}

// reportedLate reports whether a handler returned while a later attempt was running.
func (j *Job) reportedLate() bool {
	for i := 1; i < len(j.Runs); i++ {
		if r := j.Runs[i-1]; r.Ending == Returned && j.Runs[i].contains(r.End) {
			return true
		}
	}
	return false
}

func (a *audit) limitedAfterMove(j *Job) bool {
	if a.Tenants[j.Tenant].Quota == 0 {
		return false
	}

	// A rejected job is not among those that are counted, so the job stands for the usage.
	return slices.ContainsFunc(a.Moves, func(m Move) bool {
		return m.Tenant == j.Tenant && m.Got == m.Target && j.acceptedBy() < m.Begin &&
			a.limitedSince(j.Tenant, m.End)
	})
}

func (a *audit) limitedSince(tenant string, since time.Duration) bool {
	return slices.ContainsFunc(a.byTenant[tenant], func(j *Job) bool {
		return slices.ContainsFunc(j.Submissions, func(s Submission) bool {
			return s.Limited && s.Begin > since
		})
	})
}

// savedDuringMove reports whether a checkpoint was the job's last change before its class switched,
// and a later attempt needed it.
func (a *audit) savedDuringMove(j *Job) bool {
	if len(j.Runs) < 2 || len(j.Runs[0].Checkpoints) == 0 {
		return false
	}

	r := j.Runs[0]
	saved := r.Checkpoints[len(r.Checkpoints)-1]
	return slices.ContainsFunc(a.Moves, func(m Move) bool {
		return m.Tenant == j.Tenant && m.Got == m.Target && saved.Confirmed &&
			m.Shadowed.contains(saved.End) && r.End > m.Shadowed.End+a.Grace
	})
}
