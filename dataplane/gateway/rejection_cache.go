package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// The rejection cache only repeats responses from the leader. When the leader rejects a job for the
// tenant's submit_rate, two things are known: the job's idempotency key belongs to no job, and for
// a stated time no new job is admitted through any gateway. For that time, the leader would reject
// the same key again, and likewise any job without a key.
//
// Any other key may repeat an accepted job, which only the leader can tell. A cache in the leader's
// process therefore asks the cell about the key, which is far cheaper than a submission, and treats
// a new key like no key.
const (
	// cacheAfter is the number of recent rejections after which a tenant gets cached ones. Callers
	// that back off always get the leader's own response, with exact numbers.
	cacheAfter = 100
	// cacheBodyBytesMax limits the size of the requests that are inspected.
	cacheBodyBytesMax = 8 << 10
	// cacheKeyBytesMax limits a cache key, which includes headers that the caller chooses.
	cacheKeyBytesMax = 512
	// cacheAgeMax limits how long a response is repeated, and so how stale its numbers can be.
	cacheAgeMax = time.Second
	// cacheEntriesMax limits the cached responses of one tenant.
	cacheEntriesMax = 256
)

// cacheKey holds everything that the leader's response depends on while the rate is exhausted.
type cacheKey struct{ contentType, acceptEncoding, class, key string }

// tenantCache holds the responses that the leader gave while the tenant had these terms.
type tenantCache struct {
	terms   tenancy.Terms
	entries map[cacheKey]cachedRejection
}

type cachedRejection struct {
	until  time.Time
	header http.Header
	body   []byte
}

// AskAboutKeys connects the cell in this process, which can tell whether submit_rate rejects a job
// with a given idempotency key. Call it before the first request.
func (r *Rates) AskAboutKeys(rejects func(tenant cell.TenantID, key string) bool) {
	r.rejectsKey = rejects
}

// rejectionCache responds to a throttled tenant's submissions with cached rejections.
type rejectionCache struct {
	throttle *rejectionThrottle
	rates    *Rates
	refusals *Refusals
	log      *slog.Logger
}

// before returns next, preceded by the cache if r is a throttled tenant's Submit. The request
// writes to w.
func (rc *rejectionCache) before(w *rejectionWriter, r *request, next handlers) handlers {
	tenant := r.caller.Tenant
	if r.path != rpc.JobServiceSubmitProcedure ||
		!rc.throttle.isThrottled(time.Now(), tenant) {
		return next
	}
	return handlers{plain: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		rc.submit(w, r, tenant, next.plain)
	})}
}

// serveForwarded serves a Submit in a cell whose gateways are other processes. Those gateways delay
// rejections, so it does not, and passes [wire.HeaderRefusal] on.
func (rc *rejectionCache) serveForwarded(
	ctx context.Context, w http.ResponseWriter, r *request, bound int64, next handlers,
) {
	out := &rejectionWriter{ResponseWriter: w}
	rc.before(out, r, next).serve(ctx, out, r, bound)
	if out.jobs > 0 {
		rc.throttle.schedule(time.Now(), r.caller.Tenant, 1)
		w.Header().Set(wire.HeaderRefusal, wire.EncodeRefusal(int(out.jobs), out.certain))
		out.release()
	}
}

// submit serves a submission from the cache, or else calls next and caches its rejection.
func (rc *rejectionCache) submit(
	w *rejectionWriter, r *http.Request, tenant cell.TenantID, next http.Handler,
) {
	// Taken before the leader's clock reading, so that no entry outlives its validity
	asked := time.Now()
	ck, ok, err := readCacheKey(w, r)
	if err != nil {
		WriteError(rc.refusals, rc.log, w, r, RejectBody(err))
		return
	}

	if rejects := rc.rates.rejectsKey; ok && ck.key != "" && rejects != nil &&
		rejects(tenant, ck.key) {
		ck.key = ""
	}

	terms := rc.rates.terms(tenant)
	entry := rc.throttle.cached(tenant, &terms, ck)
	if left := time.Until(entry.until); ok && left > 0 {
		maps.Copy(w.Header(), entry.header)
		w.status, w.jobs, w.certain, w.body = http.StatusTooManyRequests, 1, left, entry.body
		rc.rates.hit(tenant, tenancy.LimitSubmitRate, false)
		rc.refusals.count("SUBMIT_RATE", "the gateway repeated the cell's rejection", tenant)
		rc.refusals.countSubmission(rejectedSubmission{tenant: tenant, reason: "SUBMIT_RATE"}, "")
		return
	}

	next.ServeHTTP(w, r)
	if ok && w.certain > 0 && w.status == http.StatusTooManyRequests {
		entry := cachedRejection{
			until: asked.Add(w.certain), header: w.Header().Clone(), body: w.body,
		}
		rc.throttle.store(tenant, &terms, ck, entry)
	}
}

// readCacheKey inspects a small Submit in the Connect protocol, and leaves its body readable. It
// returns false for any other request.
func readCacheKey(w http.ResponseWriter, r *http.Request) (ck cacheKey, ok bool, err error) {
	f := framingOf(r.Header)
	if f.enveloped || f.compressed || r.ContentLength <= 0 || r.ContentLength > cacheBodyBytesMax {
		return ck, false, nil
	}

	body, clearDeadline := make([]byte, r.ContentLength), BodyDeadline(w)
	_, err = io.ReadFull(r.Body, body)
	clearDeadline(err)
	if err != nil {
		return ck, false, err
	}

	r.Body = io.NopCloser(bytes.NewReader(body))
	ck.contentType = r.Header.Get("Content-Type")
	ck.acceptEncoding = r.Header.Get("Accept-Encoding")
	ck.class, ck.key, ok = classAndKey(body, f.json)
	size := len(ck.contentType) + len(ck.acceptEncoding) + len(ck.class) + len(ck.key)
	return ck, ok && size <= cacheKeyBytesMax, nil
}

// classAndKey extracts the class and the idempotency key from a SubmitRequest. The class is not
// normalized, and may have several spellings.
func classAndKey(body []byte, isJSON bool) (class, key string, ok bool) {
	if !isJSON {
		var m pb.SubmitRequest
		err := proto.Unmarshal(body, &m)
		return m.GetJob().GetClass().String(), m.GetJob().GetIdempotencyKey(), err == nil
	}

	var m map[string]map[string]json.RawMessage
	err := json.Unmarshal(body, &m)
	job := m["job"]

	// If both spellings are present, the result is invalid JSON, and the request is invalid too.
	text := slices.Concat(job["idempotencyKey"], job["idempotency_key"])
	if err == nil && text != nil {
		err = json.Unmarshal(text, &key)
	}
	return string(job["class"]), key, err == nil
}

// isThrottled reports whether a tenant is rejected often enough to be served from the cache.
func (t *rejectionThrottle) isThrottled(now time.Time, tenant cell.TenantID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	rejections := t.tenants[tenant]
	return rejections != nil && rejections.count >= cacheAfter && !rejections.expired(now)
}

// cached returns the last rejection for a key under the same terms, or the zero value.
func (t *rejectionThrottle) cached(
	tenant cell.TenantID, terms *tenancy.Terms, ck cacheKey,
) cachedRejection {
	t.mu.Lock()
	defer t.mu.Unlock()
	if rejections := t.tenants[tenant]; rejections != nil && rejections.cache.terms == *terms {
		return rejections.cache.entries[ck]
	}
	return cachedRejection{}
}

func (t *rejectionThrottle) store(
	tenant cell.TenantID, terms *tenancy.Terms, ck cacheKey, rejection cachedRejection,
) {
	t.mu.Lock()
	defer t.mu.Unlock()
	rejections := t.tenants[tenant]
	if rejections == nil {
		return
	}
	if rejections.cache.entries == nil || rejections.cache.terms != *terms ||
		len(rejections.cache.entries) >= cacheEntriesMax {
		rejections.cache = tenantCache{terms: *terms, entries: map[cacheKey]cachedRejection{}}
	}
	rejections.cache.entries[ck] = rejection
}
