package forward

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/cellstream"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/internal/limit"
	"github.com/fairlead/fairlead/dataplane/route"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// roundDelay is how long a parked request waits before it tries the replicas again.
	roundDelay = 100 * time.Millisecond
	// The backoff for an unreachable agent doubles from backoffMin to backoffMax.
	backoffMin = 100 * time.Millisecond
	backoffMax = 2 * time.Second
	// One tenant may use 1/tenantShare of a cell's buffered bytes.
	tenantShare = 4
)

// upstream is the forwarder's state for one cell or the control plane. Upstreams share nothing.
type upstream struct {
	f    *Forwarder
	cell cell.ID

	mu       sync.Mutex
	table    *route.Table // the routes that replicas reflects
	replicas []*replica   // sorted by name, then removed replicas that still have requests
	leader   string       // the presumed leader
	term     uint64       // the highest term in which a leader was seen
	changed  chan struct{}
	probing  bool
	used     time.Time // when a request was last in flight
	counts   counts
}

// counts holds the usage that an upstream's limits apply to.
type counts struct {
	inFlight limit.Counts[cell.TenantID]
	bytes    limit.Counts[cell.TenantID] // buffered bodies
	parked   int                         // requests that wait for a leader
}

// replica is one agent of an upstream. The upstream's mutex guards all fields but the transports.
type replica struct {
	route.Replica
	calls, probes http.RoundTripper

	gone         bool // removed from the routes, or its address has changed
	inFlight     map[*inFlightCall]struct{}
	failures     int // consecutive failures to reach it
	backoffUntil time.Time
	deniedAt     time.Time // when it last redirected a request as a follower

	probing     bool                 // a probe is in flight
	status      gateway.LeaderStatus // from the last successful probe
	statusAt    time.Time            // the time of that probe; zero for none
	silentSince time.Time            // the first unanswered probe; zero if the last was answered
	unanswered  int                  // consecutive failed probes
	refused     bool                 // its machine refused the last probe's connection
	certificate string               // the last probe's certificate problem, if any

	stream    *cellstream.Client // nil while it has none
	dialing   bool
	dialAfter time.Time // set after a failure to open a stream
}

// inFlightCall is a request in flight to a replica.
type inFlightCall struct {
	cancel     context.CancelCauseFunc
	term       uint64 // the term in which the replica was seen to lead; 0 if it was not
	superseded bool   // another agent was seen to lead in a later term
}

func newUpstream(f *Forwarder, id cell.ID) *upstream {
	return &upstream{f: f, cell: id, changed: make(chan struct{})}
}

// name returns the upstream's name for messages.
func (u *upstream) name() string {
	if u.cell == control {
		return "control"
	}
	return "cell " + string(u.cell)
}

func (u *upstream) idle() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.counts.inFlight.Total() == 0 && u.counts.bytes.Total() == 0 && !u.probing
}

// close closes idle connections.
func (u *upstream) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, r := range u.replicas {
		r.close()
	}
}

func (r *replica) close() {
	r.retireStream()
	for _, t := range []http.RoundTripper{r.calls, r.probes} {
		if c, ok := t.(interface{ CloseIdleConnections() }); ok {
			c.CloseIdleConnections()
		}
	}
}

// enter counts a tenant's request, or returns a rejection. It starts probing if necessary.
func (u *upstream) enter(ctx context.Context, tenant cell.TenantID) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	cfg := &u.f.cfg
	if n := u.counts.inFlight.Of(tenant) + 1; tenant != "" && n > int64(cfg.InFlightPerTenantMax) {
		return rejectTenant(tenant, LimitInFlightPerTenant, n, int64(cfg.InFlightPerTenantMax))
	}
	if n := u.counts.inFlight.Total() + 1; n > int64(cfg.InFlightPerCellMax) {
		return rejectOverload(u, LimitInFlightPerCell, n, int64(cfg.InFlightPerCellMax))
	}

	u.counts.inFlight.Add(tenant, 1)
	u.used = time.Now()
	u.probeLocked(ctx)
	return nil
}

func (u *upstream) leave(tenant cell.TenantID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.counts.inFlight.Add(tenant, -1)
	u.used = time.Now()
}

// reserve counts buffered bytes for a tenant, or returns a rejection.
func (u *upstream) reserve(tenant cell.TenantID, n int64) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	bound := u.f.cfg.BytesPerCellMax
	own, total := u.counts.bytes.Of(tenant)+n, u.counts.bytes.Total()+n
	if maximum := max(bound/tenantShare, 2*gateway.RequestBytesMax); tenant != "" && own > maximum {
		return rejectTenant(tenant, LimitBytesPerCell, own, maximum)
	}
	if total > bound {
		return rejectOverload(u, LimitBytesPerCell, total, bound)
	}
	u.counts.bytes.Add(tenant, n)
	return nil
}

func (u *upstream) release(tenant cell.TenantID, n int64) {
	if n == 0 {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.counts.bytes.Add(tenant, -n)
}

// syncLocked updates the replicas from the current routes.
func (u *upstream) syncLocked() {
	table := u.f.cfg.Routes()
	if table == u.table {
		return
	}

	u.table = table
	var want []route.Replica
	role := wire.RoleControl
	if u.cell == control {
		want = table.Control()
	} else if c, ok := table.Cell(u.cell); ok {
		want, role = c.Replicas, wire.RoleCell
	}

	var next []*replica
	for _, w := range want {
		i := slices.IndexFunc(u.replicas, func(r *replica) bool {
			return r.Replica == w && !r.gone
		})
		if i >= 0 {
			next = append(next, u.replicas[i])
			continue
		}

		peer := gateway.Peer{Role: role, Name: w.Name, Cell: string(u.cell)}
		next = append(next, &replica{
			Replica: w, calls: u.f.cfg.Transport(peer), probes: u.f.cfg.Transport(peer),
			inFlight: map[*inFlightCall]struct{}{},
		})
	}

	for _, r := range u.replicas {
		if slices.Contains(next, r) {
			continue
		}

		// A removed replica is still probed until its requests have ended.
		r.gone = true
		if len(r.inFlight) > 0 {
			next = append(next, r)
			continue
		}
		r.close()
	}

	u.replicas = next
	if u.replicaLocked(u.leader) == nil {
		u.leader = ""
	}
}

// replicaLocked returns the named replica if it is in the routes, or nil.
func (u *upstream) replicaLocked(name string) *replica {
	for _, r := range u.replicas {
		if r.Name == name && !r.gone && name != "" {
			return r
		}
	}
	return nil
}

// pick returns the next replica to try: the presumed leader, or else any replica that might know
// the leader. It returns nil if none is left, and a channel that is closed when the leader may have
// changed. If known is true, only a leader that a recent probe has confirmed qualifies.
func (u *upstream) pick(tried []*replica, known bool) (*replica, <-chan struct{}) {
	now := time.Now()
	u.mu.Lock()
	defer u.mu.Unlock()

	u.syncLocked()
	usable := func(r *replica) bool {
		return r != nil && !r.gone && !slices.Contains(tried, r) && !now.Before(r.backoffUntil) &&
			!u.silentLocked(r, now)
	}
	if r := u.replicaLocked(u.leader); usable(r) {
		if !known || (r.status.Leader && now.Sub(r.statusAt) <= u.f.cfg.ProbeSilence) {
			return r, u.changed
		}
	}
	if known {
		return nil, u.changed
	}

	// During an election, parked requests must not flood known followers. Probes find the leader.
	every := u.f.cfg.ProbeEvery
	for _, r := range u.replicas {
		follows := !r.status.Leader && now.Sub(r.statusAt) < 2*every
		if usable(r) && !follows && now.Sub(r.deniedAt) >= every {
			return r, u.changed
		}
	}
	return nil, u.changed
}

// markNotLeader records that r redirected a request, to the agent named hint if it knew one.
func (u *upstream) markNotLeader(r *replica, hint string) {
	now := time.Now()
	u.mu.Lock()
	defer u.mu.Unlock()
	r.failures, r.deniedAt = 0, now
	if u.leader == r.Name {
		u.leader = ""
	}
	// Two agents that name each other as the leader must not bounce requests back and forth.
	if h := u.replicaLocked(hint); h != nil && h != r && u.leader == "" &&
		now.Sub(h.deniedAt) >= u.f.cfg.ProbeEvery {
		u.leader = hint
	}
}

// markUnreachable starts or extends r's backoff.
func (u *upstream) markUnreachable(r *replica) {
	now := time.Now()
	u.mu.Lock()
	defer u.mu.Unlock()
	if now.Before(r.backoffUntil) {
		return // another request has just recorded the failure
	}
	r.failures++
	r.backoffUntil = now.Add(limit.Backoff(r.failures, backoffMin, backoffMax))
}

// markServed records that r has served a request.
func (u *upstream) markServed(r *replica) {
	u.mu.Lock()
	defer u.mu.Unlock()
	r.failures, r.backoffUntil = 0, time.Time{}
	if u.leader == "" && !r.gone {
		u.leader = r.Name
	}
}

// track registers a request to r, so that probes can cancel it. It returns r's stream, if any.
func (u *upstream) track(
	r *replica, cancel context.CancelCauseFunc,
) (*inFlightCall, *cellstream.Client) {
	u.mu.Lock()
	defer u.mu.Unlock()
	tracked := &inFlightCall{cancel: cancel}
	if r.status.Leader {
		tracked.term = r.status.Term
	}
	r.inFlight[tracked] = struct{}{}
	return tracked, r.stream
}

func (u *upstream) untrack(r *replica, tracked *inFlightCall) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(r.inFlight, tracked)
	if r.gone && len(r.inFlight) == 0 {
		r.close()
		u.replicas = slices.DeleteFunc(u.replicas, func(o *replica) bool { return o == r })
	}
}

// park counts a request that waits for a leader, or returns a rejection at the limit.
func (u *upstream) park() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.counts.parked >= u.f.cfg.ParkedPerCellMax {
		return rejectOverload(u, LimitParkedPerCell, int64(u.counts.parked)+1,
			int64(u.f.cfg.ParkedPerCellMax))
	}
	u.counts.parked++
	return nil
}

func (u *upstream) unpark() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.counts.parked--
}

// expiredCertificate describes an expired certificate that made a probe fail, or returns "".
func (u *upstream) expiredCertificate() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, r := range u.replicas {
		if !r.gone && r.certificate != "" {
			return r.certificate
		}
	}
	return ""
}

// state describes the upstream for a rejection, with the fact that an operator would check first.
func (u *upstream) state() string {
	expired := u.expiredCertificate()

	u.mu.Lock()
	defer u.mu.Unlock()
	var names []string
	for _, r := range u.replicas {
		if !r.gone {
			names = append(names, r.Name)
		}
	}

	switch {
	case len(names) == 0:
		return "none of its agents is known"
	case expired != "":
		return expired
	case u.leader == "":
		return "none of " + strings.Join(names, ", ") + " leads"
	default:
		return u.leader + " should be the leader but does not respond"
	}
}
