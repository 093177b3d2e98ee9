// Package authwatch merges the gateways' reports about API keys and certificates, and decides which
// failures of authentication are problems. Start at [Watch].
//
// Anybody can send an invalid key, so only the keys in the control plane's state count, and they
// also limit the memory that is used. A platform key is the operator's own, so its rejections are a
// problem by themselves. Customers' keys are one only if most active tenants are locked out.
//
// The package has no I/O and no clock.
package authwatch

import (
	"crypto/sha256"
	"maps"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// recent is how long a call or a report counts as ongoing. It exceeds a worker's usual poll.
	recent = time.Minute
	// remembered is the longest pause between rejections that are added up. It is also how long a
	// key is blamed for the absence of workers, which exit when they are rejected.
	remembered = time.Hour
	// recognizedMax limits the hashes of customers' keys in the answer to a report, and with them
	// the size of the next report.
	recognizedMax = 1000
)

// Failure classifies rejections for logs and metrics.
type Failure struct {
	Reason   string // expired, revoked or scope_missing
	Platform bool   // the key belongs to no tenant or organization
}

// The reasons of a Failure.
const expired, revoked, scopeMissing = "expired", "revoked", "scope_missing"

// Watch holds what the gateways have reported to one leader. It is not safe for concurrent use.
type Watch struct {
	used    map[command.KeyID]cell.Instant
	unsaved map[command.KeyID]bool         // see last_use.go
	worked  map[command.KeyID]cell.Instant // when a worker last used a platform key

	submitted map[cell.TenantID]submission
	rejected  map[command.KeyID]*rejections
	totals    map[Failure]int64

	certificates map[string]certificate // by the gateway's name
}

// submission is a tenant's latest authorized one.
type submission struct {
	key command.KeyID
	at  cell.Instant
}

// rejections counts the rejected calls of one key.
type rejections struct {
	reason      string
	calls       int64
	first, last cell.Instant
	// When a producer and a worker were last rejected, or 0.
	submit, work cell.Instant
	logged       cell.Instant
}

// New returns a watch that has had no report.
func New() *Watch {
	w := &Watch{
		used: map[command.KeyID]cell.Instant{}, unsaved: map[command.KeyID]bool{},
		worked: map[command.KeyID]cell.Instant{}, submitted: map[cell.TenantID]submission{},
		rejected: map[command.KeyID]*rejections{}, totals: map[Failure]int64{},
		certificates: map[string]certificate{},
	}

	// Prometheus misses the first increase of a counter that does not start at zero.
	for _, reason := range []string{expired, revoked, scopeMissing} {
		w.totals[Failure{reason, true}], w.totals[Failure{reason, false}] = 0, 0
	}
	return w
}

// Add takes in a gateway's report, and returns [pb.RegisterResponse.EndedKeys].
func (w *Watch) Add(now cell.Instant, v state.View, gateway string, r *pb.GatewayReport) [][]byte {
	w.noteCertificate(now, gateway, r)
	for _, id := range r.GetUsedKeys() {
		if k, ok := v.Key(command.KeyID(id)); ok {
			w.noteUse(now, k)
		}
	}
	for _, id := range r.GetWorkerKeys() {
		if k, ok := v.Key(command.KeyID(id)); ok && ofPlatform(k) {
			w.worked[k.ID] = now
		}
	}

	for tenant, id := range r.GetSubmitters() { // order-free: each tenant has its own entry
		w.submitted[cell.TenantID(tenant)] = submission{command.KeyID(id), now}
	}
	return w.addRejections(now, v, r.GetRejections())
}

func (w *Watch) addRejections(
	now cell.Instant, v state.View, rows []*pb.KeyRejections,
) (ended [][]byte) {
	if len(rows) == 0 {
		return nil
	}

	for _, row := range rows {
		k, reason := identify(now, v, row)
		if reason == "" {
			continue
		}

		w.count(now, k, reason, row)
		if reason != scopeMissing && !ofPlatform(k) && len(ended) < recognizedMax {
			ended = append(ended, k.Hash[:])
		}
	}

	for k := range v.KeysOf("", "") {
		if ofPlatform(k) && !k.LiveAt(now) {
			ended = append(ended, k.Hash[:])
		}
	}
	return ended
}

// identify returns the key of a row and the reason for its rejection. The reason is empty for an
// unknown key, and for one so new that the gateway had not heard of it.
func identify(now cell.Instant, v state.View, row *pb.KeyRejections) (state.Key, string) {
	if k, ok := v.Key(command.KeyID(row.GetKey())); ok {
		return k, scopeMissing
	}
	if len(row.GetHash()) != sha256.Size {
		return state.Key{}, ""
	}

	switch k, ok := v.KeyByHash([sha256.Size]byte(row.GetHash())); {
	case !ok || k.LiveAt(now):
		return k, ""
	case k.Revoked != 0:
		return k, revoked
	default:
		return k, expired
	}
}

func (w *Watch) count(now cell.Instant, k state.Key, reason string, row *pb.KeyRejections) {
	r := w.rejected[k.ID]
	if r == nil || r.reason != reason || !within(remembered, r.last, now) {
		r = &rejections{reason: reason, first: now}
		w.rejected[k.ID] = r
	}

	r.calls, r.last = r.calls+row.GetCount(), now
	w.totals[Failure{reason, ofPlatform(k)}] += row.GetCount()
	if row.GetScope() == pb.Scope_SCOPE_SUBMIT {
		r.submit = now
	}
	if row.GetScope() == pb.Scope_SCOPE_WORK {
		r.work = now
	}
}

// Totals returns the rejected calls of all known keys.
func (w *Watch) Totals() map[Failure]int64 { return maps.Clone(w.totals) }

// Sweep frees the memory of old reports and of keys that are no longer stored.
func (w *Watch) Sweep(now cell.Instant, v state.View) {
	dropped := func(id command.KeyID, _ cell.Instant) bool {
		_, ok := v.Key(id)
		return !ok
	}
	maps.DeleteFunc(w.used, dropped)
	maps.DeleteFunc(w.worked, dropped)

	maps.DeleteFunc(w.rejected, func(_ command.KeyID, r *rejections) bool {
		return !within(remembered, r.last, now)
	})
	// Only these entries say which tenants an organization's rejected key has served.
	maps.DeleteFunc(w.submitted, func(_ cell.TenantID, s submission) bool {
		return !within(remembered, s.at, now) && w.rejected[s.key] == nil
	})
	maps.DeleteFunc(w.certificates, func(_ string, c certificate) bool {
		return !within(recent, c.reported, now)
	})
}

func ofPlatform(k state.Key) bool { return k.Tenant == "" && k.Organization == "" }

// within reports whether an event, whose time is 0 if there was none, is at most d old.
func within(d time.Duration, at, now cell.Instant) bool { return at != 0 && now.Sub(at) <= d }
