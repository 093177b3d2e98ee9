package health

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tally"
)

const (
	// OperationsMax limits the operations that are counted by name. Further ones count as Other
	// until an operation has had no attempt for an OperationsWindow.
	OperationsMax = 1024
	// OperationsWindow is the period over which an operation's attempts are counted.
	OperationsWindow = 5 * time.Minute
	// Other stands for the operations beyond OperationsMax. It is not a valid operation name.
	Other = "(other)"
	// partsMax limits the pairs of a tenant and an operation whose failures can be forgotten, to
	// about 3 MB. Further ones stay counted for the OperationsWindow after a deletion.
	partsMax = 8192

	operationBuckets = int64(OperationsWindow / (Window / buckets))
)

// Attempts counts the attempts of an operation that have ended.
type Attempts struct {
	// Failed includes lost attempts, but not throttled ones.
	Succeeded, Failed, Throttled int64
	// RunSeconds is the total run time of the attempts that succeeded.
	RunSeconds float64
}

func (a *Attempts) add(other Attempts) {
	a.Succeeded += other.Succeeded
	a.Failed += other.Failed
	a.Throttled += other.Throttled
	a.RunSeconds += other.RunSeconds
}

// Operations counts all tenants' recent attempts by operation. The zero value is empty.
type Operations struct {
	byName map[string]*operationWindow
	// parts has each tenant's failed and throttled attempts, so that they can be forgotten.
	parts map[part]*attemptWindow
	swept cell.Instant
}

type operationWindow struct {
	attemptWindow

	tenant cell.TenantID // empty if there were several
}

type part struct {
	tenant cell.TenantID
	of     *operationWindow
}

// attemptWindow has one bucket more than the window, because the newest is still in progress.
type attemptWindow struct {
	latest int64 // the number of the newest bucket, counted from the epoch
	counts [operationBuckets + 1]Attempts
}

// bucket returns the counts of bucket n, which must be one of those kept.
func (w *attemptWindow) bucket(n int64) *Attempts { return &w.counts[n%int64(len(w.counts))] }

func (w *attemptWindow) add(now cell.Instant, a Attempts) {
	tally.Advance(w.counts[:], &w.latest, bucketOf(now)).add(a)
}

func (w *attemptWindow) expired(now cell.Instant) bool {
	return w.latest < bucketOf(now)-operationBuckets
}

// Add counts a tenant's attempts that ended at now.
func (o *Operations) Add(now cell.Instant, tenant cell.TenantID, name string, a Attempts) {
	o.sweep(now)

	w := o.window(name, tenant)
	if w.tenant != tenant {
		w.tenant = ""
	}
	w.add(now, a)
	if a.Failed+a.Throttled == 0 {
		return
	}

	key := part{tenant, w}
	if o.parts[key] == nil && len(o.parts) < partsMax {
		o.parts[key] = &attemptWindow{}
	}
	if own := o.parts[key]; own != nil {
		own.add(now, a)
	}
}

// sweep drops the expired windows, at most once a minute.
func (o *Operations) sweep(now cell.Instant) {
	if now.Sub(o.swept) <= time.Minute {
		return
	}

	o.swept = now
	maps.DeleteFunc(o.byName, func(_ string, w *operationWindow) bool { return w.expired(now) })
	maps.DeleteFunc(o.parts, func(_ part, w *attemptWindow) bool { return w.expired(now) })
}

// window returns an operation's window. A new one belongs to the tenant.
func (o *Operations) window(name string, tenant cell.TenantID) *operationWindow {
	if w := o.byName[name]; w != nil {
		return w
	}
	if len(o.byName) >= OperationsMax && name != Other {
		return o.window(Other, tenant)
	}

	if o.byName == nil {
		o.byName, o.parts = map[string]*operationWindow{}, map[part]*attemptWindow{}
	}
	w := &operationWindow{tenant: tenant}
	o.byName[strings.Clone(name)] = w
	return w
}

// Forget drops a tenant's failed and throttled attempts, and the operations that only it has used.
// Its successes in the other operations expire with the window.
func (o *Operations) Forget(tenant cell.TenantID) {
	maps.DeleteFunc(o.byName, func(_ string, w *operationWindow) bool { return w.tenant == tenant })

	for key, own := range o.parts { // order-free: each part changes only its own operation
		if key.tenant != tenant {
			continue
		}
		for n := max(0, key.of.latest-operationBuckets); n <= own.latest; n++ {
			key.of.bucket(n).Failed -= own.bucket(n).Failed
			key.of.bucket(n).Throttled -= own.bucket(n).Throttled
		}
		delete(o.parts, key)
	}
}

// Operation is the recent attempts of one operation.
type Operation struct {
	Attempts

	Name string
}

// Recent returns the operations that have had attempts since from, ordered by name. from is the
// start of the bucket in which the OperationsWindow begins.
func (o *Operations) Recent(now cell.Instant) (all []Operation, from cell.Instant) {
	first := max(0, bucketOf(now)-operationBuckets)
	for name, w := range o.byName { // order-free: sorted below
		sum := Operation{Name: name}
		for a := range tally.Recent(w.counts[:], w.latest, bucketOf(now)) {
			sum.add(a)
		}
		if sum.Attempts != (Attempts{}) {
			all = append(all, sum)
		}
	}

	slices.SortFunc(all, func(a, b Operation) int { return cmp.Compare(a.Name, b.Name) })
	return all, cell.Instant(first * int64(Window/buckets))
}
