package stall

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Job is a leased job. It must not move or change while an [Operation] counts it.
type Job struct {
	Tenant cell.TenantID
	Began  cell.Instant

	counted, overdue bool
	at               int32 // in witnesses.onTime
}

type oldestFirst struct{}

func (oldestFirst) Before(a, b *Job) bool { return a.Began < b.Began }
func (oldestFirst) Index(j *Job) *int32   { return &j.at }

const recentJobs = 16

// witnesses holds the running jobs that count as evidence.
type witnesses struct {
	onTime   cell.Heap[*Job, oldestFirst]
	overdue  int64
	recent   float64 // the part of about the last recentJobs jobs that became overdue
	byTenant map[cell.TenantID]int64

	// unfinished is the slot time, in seconds, that jobs have used since one finished on time.
	unfinished float64
	until      cell.Instant // up to which it is counted
}

func (w *witnesses) running() int64 { return int64(len(w.onTime)) + w.overdue }

func (w *witnesses) tenants() int { return len(w.byTenant) }

// overdueBeyond reports whether several jobs are overdue, and at least the given parts.
func (w *witnesses) overdueBeyond(p overdueParts) bool {
	return w.overdue > 1 && float64(w.overdue) >= p.running*float64(w.running()) && w.recent >= p.recent
}

func (w *witnesses) add(now cell.Instant, j *Job) {
	w.elapse(now)
	j.counted, j.overdue = true, false
	w.onTime.Push(j)

	if w.byTenant == nil {
		w.byTenant = map[cell.TenantID]int64{}
	}
	w.byTenant[j.Tenant]++
}

func (w *witnesses) remove(now cell.Instant, j *Job) {
	if !j.counted {
		return
	}

	w.elapse(now)
	j.counted = false
	if j.overdue {
		w.overdue--
	} else {
		w.onTime.Remove(j)
	}

	if n := w.byTenant[j.Tenant]; n > 1 {
		w.byTenant[j.Tenant] = n - 1
	} else {
		delete(w.byTenant, j.Tenant)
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
		w.recent += (1 - w.recent) / recentJobs
	}
}

func (w *witnesses) elapse(now cell.Instant) {
	w.unfinished += float64(w.running()) * now.Sub(w.until).Seconds()
	w.until = now
}

// restart records that a job has finished on time.
func (w *witnesses) restart(now cell.Instant) {
	w.recent -= w.recent / recentJobs
	w.unfinished = 0
	w.until = now
}
