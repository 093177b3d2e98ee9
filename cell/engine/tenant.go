package engine

import (
	"maps"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Tenant is a tenant's state in this cell. Only Apply changes its fields.
type Tenant struct {
	Policy tenancy.TenantPolicy
	// Account is the tenant's limit and credit state as of its last charge.
	Account cell.TenantAccount
	// Usage is its consumption of rate limits and quotas, or nil if it never had any.
	Usage *Usage

	organization *Organization // its policy's, nil for none

	lanes       [2]*Lane
	concurrency map[string]*concurrency
	starts      starts
	estimates   estimates

	spending *budget.Ledger[budget.Window] // nil until it uses a budget that is not shared

	written uint64 // the last snapshot generation that has this tenant's record
}

// tenantBlock holds a tenant and its lanes. Tenants are never freed, so they are allocated in bulk.
// Separate allocations would be interleaved with garbage and retain twice the memory.
type tenantBlock struct {
	tenant Tenant
	lanes  [classes]Lane
}

const tenantBlocksMax = 256

// Lane returns the tenant's lane in a class.
func (t *Tenant) Lane(c cell.Class) *Lane { return t.lanes[c.Index()] }

// Held returns how many of the tenant's jobs are leased here, in both classes together.
func (t *Tenant) Held() int64 {
	var held int64
	for _, l := range t.lanes {
		if l.holds() {
			held += l.counts[Leased]
		}
	}
	return held
}

// Concurrency returns a concurrency key's limit and number of leases. ok is false if no live job
// has the key.
func (t *Tenant) Concurrency(key string) (bound, held int64, ok bool) {
	c := t.concurrency[key]
	if c == nil {
		return 0, 0, false
	}
	for i, l := range t.lanes {
		if l.holds() {
			held += c.held[i]
		}
	}
	return c.bound, held, true
}

// Starts returns the tenant's recent start times, oldest first. They are kept only if its policy
// limits the start rate.
func (t *Tenant) Starts() []cell.Instant { return t.starts.list() }

// Estimate returns the expected cost of the tenant's jobs of an operation.
func (t *Tenant) Estimate(op cell.Operation) cell.Estimate {
	if e := t.estimates.byOperation[op]; e != nil {
		return e.value
	}
	return cell.Estimate{}
}

// Estimates yields the tenant's cost estimates, least recently updated first.
func (t *Tenant) Estimates(yield func(cell.Operation, cell.Estimate) bool) {
	for e := t.estimates.oldest; e != nil; e = e.newer {
		if !yield(e.operation, e.value) {
			return
		}
	}
}

// started records a job start if the tenant's policy limits the start rate.
func (s *State) started(t *Tenant) {
	if t.Policy.Starts.Jobs > 0 {
		s.touchTenant(t)
		t.starts.add(s.time, startsKept(t))
	}
}

// learn updates an operation's estimate with a job's actual cost.
func (s *State) learn(t *Tenant, op cell.Operation, cost cell.Cost) {
	s.touchTenant(t)
	t.estimates.observe(op, cost, s.limits.estimates())
}

// Tenants returns every tenant, ordered by its id.
func (s *State) Tenants() []*Tenant {
	ids := slices.Sorted(maps.Keys(s.tenants))
	tenants := make([]*Tenant, len(ids))
	for i, id := range ids {
		tenants[i] = s.tenants[id]
	}
	return tenants
}

// startsKept returns the number of start times to keep for the tenant.
func startsKept(t *Tenant) int { return int(min(max(0, t.Policy.Starts.Jobs), tenancy.StartsMax)) }

// starts holds a tenant's recent start times. It becomes a ring buffer once full.
type starts struct {
	at    []cell.Instant
	first int // index of the oldest
}

// add records a start, and overwrites the oldest beyond kept, which must be positive.
func (r *starts) add(at cell.Instant, kept int) {
	if len(r.at) < kept {
		r.at = append(r.at, at) // not a ring yet: first is 0
		return
	}
	r.at[r.first] = at
	r.first = (r.first + 1) % kept
}

// keep trims the buffer to the latest kept starts.
func (r *starts) keep(kept int) {
	list := r.list()
	r.at, r.first = slices.Clone(list[max(0, len(list)-kept):]), 0
}

// list returns the starts, the oldest first.
func (r *starts) list() []cell.Instant {
	if len(r.at) == 0 {
		return nil
	}
	return append(slices.Clone(r.at[r.first:]), r.at[:r.first]...)
}

// estimates is an LRU cache of a tenant's per-operation cost estimates.
type estimates struct {
	byOperation    map[cell.Operation]*estimate
	oldest, newest *estimate
}

// estimate is the expected cost of one operation.
type estimate struct {
	operation    cell.Operation
	value        cell.Estimate
	older, newer *estimate
}

// observe records a cost, and evicts the least recently observed operations beyond kept.
func (es *estimates) observe(op cell.Operation, cost cell.Cost, kept int) {
	e := es.byOperation[op]
	if e == nil {
		e = es.set(op, cell.Estimate{})
	} else if e != es.newest {
		es.unlink(e)
		es.push(e)
	}
	e.value = e.value.Observe(cost)
	for len(es.byOperation) > kept {
		es.forget(es.oldest)
	}
}

// set adds an estimate as the most recent.
func (es *estimates) set(op cell.Operation, value cell.Estimate) *estimate {
	if es.byOperation == nil {
		es.byOperation = map[cell.Operation]*estimate{}
	}
	e := &estimate{operation: op, value: value}
	es.byOperation[op] = e
	es.push(e)
	return e
}

func (es *estimates) forget(e *estimate) {
	es.unlink(e)
	delete(es.byOperation, e.operation)
}

func (es *estimates) push(e *estimate) {
	e.older, e.newer = es.newest, nil
	if es.newest != nil {
		es.newest.newer = e
	} else {
		es.oldest = e
	}
	es.newest = e
}

func (es *estimates) unlink(e *estimate) {
	if e.older != nil {
		e.older.newer = e.newer
	} else {
		es.oldest = e.newer
	}
	if e.newer != nil {
		e.newer.older = e.older
	} else {
		es.newest = e.older
	}
}
