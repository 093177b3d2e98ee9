package gateway

import (
	"context"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/dataplane/internal/limit"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// RefusalRateDefault is the default number of rejections per second for a tenant in a retry
	// storm. It is about the response rate of one caller whose jobs are accepted.
	RefusalRateDefault int64 = 250

	// rejectionBurst is the burst of undelayed rejections, in seconds of the rate.
	rejectionBurst = 2
	// jobsPerRejection rejected jobs in a batch cost about as much as one rejected call.
	jobsPerRejection = 20
	// delayMax limits the delay of a rejection.
	delayMax = time.Second
	// These limit the delayed rejections, which take about 20 KiB each. Further ones are sent
	// immediately.
	delayedPerTenantMax = 2048
	delayedMax          = 8192
	// throttleIdleMax is how long a tenant's state is kept after its last rejection.
	throttleIdleMax = rejectionBurst*time.Second + delayMax
)

// rejectionThrottle slows retry storms. A rejection needs no disk write, so a caller that retries
// immediately would make far more calls than one that is served, and take CPU from everyone else.
// Only responses are delayed, never requests, so acceptable work is accepted immediately.
type rejectionThrottle struct {
	rate int64 // rejections per second and tenant; 0 for no limit

	mu      sync.Mutex
	tenants map[cell.TenantID]*tenantRejections
	delayed limit.Counts[cell.TenantID]
	swept   time.Time
}

// tenantRejections tracks one tenant's recent rejections.
type tenantRejections struct {
	count int
	last  time.Time
	due   time.Time // when the last of them may be sent
	cache tenantCache
}

// delay counts the rejection of a call with the given number of jobs, and waits until it may be
// sent.
func (t *rejectionThrottle) delay(ctx context.Context, r *request, arrived time.Time, jobs int64) {
	tenant := r.caller.Bounded()
	if tenant == "" {
		return
	}

	cost := 1 + jobs/jobsPerRejection
	wait := t.schedule(time.Now(), tenant, cost)
	if wait <= 0 {
		return
	}
	if timeout, ok := r.timeout(); ok {
		// A caller that timed out would not learn that nothing was done.
		wait = min(wait, time.Until(arrived.Add(timeout/2)))
	}

	discardBody(r.plain)
	_ = sleep.For(ctx, wait)
	t.mu.Lock()
	defer t.mu.Unlock()

	t.delayed.Add(tenant, -cost)
}

// schedule returns a rejection's delay, and counts it as delayed if that is positive.
func (t *rejectionThrottle) schedule(
	now time.Time, tenant cell.TenantID, cost int64,
) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tenants == nil {
		t.tenants = map[cell.TenantID]*tenantRejections{}
	}

	if now.Sub(t.swept) > throttleIdleMax {
		t.swept = now
		maps.DeleteFunc(t.tenants, func(_ cell.TenantID, rejections *tenantRejections) bool {
			return rejections.expired(now)
		})
	}

	rejections := t.tenants[tenant]
	if rejections == nil || rejections.expired(now) {
		rejections = &tenantRejections{}
		t.tenants[tenant] = rejections
	}

	rejections.count, rejections.last = rejections.count+1, now
	if t.rate == 0 {
		return 0
	}

	wait := max(rejections.due.Sub(now), -rejectionBurst*time.Second)
	wait = min(wait+time.Duration(cost)*time.Second/time.Duration(t.rate), delayMax)
	rejections.due = now.Add(wait)
	if wait <= 0 || t.delayed.Of(tenant) >= delayedPerTenantMax || t.delayed.Total() >= delayedMax {
		return 0
	}

	t.delayed.Add(tenant, cost)
	return wait
}

func (r *tenantRejections) expired(now time.Time) bool {
	return now.Sub(r.last) > throttleIdleMax
}

// rejectionWriter buffers a response that has [wire.HeaderRefusal], and passes all others through.
// A rejection is thus delayed only after its request has released its slots and memory.
type rejectionWriter struct {
	http.ResponseWriter

	status  int   // 0 until the response begins
	jobs    int64 // positive for a rejection
	certain time.Duration
	body    []byte
}

// parseRefusal decodes [wire.HeaderRefusal] and caps its duration.
func parseRefusal(header string) (jobs int64, certain time.Duration) {
	jobs, certain = wire.DecodeRefusal(header)
	return jobs, min(certain, cacheAgeMax)
}

// WriteHeader implements [http.ResponseWriter].
func (w *rejectionWriter) WriteHeader(status int) {
	if w.status != 0 {
		return
	}
	w.status = status
	if header := w.Header()[wire.HeaderRefusal]; len(header) > 0 {
		w.jobs, w.certain = parseRefusal(header[0])
		delete(w.Header(), wire.HeaderRefusal)
	}
	if w.jobs == 0 {
		w.ResponseWriter.WriteHeader(status)
	}
}

func (w *rejectionWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.jobs == 0 {
		return w.ResponseWriter.Write(p)
	}
	w.body = append(w.body, p...)
	return len(p), nil
}

// Flush implements [http.Flusher], which gRPC needs.
func (w *rejectionWriter) Flush() {
	w.WriteHeader(http.StatusOK)
	if f, ok := w.ResponseWriter.(http.Flusher); ok && w.jobs == 0 {
		f.Flush()
	}
}

// Unwrap supports [http.ResponseController].
func (w *rejectionWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// release writes the buffered rejection.
func (w *rejectionWriter) release() {
	w.ResponseWriter.WriteHeader(w.status)
	_, _ = w.ResponseWriter.Write(w.body) // the caller may have disconnected
}
