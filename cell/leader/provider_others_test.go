package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// The tests in this file check what other tenants' rejections may do to a tenant's jobs.

// rejectedJob submits a job that its provider never accepts, and returns how often it ran.
func (w *simulation) rejectedJob(tenant cell.TenantID, attempts int32) (calls int) {
	jobs := providerCalls(1, tenant, alwaysRetryAfter(time.Second))
	jobs[0].spec.Retry.AttemptsMax = attempts
	return w.awaitResult(w.submit(jobs...), 10*time.Minute).calls
}

func TestOthersRejectionsNeverRepeatAJobOfOneAttempt(t *testing.T) {
	for _, budget := range []string{"", "8 connections", "20/s", "20/s per tenant", "20/s per key"} {
		for _, wait := range []time.Duration{time.Second, time.Minute} {
			s := providerSituation{
				tenants: 5, jobs: 10, attempts: 25, limit: byOutage, size: 1e6, budget: budget,
			}
			w, _ := s.start(t)
			w.runFor(wait)

			if got := w.rejectedJob("healthy", 1); got != 1 {
				t.Errorf("budget %q, after %v: the job ran %d times, want 1", budget, wait, got)
			}
		}
	}
}

func TestOthersRejectionsDoNotCountWhileOwnCallsSucceed(t *testing.T) {
	for name, others := range map[string]providerSituation{
		"small tenants":    {tenants: 5, jobs: 10, limit: byOutage, size: 1e6},
		"large tenants":    {tenants: 5, jobs: 200, limit: byOutage, size: 1e6},
		"many tenants":     {tenants: 30, jobs: 60, limit: byOutage, size: 1e6},
		"limited accounts": {tenants: 5, jobs: 3000, limit: byRate, size: 1, separate: true},
	} {
		for _, budget := range []string{"", "1000/s per tenant"} {
			for _, idle := range []time.Duration{time.Second, 20 * time.Second} {
				others.attempts, others.budget = 25, budget
				w, _ := others.start(t)
				w.runFor(2 * time.Second)
				w.submit(providerCalls(1, "healthy", nil)...)
				w.runFor(idle)

				if got := w.rejectedJob("healthy", 3); got != 3 {
					t.Errorf("%s, budget %q, idle for %v: the job ran %d times, want 3",
						name, budget, idle, got)
				}
			}
		}
	}
}

// A success must only discount the tenants that were already being rejected.
func TestHealthyTenantsSurviveALaterOutage(t *testing.T) {
	for name, earlier := range map[string]int{"after an outage": 30, "beside broken accounts": 1e6} {
		s := providerSituation{tenants: 5, jobs: 10, attempts: 25, limit: byOutage, size: earlier}
		w, _ := s.start(t)

		var tenants []cell.TenantID
		for i := range 10 {
			tenants = append(tenants, cell.TenantID(fmt.Sprint("healthy", i)))
			w.tenant(tenancy.TenantPolicy{Tenant: tenants[i], Weight: cell.WeightDefault})
		}
		for range 4 {
			w.runFor(15 * time.Second)
			for _, tenant := range tenants {
				w.submit(providerCalls(1, tenant, nil)...)
			}
		}
		w.runFor(time.Second)

		var jobs []job
		outage := w.outage(30*time.Second, time.Second)
		for _, tenant := range tenants {
			jobs = append(jobs, providerCalls(2, tenant, outage)...)
		}
		for i := range jobs {
			jobs[i].spec.Retry.AttemptsMax = 3
		}

		if got := w.awaitResult(w.submit(jobs...), time.Hour); got.failed+got.unfinished > 0 {
			t.Errorf("%s: got %+v, want every job to succeed", name, got)
		}
	}
}

// rejectOnce returns a provider that rejects only its first call.
func rejectOnce() func() time.Duration {
	next := time.Second
	return func() (delay time.Duration) {
		delay, next = next, 0
		return delay
	}
}

func TestAnEarlierRejectionDoesNotHideAnOutage(t *testing.T) {
	// In a history, each tenant in turn runs a job that is accepted (a), rejected once (r) or
	// rejected at its only attempt (f).
	for _, history := range []string{"ra", "ar", "r", "fa", "rar", "rrrrrra"} {
		w, _ := providerSituation{tenants: 1}.start(t)

		var tenants []cell.TenantID
		for i := range 8 {
			tenant := cell.TenantID(fmt.Sprint("healthy", i))
			tenants = append(tenants, tenant)
			w.tenant(tenancy.TenantPolicy{Tenant: tenant, Weight: cell.WeightDefault})
		}
		for _, event := range history {
			for _, tenant := range tenants {
				jobs := providerCalls(1, tenant, rejectOnce())
				switch event {
				case 'a':
					jobs[0].throttle = nil
				case 'f':
					jobs[0].spec.Retry.AttemptsMax = 1
				}
				w.submit(jobs...)
				w.runFor(500 * time.Millisecond)
			}
		}
		w.runFor(5 * time.Second)

		var jobs []job
		outage := w.outage(20*time.Second, time.Second)
		for _, tenant := range tenants {
			jobs = append(jobs, providerCalls(3, tenant, outage)...)
		}
		for i := range jobs {
			jobs[i].spec.Retry.AttemptsMax = 3
		}

		if got := w.awaitResult(w.submit(jobs...), time.Hour); got.failed+got.unfinished > 0 {
			t.Errorf("history %s: got %+v, want every job to succeed", history, got)
		}
	}
}
