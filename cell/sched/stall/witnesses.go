package stall

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Job is a leased job. It must not move or change while an [Operation] counts it.
type Job struct {
	Tenant cell.TenantID
	Class  cell.Class
	Began  cell.Instant

	counted, overdue bool
	at               int32 // in witnesses.onTime
}

type oldestFirst struct{}

func (oldestFirst) Before(a, b *Job) bool { return a.Began < b.Began }
func (oldestFirst) Index(j *Job) *int32   { return &j.at }

// recentJobs is about how many jobs count toward the overdue part of the recent ones.
const recentJobs = 16

// witnesses holds the running jobs that count as evidence.
type witnesses struct {
	onTime  cell.Heap[*Job, oldestFirst]
	overdue int64
	recent  float64 // the part of about the last recentJobs jobs that became overdue

	// interactive counts the jobs of that class, and interactiveOverdue the overdue ones of them.
	interactive, interactiveOverdue int64

	byTenant map[cell.TenantID]tenantJobs
	// hung counts the tenants that are hung, and ofHung their jobs.
	hung, ofHung int64

	// expected counts the other tenants' jobs that are not overdue. Their overdue ones are merely
	// long, because the same tenant has finished a job since.
	expected int64
	// unfinished is the slot time, in seconds, that the expected jobs have used since one finished
	// on time.
	unfinished float64
	until      cell.Instant // up to which it is counted
}

// tenantJobs describes one tenant's witnesses.
type tenantJobs struct {
	running, overdue int64
	// hung is set if one has become overdue, and none has finished on time since. Further ones say
	// nothing new about the operation, because the tenant's own endpoint may be dead.
	hung bool
}

// expected returns the tenant's part of witnesses.expected.
func (t tenantJobs) expected() int64 {
	if t.hung {
		return 0
	}
	return t.running - t.overdue
}

func (w *witnesses) running() int64 { return int64(len(w.onTime)) + w.overdue }

func (w *witnesses) overdueIn(c cell.Class) int64 {
	if c == cell.ClassInteractive {
		return w.interactiveOverdue
	}
	return w.overdue - w.interactiveOverdue
}

func (w *witnesses) tenants() int { return len(w.byTenant) }

// overdueBeyond reports whether several jobs are overdue, and at least the given parts.
func (w *witnesses) overdueBeyond(p overdueParts) bool {
	// A few very long jobs are no hang, unless they pile up for the same tenants.
	piledUp := w.hung > 1 && w.ofHung >= 2*w.hung
	return w.overdue > 1 && float64(w.overdue) >= p.running*float64(w.running()) &&
		(w.recent >= p.recent || piledUp)
}

func (w *witnesses) add(now cell.Instant, j *Job) {
	w.elapse(now)
	j.counted, j.overdue = true, false
	w.onTime.Push(j)
	w.count(j, 1)
}

func (w *witnesses) remove(now cell.Instant, j *Job) {
	if !j.counted {
		return
	}

	w.elapse(now)
	j.counted = false
	if !j.overdue {
		w.onTime.Remove(j)
	}
	w.count(j, -1)
}

// count adds a job to the counts, or subtracts it if by is -1.
func (w *witnesses) count(j *Job, by int64) {
	if j.overdue {
		w.overdue += by
	}
	if j.Class == cell.ClassInteractive {
		w.interactive += by
		if j.overdue {
			w.interactiveOverdue += by
		}
	}

	t := w.byTenant[j.Tenant]
	t.running += by
	if j.overdue {
		t.overdue += by
	}
	w.setTenant(j.Tenant, t)
}

func (w *witnesses) setTenant(id cell.TenantID, t tenantJobs) {
	old := w.byTenant[id]
	w.expected += t.expected() - old.expected()

	if old.hung {
		w.hung--
		w.ofHung -= old.running
	}
	if t.hung && t.running > 0 {
		w.hung++
		w.ofHung += t.running
	}

	switch {
	case t.running == 0:
		delete(w.byTenant, id)
	case w.byTenant == nil:
		w.byTenant = map[cell.TenantID]tenantJobs{id: t}
	default:
		w.byTenant[id] = t
	}
}

// advance counts the time up to now, and the jobs that have become overdue in it.
func (w *witnesses) advance(now cell.Instant, overdueAfter time.Duration) {
	w.elapse(now)
	if overdueAfter == 0 {
		return
	}

	for j := w.onTime.First(); j != nil && now.Sub(j.Began) > overdueAfter; j = w.onTime.First() {
		w.onTime.Remove(j)
		j.overdue = true
		w.overdue++
		if j.Class == cell.ClassInteractive {
			w.interactiveOverdue++
		}

		t := w.byTenant[j.Tenant]
		if !t.hung {
			w.recent += (1 - w.recent) / recentJobs
		}
		w.setTenant(j.Tenant, tenantJobs{running: t.running, overdue: t.overdue + 1, hung: true})
	}
}

func (w *witnesses) elapse(now cell.Instant) {
	w.unfinished += float64(w.expected) * now.Sub(w.until).Seconds()
	w.until = now
}

// restart records that a tenant's job has finished on time.
func (w *witnesses) restart(now cell.Instant, id cell.TenantID) {
	if t := w.byTenant[id]; t.hung {
		t.hung = false
		w.setTenant(id, t)
	}

	w.recent -= w.recent / recentJobs
	w.unfinished = 0
	w.until = now
}
