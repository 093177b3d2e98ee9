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

	memoryRank int32 // its index in State.retention.keepers
	held       bool  // its policy has a hold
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

// Leased returns how many of the tenant's jobs are leased here, in both classes together.
func (t *Tenant) Leased() int64 {
	var leased int64
	for _, l := range t.lanes {
		if l.countsLeases() {
			leased += l.counts[Leased]
		}
	}
	return leased
}

// Concurrency returns a concurrency key's limit and number of leases. ok is false if no live job
// has the key.
func (t *Tenant) Concurrency(key string) (bound, leased int64, ok bool) {
	c := t.concurrency[key]
	if c == nil {
		return 0, 0, false
	}
	for i, l := range t.lanes {
		if l.countsLeases() {
			leased += c.leased[i]
		}
	}
	return c.bound, leased, true
}

// Starts returns the tenant's recent start times, oldest first. They are kept only if its policy
// limits the start rate.
func (t *Tenant) Starts() []cell.Instant { return t.starts.list() }

// Estimate returns the expected cost of the tenant's jobs of an operation.
func (t *Tenant) Estimate(op cell.Operation) cell.Estimate {
	if i := t.estimates.index(op); i >= 0 {
		return t.estimates[i].estimate
	}
	return cell.Estimate{}
}

// Estimates yields the tenant's cost estimates, least recently updated first.
func (t *Tenant) Estimates(yield func(cell.Operation, cell.Estimate) bool) {
	for _, e := range t.estimates {
		if !yield(e.operation, e.estimate) {
			return
		}
	}
}

// recordStart records a job start if the tenant's policy limits the start rate.
func (s *State) recordStart(t *Tenant) {
	if t.Policy.Starts.Jobs > 0 {
		s.touchTenant(t)
		t.starts.add(s.time, s.startsKept(t))
	}
}

// learn updates an operation's estimate with a job's actual cost.
func (s *State) learn(t *Tenant, op cell.Operation, cost cell.Cost) {
	s.touchTenant(t)
	updated := operationEstimate{op, t.Estimate(op).Observe(cost)}
	if i := t.estimates.index(op); i >= 0 {
		t.estimates = slices.Delete(t.estimates, i, i+1)
	}
	t.estimates = append(t.estimates.latest(s.limits.estimates()-1), updated)
}

// Tenants returns every tenant, ordered by its id.
func (s *State) Tenants() []*Tenant {
	ids := slices.Sorted(maps.Keys(s.directory.tenants))
	tenants := make([]*Tenant, len(ids))
	for i, id := range ids {
		tenants[i] = s.directory.tenants[id]
	}
	return tenants
}

// startsKept returns the number of start times to keep for the tenant.
func (s *State) startsKept(t *Tenant) int {
	jobs := min(max(0, t.Policy.Starts.Jobs), tenancy.StartsMax)
	if jobs > 0 && s.limits.KeepStarts {
		jobs = 2*jobs + 1 // the policy may be the smaller half of an odd rate
	}
	return int(min(jobs, tenancy.StartsMax))
}

// starts holds a tenant's recent start times. It becomes a ring buffer once full.
type starts struct {
	at    []cell.Instant
	first int // index of the oldest
}

// add records a start, and overwrites the oldest beyond kept, which must be positive.
func (s *starts) add(at cell.Instant, kept int) {
	if len(s.at) < kept {
		s.at = append(s.at, at) // not a ring yet: first is 0
		return
	}
	s.at[s.first] = at
	s.first = (s.first + 1) % kept
}

// keep trims the buffer to the latest kept starts.
func (s *starts) keep(kept int) {
	list := s.list()
	s.at, s.first = slices.Clone(list[max(0, len(list)-kept):]), 0
}

// list returns the starts, the oldest first.
func (s *starts) list() []cell.Instant {
	if len(s.at) == 0 {
		return nil
	}
	return append(slices.Clone(s.at[s.first:]), s.at[:s.first]...)
}

// estimates holds a tenant's cost estimates, least recently updated first. There are at most
// estimatesHard, so they are searched linearly.
type estimates []operationEstimate

// index returns the position of an operation's estimate, or -1. Busy operations are found first.
func (es estimates) index(op cell.Operation) int {
	i := len(es) - 1
	for i >= 0 && es[i].operation != op {
		i--
	}
	return i
}

// latest discards all but the n most recently updated estimates.
func (es estimates) latest(n int) estimates { return slices.Delete(es, 0, max(0, len(es)-n)) }
