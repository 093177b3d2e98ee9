package leader

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
)

// The other workers may be busy for hours, so a slowed worker also gets waiting jobs as trial jobs.
//
// Suppose that acme's bad jobs slow a sound worker while globex has a backlog. globex is a
// bystander: the worker has failed none of its jobs. The worker gets globex's next job, which ends
// the slowdown. If the worker is broken instead, globex loses one attempt.

// riskPause is the unit of the pause between rationed trial jobs. After n of them it is n² units.
const riskPause = 50 * time.Millisecond

// pauseFor returns how long a slowed worker must have been untested before it gets a waiting job,
// and whether the job is rationed. A crowd would otherwise lose a job for each tenant.
func (k *streak) pauseFor(w sched.Waiter, j *engine.Job) (pause time.Duration, rationed bool) {
	failures, expiring := k.tenants[w.Tenant], w.Left <= untriedMax
	urgent := expiring && !k.proven
	passedOver := failures >= streakLong && j.Created <= k.failedAt
	claims := failures == 0 && (expiring || !k.proven) // even a proof says little about its jobs
	spare := j.Spec.Retry.Attempts()-j.Failed > 1

	switch {
	case urgent && !passedOver:
		return 0, false
	case w.Age < streakReviewEvery || (failures >= streakWatched && !urgent):
		return streakLasts, false
	case claims && (spare || len(k.tenants) < crowdTenants):
		return 0, false
	case claims:
		return min(untestedBacklogMax, time.Duration(k.risked*k.risked)*riskPause), true
	case spare && !k.proven:
		return trialEvery, false
	case spare:
		return backlogPatience, false
	case j.Failed == 0 && !j.Spec.Retry.AtMostOnce(): // such as a Celery task
		return untestedBacklogMax, false
	default:
		return streakLasts, false
	}
}

// grantWaitingTrialJobs gives each slowed worker a job that no other worker has taken, or as many
// as are about to expire.
func (wf *workforce) grantWaitingTrialJobs() {
	for _, k := range wf.outliers.watched {
		s := k.session
		ask := sched.Ask{Offer: s.offer, Classes: s.classes}
		for more := k.available(); more && wf.shared.idleSlots(s) > 0; {
			g, w := wf.core.sched.NextOf(wf.trialWaiters(k), ask, wf.shared.idleSlots(s))
			if w == nil {
				break
			}

			if _, rationed := k.pauseFor(*w, wf.core.state.Job(w.Job)); rationed {
				k.risked++
			}
			k.trialAt = wf.core.draft.now
			wf.leaseTrialJob(s, &g)
			more = w.Left <= untriedMax
		}
	}
}

// stallsQueue reports whether slowing a worker would delay jobs that cannot become its trial jobs.
// Under FIFO, no job passes the failing ones.
func (ol *outliers) stallsQueue(k *streak) bool {
	if ol.core.cfg.Sched.Policy != sched.PolicyFIFO {
		return false
	}
	waited, left := ol.core.sched.Query().Awaited(k.operation)
	mayHideBystander := waited >= streakReviewEvery && len(k.tenants) < crowdTenants
	expiring := left <= untriedMax
	if k.proven {
		return mayHideBystander && expiring
	}
	return mayHideBystander || expiring
}

// trialWaiters returns the waiters whose jobs may test a slowed worker now, best record first.
func (wf *workforce) trialWaiters(k *streak) (due []sched.Waiter) {
	untested := wf.core.draft.now.Sub(max(k.trialAt, k.slowedAt))
	for w := range wf.core.sched.Query().Waiters(k.operation) {
		j := wf.core.state.Job(w.Job)
		if j == nil || j.State != engine.Ready {
			continue // an entry in flight has added it
		}

		mayKill := wf.trials.suspect(w.Job) || wf.probations.of(j.Lane.ID.Tenant, k.operation) != nil
		if pause, _ := k.pauseFor(w, j); untested >= pause && !mayKill {
			due = append(due, w)
		}
	}

	succeeded := func(w sched.Waiter) cell.Instant {
		return wf.core.laneState(wf.core.state.Job(w.Job).Lane.ID).succeeded
	}
	slices.SortStableFunc(due, func(a, b sched.Waiter) int {
		return cmp.Or(
			cmp.Compare(k.tenants[a.Tenant], k.tenants[b.Tenant]),
			cmp.Compare(min(a.Left, untriedMax), min(b.Left, untriedMax)),
			cmp.Compare(succeeded(b), succeeded(a)),
			cmp.Compare(a.Age, b.Age), // bad jobs tend to wait longest
		)
	})
	return due
}
