package cellserver

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tally"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	observedWindow = 10 * time.Minute
	// observedKept limits the tenant and limit pairs that are tracked to find the most frequent.
	observedKept = 256
	// observedShown limits the pairs shown in the status and in metrics.
	observedShown = 20
)

// HitKind is a limit and the action taken when it was exceeded.
type HitKind struct {
	Limit  string
	Action admit.Action
}

// hits counts exceeded limits while this replica leads. It has its own lock and is not logged, so
// that a flood of rejections costs other tenants nothing.
type hits struct {
	mu       sync.Mutex
	since    cell.Instant
	totals   map[HitKind]int64
	tenants  map[cell.TenantID][]tenantHits
	observed *tally.Table

	onErase atomic.Pointer[func(cell.TenantID)] // see [Server.OnErase]
}

type tenantHits struct {
	HitKind
	count int64
	last  cell.Instant
	why   error // the latest error, if any hit had one
}

func (h *hits) reset(now cell.Instant) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.since, h.totals, h.tenants = now, map[HitKind]int64{}, map[cell.TenantID][]tenantHits{}
	h.observed = tally.NewTable(observedWindow, observedKept)
}

func (h *hits) add(now cell.Instant, tenant cell.TenantID, kind HitKind, n int64, why error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.totals[kind] += n
	own := h.tenants[tenant]
	i := slices.IndexFunc(own, func(t tenantHits) bool { return t.HitKind == kind })
	if i < 0 {
		i, own = len(own), append(own, tenantHits{HitKind: kind})
		h.tenants[tenant] = own
	}
	own[i].count, own[i].last = own[i].count+n, now
	if why != nil {
		own[i].why = why
	}
	if kind.Action == admit.Observed {
		for range n {
			h.observed.AddName(now, kind.Limit+" "+string(tenant), kind.Limit, string(tenant))
		}
	}
}

// HitsOf returns the limits that a tenant has exceeded, and the time when counting began.
func (s *Server) HitsOf(tenant cell.TenantID) (all []*pb.LimitHits, since cell.Instant) {
	h := &s.hits
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.tenants[tenant] {
		m := &pb.LimitHits{
			Limit: t.Limit, Action: t.Action.String(), Count: t.count, LastTime: wire.Time(t.last),
		}
		if t.why != nil {
			m.Message = t.why.Error()
		}
		all = append(all, m)
	}
	return all, h.since
}

// Hit counts n jobs or calls of a tenant that exceeded a limit. It does not take the cell's lock.
func (s *Server) Hit(tenant cell.TenantID, limit string, action admit.Action, n int64) {
	s.hits.add(s.replica.Now(), tenant, HitKind{limit, action}, n, nil)
}

// countHits counts the rejections among results, and the limits that accepted jobs exceeded.
func (s *Server) countHits(tenant cell.TenantID, results []engine.Result, passed []admit.Hit) {
	now := s.replica.Now()
	for i := range results {
		if e, ok := errors.AsType[*cell.LimitError](results[i].Err); ok {
			s.hits.add(now, tenant, HitKind{e.Limit, admit.Refused}, 1, e)
		}
	}
	for _, h := range passed {
		s.hits.add(now, tenant, HitKind{h.Err.Limit, h.Action}, 1, h.Err)
	}
}

// countResult counts a result that exceeds the enforced size limit, or the tenant's observed one.
func (s *Server) countResult(tenant cell.TenantID, size, enforced int) {
	switch own := s.Terms(tenant).Of(tenancy.TermResultBytesMax); {
	case size > enforced:
		s.Hit(tenant, tenancy.LimitResultBytes.String(), admit.Refused, 1)
	case own != 0 && int64(size) > own:
		s.Hit(tenant, tenancy.LimitResultBytes.String(), admit.Observed, 1)
	}
}

// countOversize counts a job that was rejected for the size of its payload.
func (s *Server) countOversize(tenant cell.TenantID, err error, large bool) {
	if e, ok := errors.AsType[*cell.FieldError](err); ok && large && e.Field == "payload" {
		s.hits.add(s.replica.Now(), tenant, HitKind{tenancy.LimitPayloadBytes.String(), admit.Refused}, 1, new(*e))
	}
}

// ObservedHits counts how often a tenant exceeded an observed limit in the last ten minutes.
type ObservedHits struct {
	Tenant cell.TenantID
	Limit  string
	Count  int64
	Last   cell.Instant
}

// Hits returns how often each limit was exceeded, and the tenants that exceeded observed limits
// most.
func (s *Server) Hits() (totals map[HitKind]int64, worst []ObservedHits) {
	now := s.replica.Now()
	s.hits.mu.Lock()
	defer s.hits.mu.Unlock()
	for _, r := range s.hits.observed.Top(now, observedShown) {
		worst = append(worst, ObservedHits{cell.TenantID(r.Owner), r.Text, r.Count, r.Last})
	}
	return maps.Clone(s.hits.totals), worst
}

// limitedCounts counts each tenant's jobs rejected by its own limits since the process started, as
// a sign that the tenant has outgrown its plan. Only known tenants are rejected this way, which
// bounds the map.
type limitedCounts struct {
	mu sync.Mutex
	of map[cell.TenantID]int64
}

func (l *limitedCounts) count(tenant cell.TenantID, results []engine.Result) {
	var n int64
	for i := range results {
		if limit := (*cell.LimitError)(nil); errors.As(results[i].Err, &limit) && limit.Scope != cell.ScopeCell {
			n++
		}
	}
	if n == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.of[tenant] += n
}

// CountRejections counts the jobs among results that a limit rejected in their tenant's usage.
func (s *Server) CountRejections(tenant cell.TenantID, results ...engine.Result) {
	s.countHits(tenant, results, nil)
	s.limited.count(tenant, results)
}

// TimesLimited returns how many of a tenant's jobs its own limits have rejected.
func (s *Server) TimesLimited(tenant cell.TenantID) int64 {
	s.limited.mu.Lock()
	defer s.limited.mu.Unlock()
	return s.limited.of[tenant]
}
