package controlserver

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// policyRef names an organization or a tenant. At most one of the two is set.
type policyRef struct {
	organization cell.OrganizationID
	tenant       cell.TenantID
}

const (
	// policiesPerCall limits one call to what a cell accepts in one log entry.
	policiesPerCall = 500
	// scheduleBytesPerCall limits the plans' schedules in one call, for the same reason.
	scheduleBytesPerCall = 96 << 10
	// callTimeout limits one call to another agent. Several callers may wait for the same call, so
	// none of them can cancel it.
	callTimeout = 10 * time.Second
	// configureRetryDelay is the pause before a failed call is retried.
	configureRetryDelay = time.Second
	// rejectedRetryDelay is the pause after the cell has rejected a policy. It is long because the
	// policy is unlikely to fit soon, and each attempt resends everything that is pending.
	rejectedRetryDelay = 30 * time.Second
)

// cellLink delivers committed policies to one cell. Each cell has its own link, so a hung cell
// delays no other. Changes that arrive during a call are batched into the next one. A policy is
// read from the state only after its name has left the pending set, so the cell ends up with the
// latest version however commits and calls interleave.
type cellLink struct {
	cell    cell.ID
	client  cellClient
	machine *Machine
	log     *slog.Logger
	lock    *semaphore.Weighted // serializes the calls
	wake    chan struct{}       // holds a token when something may be pending
	actions chan []reconcile.Action
	// recovery withholds policies after a restore, and has them sent once that is safe.
	recovery *recoveryStatus

	// The fields below are guarded by lock.
	sentEpochs  map[cell.OrganizationID]cell.Epoch // the epoch last sent for each
	draining    *bool                              // the value last sent, or nil
	sentBudgets bool                               // since the last reset
	queued      []cell.TenantID                    // a refresh has yet to make these pending

	meters  map[cell.TenantID]*placement.Meter // used only by measureDemand
	metered cell.Instant                       // the state's clock when meters was built
	rounds  trafficMeter

	traffic atomic.Pointer[cellTraffic] // nil until the cell has been measured
	reached atomic.Bool                 // the cell has accepted what it was sent at least once

	mu      sync.Mutex
	pending map[policyRef]bool // committed, and not yet sent successfully
	unknown bool               // the cell may lack anything that it was sent before
	failure error              // the last attempt's error
	leader  cellLeader         // the cell's last known leader
	busy    []cell.TenantID    // the tenants that had jobs at the last measurement, sorted

	refreshing policyRefresh
}

func newLink(s *Server, lead *leadership, id cell.ID) *cellLink {
	return &cellLink{
		cell: id, client: cellClient{id: id, server: s, leadership: lead}, machine: s.machine,
		log: s.cfg.Log.With("cell", string(id)), recovery: &lead.recovery,
		lock: semaphore.NewWeighted(1), wake: make(chan struct{}, 1),
		actions:    make(chan []reconcile.Action, 1),
		sentEpochs: make(map[cell.OrganizationID]cell.Epoch), pending: make(map[policyRef]bool),
	}
}

// prepare commits anything that must exist before the cell is sent these policies.
func (l *cellLink) prepare(ctx context.Context, ids []policyRef) error {
	ids = l.sendable(l.machine.View(), ids)
	if err := divideFirst(ctx, l.client.server, ids); err != nil {
		return err
	}
	return l.client.leadership.dataKeys.issue(ctx, l.cell, ids)
}

// configure returns once the cell has the currently committed policies, or newer ones. Otherwise it
// returns an error that wraps errCellBehind, and [cellLink.run] keeps trying.
//
// A large change takes the lock separately for each call, so that a new tenant or a pause does not
// wait for all tenants of a plan.
func (l *cellLink) configure(ctx context.Context, ids ...policyRef) error {
	for ; len(ids) > policiesPerCall; ids = ids[policiesPerCall:] {
		err := l.configureTogether(context.WithoutCancel(ctx), ids[:policiesPerCall])
		if is[*cell.FieldError](err) {
			break // these may fit only together with the rest
		}
		if err != nil {
			l.sendSoon(ids...)
			return err
		}
	}
	return l.configureTogether(ctx, ids)
}

// configureTogether is like configure, but takes the lock only once.
func (l *cellLink) configureTogether(ctx context.Context, ids []policyRef) error {
	l.add(ids...)
	if len(l.sendable(l.machine.View(), ids)) < len(ids) {
		l.retry()
		return &behindError{[]cell.ID{l.cell}, errWithheld}
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout) // a hung cell's call may hold the lock
	defer cancel()
	if l.lock.Acquire(ctx, 1) != nil {
		l.retry()
		return &behindError{[]cell.ID{l.cell}, context.Cause(ctx)}
	}
	defer l.lock.Release(1)

	if !l.isPending(ids) { // another caller has sent them
		return nil
	}

	ctx = context.WithoutCancel(ctx) // the flush is shared, and each of its calls has a timeout
	err := l.flush(ctx)
	if err == nil {
		return nil
	}

	l.retry()

	// The cell may have rejected another tenant's policy, which must not fail these changes.
	rejected := is[*cell.FieldError](err)
	if rejected && !slices.ContainsFunc(ids, func(id policyRef) bool { return id.tenant == "" }) {
		if _, err = l.send(ctx, ids); err == nil {
			return nil
		}
	}
	return &behindError{[]cell.ID{l.cell}, err}
}

// sendPending makes one attempt to send all pending policies. The caller holds l.lock. Nothing is
// sent to a cell that has no log yet.
func (l *cellLink) sendPending(ctx context.Context) error {
	c, ok := l.machine.View().Cell(l.cell)
	if !ok || c.Phase == placement.PhaseForming {
		return nil
	}

	ids, unknown := l.takePending()
	if c.Phase == placement.PhaseAbandoned {
		// Nothing is sent, but tenants that wait for a restore still need their data keys
		// rewrapped.
		return l.recordAttempt(ids, "", l.prepare(ctx, ids))
	}

	if unknown {
		clear(l.sentEpochs)
		l.draining, l.sentBudgets = nil, false
	}

	err := l.sendDraining(ctx)
	if err == nil && !l.sentBudgets {
		err = l.sendBudgets(ctx)
		l.sentBudgets = err == nil
	}
	var confirmed cell.TenantID
	if err == nil {
		confirmed, err = l.send(ctx, ids)
	}
	if err == nil {
		l.reached.Store(true)
	}
	return l.recordAttempt(ids, confirmed, err)
}

// recordAttempt returns err. After a failure, it makes the unconfirmed policies pending again.
func (l *cellLink) recordAttempt(ids []policyRef, confirmed cell.TenantID, err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failure = err
	if err == nil {
		return nil
	}

	// If each retry started over, a large change might never get through to an overloaded cell.
	for _, id := range ids {
		if id.tenant == "" || id.tenant > confirmed {
			l.pending[id] = true
		}
	}
	return err
}

// send first tries the direct order: organizations, then tenants. That fails for some combined
// changes. An organization that was lowered together with its tenants does not fit until the cell
// has the tenants, and tenants that swap reservations do not fit one at a time. In that case send
// briefly removes the organizations' reservations and limits, so that any tenant fits.
//
// After an error, the tenants in ids up to confirmed need not be sent again.
func (l *cellLink) send(ctx context.Context, ids []policyRef) (confirmed cell.TenantID, _ error) {
	if err := l.prepare(ctx, ids); err != nil {
		return "", err
	}

	organizations, tenants := l.policies(ids)
	confirmed, err := l.sendChunks(ctx, organizations, tenants)
	if !is[*cell.FieldError](err) {
		return confirmed, err
	}

	all := l.withParents(organizations, tenants, func(tenancy.OrganizationPolicy) bool { return true })
	open := slices.Clone(all)
	for i := range open {
		open[i].Reservation, open[i].Limit = [2]cell.Rate{}, 0
	}

	_, err = l.sendChunks(ctx, open, tenants)
	for _, o := range open { // the cell does not have this epoch's real policy
		delete(l.sentEpochs, o.Organization)
	}

	if err != nil {
		return "", err
	}
	return l.sendChunks(ctx, all, nil)
}

// policies reads the current policies, and adds the organizations that the cell needs for the
// tenants. It omits those that were deleted or are not in this cell.
func (l *cellLink) policies(
	ids []policyRef,
) (organizations []tenancy.OrganizationPolicy, tenants []tenancy.TenantPolicy) {
	view := l.machine.View()
	tenants = make([]tenancy.TenantPolicy, 0, len(ids)) // policies are large, so growing is costly
	for _, id := range l.sendable(view, ids) {
		if o, ok := view.Organization(id.organization); ok {
			organizations = append(organizations, o.PolicyIn(l.cell))
		}
		if p, ok := policyFor(view, id.tenant, l.cell); ok {
			tenants = append(tenants, p)
		}
	}

	return l.withParents(organizations, tenants, func(o tenancy.OrganizationPolicy) bool {
		return l.sentEpochs[o.Organization] < o.Epoch
	}), tenants
}

// policyFor returns the tenant's policy for a cell, if the cell gets one. While the tenant's
// classes are in different cells, each cell gets its own part.
func policyFor(v state.View, tenant cell.TenantID, id cell.ID) (tenancy.TenantPolicy, bool) {
	p, ok := v.PolicyIn(tenant, id)
	m, moving := v.MigrationOf(tenant)
	if !ok || !moving || m.Done() || !m.Names(id) {
		return p, ok
	}

	source, target, toSource, toTarget := m.Policies(p)
	if id == m.Source {
		if m.Owner(cell.ClassInteractive) == m.Target && m.Owner(cell.ClassBatch) == m.Target {
			source.Reservation = [2]cell.Rate{} // the source keeps the data but reserves nothing
		}
		return source, toSource
	}
	return target, toTarget
}

// withParents returns organizations plus the tenants' organizations that satisfy wanted, without
// duplicates.
func (l *cellLink) withParents(
	organizations []tenancy.OrganizationPolicy, tenants []tenancy.TenantPolicy,
	wanted func(tenancy.OrganizationPolicy) bool,
) []tenancy.OrganizationPolicy {
	view := l.machine.View()
	all := slices.Clone(organizations)
	seen := make(map[cell.OrganizationID]bool)
	for _, o := range all {
		seen[o.Organization] = true
	}

	for _, t := range tenants {
		if seen[t.Organization] {
			continue
		}
		seen[t.Organization] = true
		if o, ok := view.Organization(t.Organization); ok && wanted(o.Policy) {
			all = append(all, o.PolicyIn(l.cell))
		}
	}
	return all
}

// sendChunks sends the policies in calls of limited size. It continues after a rejected policy and
// returns the first such rejection. Any other error ends it at once. confirmed is the last tenant
// that was sent before any failure.
func (l *cellLink) sendChunks(
	ctx context.Context, organizations []tenancy.OrganizationPolicy, tenants []tenancy.TenantPolicy,
) (confirmed cell.TenantID, _ error) {
	var rejected error
	configure := func(organizations []tenancy.OrganizationPolicy, tenants []tenancy.TenantPolicy) (fits bool, err error) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		err = l.client.configure(ctx, organizations, tenants)
		if is[*cell.FieldError](err) {
			rejected = cmp.Or(rejected, err)
			return false, nil
		}
		return err == nil, err
	}
	for chunk := range slices.Chunk(organizations, policiesPerCall) {
		fits, err := configure(chunk, nil)
		if err != nil {
			return "", err
		}
		for _, o := range chunk {
			if fits {
				l.sentEpochs[o.Organization] = o.Epoch
			}
		}
	}

	for len(tenants) > 0 {
		n := tenantsPerCall(tenants)
		if _, err := configure(nil, tenants[:n]); err != nil {
			return confirmed, err
		}
		if rejected == nil {
			confirmed = tenants[n-1].Tenant
		}
		tenants = tenants[n:]
	}
	return confirmed, rejected
}

// tenantsPerCall returns how many of the first policies fit in one call with their plans'
// schedules.
func tenantsPerCall(tenants []tenancy.TenantPolicy) (n int) {
	for bytes := 0; n < min(len(tenants), policiesPerCall) && bytes < scheduleBytesPerCall; n++ {
		bytes += len(tenants[n].PlanSchedules)
	}
	return n
}

// sendDraining tells the cell whether it is draining, if that has changed.
func (l *cellLink) sendDraining(ctx context.Context) error {
	c, _ := l.machine.View().Cell(l.cell)
	draining := c.Phase == placement.PhaseDraining
	if l.draining != nil && *l.draining == draining {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := l.client.send(ctx, &pb.ConfigureRequest{Draining: &draining}); err != nil {
		return err
	}
	l.draining = &draining
	return nil
}

// run retries pending policies, measures the cell and carries out the reconciler's actions for it,
// until ctx ends. Each cell has one such goroutine, so a hung cell blocks only its own.
func (l *cellLink) run(ctx context.Context, s *Server) {
	// Measuring many tenants in an overloaded cell takes minutes, and policies must not wait for it.
	var measuring sync.WaitGroup
	defer measuring.Wait()
	measuring.Go(func() { l.measureDemand(ctx, s) })

	retry := time.NewTimer(0)
	defer retry.Stop()

	for due := true; ; { // due is true while the timer is running
		select {
		case <-l.wake:
			if !due { // later changes must not postpone the retry
				due = true
				retry.Reset(l.delay())
			}
		case <-retry.C:
			due = false
			if err := l.flushAndRefresh(ctx); err != nil && ctx.Err() == nil {
				l.log.WarnContext(ctx, "cannot send tenant changes to the cell; retrying", "error", err)
				l.retry()
			}
		case actions := <-l.actions:
			replicaManager{s}.act(ctx, l, actions)
		case <-ctx.Done():
			return
		}
	}
}

// measureDemand measures the cell periodically until ctx ends.
func (l *cellLink) measureDemand(ctx context.Context, s *Server) {
	tick := time.NewTicker(measureInterval(s.cfg.Reconcile.Placement.Hour))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			demandMeter{s}.measure(ctx, l)
		case <-ctx.Done():
			return
		}
	}
}

// delay returns how long to wait before the next attempt.
func (l *cellLink) delay() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case is[*cell.FieldError](l.failure):
		return rejectedRetryDelay
	case l.failure != nil:
		return configureRetryDelay
	case l.yieldsLocked():
		return refreshYield
	default:
		return 0
	}
}

// enqueue hands the reconciler's actions to the cell's goroutine. If that is still busy, the
// actions are dropped and will be decided again.
func (l *cellLink) enqueue(actions []reconcile.Action) { trySend(l.actions, actions) }

// setLeader records the cell's leader, and reports whether it changed.
func (l *cellLink) setLeader(leader cellLeader) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	changed := l.leader != leader
	l.leader = leader
	return changed
}

// retry wakes run to send the pending policies.
func (l *cellLink) retry() { trySend(l.wake, struct{}{}) }

// sendSoon has the cell's goroutine send the policies. It does not wait.
func (l *cellLink) sendSoon(ids ...policyRef) {
	l.add(ids...)
	l.retry()
}

func (l *cellLink) add(ids ...policyRef) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		l.pending[id] = true
	}
}

// takePending removes and returns the pending policies, sorted by id. Anything added afterward goes
// into the next call.
func (l *cellLink) takePending() (ids []policyRef, unknown bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	unknown, l.unknown = l.unknown, false

	ids = slices.AppendSeq(make([]policyRef, 0, len(l.pending)), maps.Keys(l.pending))
	slices.SortFunc(ids, func(a, b policyRef) int {
		return cmp.Or(cmp.Compare(a.organization, b.organization), cmp.Compare(a.tenant, b.tenant))
	})
	l.pending = make(map[policyRef]bool) // a cleared map would keep its size
	return ids, unknown
}

func (l *cellLink) isPending(ids []policyRef) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unknown || slices.ContainsFunc(ids, func(id policyRef) bool { return l.pending[id] })
}

// awaitAll reports whether the cell has confirmed all policies since the last refresh or reset
// before ctx ends.
func (l *cellLink) awaitAll(ctx context.Context) bool {
	for {
		if l.lock.Acquire(ctx, 1) != nil { // waits for any flush in progress
			return false
		}

		pending := l.isRefreshing()
		l.lock.Release(1)
		if !pending {
			return true
		}
		if sleep.For(ctx, pauseConfirmPoll) != nil {
			return false
		}
	}
}

// sendable returns the changes that may be sent to the cell now.
func (l *cellLink) sendable(v state.View, ids []policyRef) []policyRef {
	if !v.Recovery().Active && v.HoldsLen() == 0 {
		return ids
	}
	return slices.DeleteFunc(slices.Clone(ids), func(id policyRef) bool {
		return l.recovery.withholds(v, l.cell, id.tenant)
	})
}

// sendShares sends the cell its shares according to view.
func (l *cellLink) sendShares(ctx context.Context, view state.View) (*pb.ShareBudgetsResponse, error) {
	version := view.BudgetsVersion()
	req := &pb.ShareBudgetsRequest{Restores: version.Restores, Version: version.Changes}
	for b := range view.Budgets("") {
		req.Shares = append(req.Shares, &pb.BudgetShare{
			Id: string(b.ID), Limit: b.Limit.String(), Operations: b.Operations.Map(),
			Reservations: b.Reservations.Map(), Share: b.Part(l.cell).Share,
		})
	}
	return l.client.tenancy().ShareBudgets(ctx, req)
}

// sendBudgets must run before a cell is sent its tenants. Otherwise a new cell would run their jobs
// without limits until the next division.
func (l *cellLink) sendBudgets(ctx context.Context) error {
	view := l.machine.View()
	if view.BudgetsLen() == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := l.sendShares(ctx, view)
	return err
}
