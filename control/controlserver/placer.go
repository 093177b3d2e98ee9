package controlserver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
	"github.com/fairlead/fairlead/proto/rejection"
)

const (
	// placeAttempts is how often a decision is tried if its inputs change concurrently.
	placeAttempts = 5
	// snapshotAgeMax is how long a snapshot is used before the cells' liveness is checked again.
	snapshotAgeMax = 5 * time.Second
	// rejectionsShown limits the rejected cells that an error lists.
	rejectionsShown = 5
)

// unplacedError is returned when a tenant is saved but no cell can take it.
type unplacedError struct{ decision placement.Decision }

func (e *unplacedError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "tenant %s is saved, but no cell can take it", e.decision.Tenant)
	sep := ": "
	for i, c := range e.decision.Candidates {
		if i == rejectionsShown {
			fmt.Fprintf(&b, "; and %d more", len(e.decision.Candidates)-i)
			break
		}
		fmt.Fprintf(&b, "%s%s %s", sep, c.Cell, c.Rejected)
		sep = "; "
	}

	if e.decision.TooLarge {
		b.WriteString(": it is larger than any cell that it may use, and a tenant lives in one cell; " +
			"split the customer into several tenants of one organization, whose limit and " +
			"reservation hold across cells, or label a large enough dedicated cell for the tenant")
		return b.String()
	}

	b.WriteString(": it is placed as soon as one can; ")
	for _, c := range e.decision.Candidates {
		if strings.HasSuffix(c.Rejected, "is "+placement.PhaseForming.String()) {
			fmt.Fprintf(&b, "see what %s waits for with %s, ",
				c.Cell, display.Command("cell get", string(c.Cell)))
			break
		}
	}
	return b.String() + "create a cell, or change the tenant's rules"
}

// placer assigns tenants to cells during one term of leadership.
type placer struct {
	server     *Server
	leadership *leadership

	// signUps says why no cell accepts new tenants. It is nil while one does.
	signUps atomic.Pointer[string]
	// building is set while sign-ups wait for a new snapshot.
	building atomic.Bool

	// held is a lock. Placements take it so that each sees the result of the last. It
	// guards the fields below.
	held      *semaphore.Weighted
	snapshot  *placement.Snapshot
	version   uint64 // published.placementVersion that the snapshot reflects
	checked   cell.Instant
	cellsMark uint64                // reconcile.CellsMark at checked
	staffing  map[cell.ID]cell.Rate // the measured capacities at checked
	unheard   int                   // unheardCells at checked
}

func (p *placer) lock(ctx context.Context) error {
	if p.held.Acquire(ctx, 1) != nil {
		return context.Cause(ctx)
	}
	return nil
}

func (p *placer) unlock() { p.held.Release(1) }

// place assigns the tenant to the best cell unless it has one. It returns an *unplacedError if no
// cell can take it.
func (p *placer) place(ctx context.Context, id cell.TenantID) error {
	p.awaitCells(ctx)
	if err := p.lock(ctx); err != nil {
		return errors.Join(errCellBehind, err)
	}
	defer p.unlock()

	var err error
	for range placeAttempts {
		view := p.server.machine.View()
		if _, ok := homeOf(view, id); ok { // the reconciler was faster
			return nil
		}

		t, ok := view.Tenant(id)
		if !ok {
			return &state.NotFoundError{Kind: state.KindTenant, ID: string(id)}
		}
		if view.Suspended(id) { // it is placed when the operator resolves its hold
			return &unplacedError{placement.Decision{Tenant: id}}
		}

		snapshot := p.cachedSnapshot()
		newcomer := reconcile.TenantOf(view, t)
		d := snapshot.Place(newcomer)
		if d.Target == "" {
			p.checkSignUps(view)
			return &unplacedError{d}
		}

		if err = p.assign(ctx, view, d); err == nil {
			snapshot.Add(newcomer)
			snapshot.Assume(d)
			p.version++ // the snapshot has this change; any other makes the versions differ
			return nil
		}

		if !isStaleDecision(err) {
			return err
		}
		p.snapshot = nil
	}
	return err
}

// isStaleDecision reports whether a decision was rejected because the state changed after it was
// made.
func isStaleDecision(err error) bool {
	return is[*state.StaleError](err) || is[*state.PhaseError](err) ||
		is[*cell.FieldError](err) || is[*state.NotFoundError](err)
}

// assign commits a decision that was made on a view.
func (p *placer) assign(ctx context.Context, view state.View, d placement.Decision) error {
	_, err := p.server.proposeAs(ctx, actorControl, reconcile.Assign(view, d, p.server.instant()))
	return err
}

// cachedSnapshot returns the snapshot for placement decisions. The caller holds the lock. Building
// a snapshot scans every tenant, so it is rebuilt only if an input has changed other than by the
// placements that it already includes.
func (p *placer) cachedSnapshot() *placement.Snapshot {
	latest := p.server.machine.latest.Load()
	now := p.server.instant()
	current := p.snapshot != nil && p.version == latest.placementVersion
	staffing := p.leadership.fleet.capacities()
	sameCells := maps.Equal(staffing, p.staffing) && (p.unheard == 0 || p.unheard == p.unheardCells())
	if current && now.Sub(p.checked) <= snapshotAgeMax && sameCells {
		return p.snapshot
	}

	p.unheard = p.unheardCells() // first, so that no registration is missed
	observed, cfg := p.leadership.observed(), *p.server.cfg.Reconcile
	cells := reconcile.CellsMark(latest.view, observed, now, cfg)
	if !current || cells != p.cellsMark {
		p.snapshot = nil // avoids having both in memory
		p.building.Store(true)
		p.snapshot = reconcile.Snapshot(latest.view, observed, now, cfg)
		p.building.Store(false)
	}

	p.version, p.checked, p.cellsMark = latest.placementVersion, now, cells
	p.staffing = staffing
	p.checkSignUps(latest.view)
	return p.snapshot
}

// freshSnapshot builds a snapshot of v. It needs no lock.
func (p *placer) freshSnapshot(v state.View) *placement.Snapshot {
	return reconcile.Snapshot(v, p.leadership.observed(), p.server.instant(), *p.server.cfg.Reconcile)
}

// likelyHome returns the cell in which a new tenant would be placed now.
func (p *placer) likelyHome(ctx context.Context, t state.Tenant) (cell.ID, error) {
	p.awaitCells(ctx)

	var home cell.ID
	if p.lock(ctx) == nil {
		home = p.cachedSnapshot().Place(reconcile.TenantOf(p.server.machine.View(), t)).Target
		p.unlock()
	}
	if home == "" {
		return "", retryLater(rejection.ReasonUnplaced,
			"tenant %s was not created, because no cell can take it now: "+
				"try again, or have an operator add capacity", t.ID())
	}
	return home, nil
}

// violations returns the first tenants whose cells violate their rules.
func (p *placer) violations(ctx context.Context) ([]placement.Finding, error) {
	const findingsMax = 100

	if err := p.lock(ctx); err != nil {
		return nil, err
	}
	defer p.unlock()
	return p.cachedSnapshot().Violations(findingsMax), nil
}

// loads returns each cell's measured load.
func (p *placer) loads(ctx context.Context) (map[cell.ID]placement.CellLoad, error) {
	if err := p.lock(ctx); err != nil {
		return nil, err
	}
	defer p.unlock()
	out := make(map[cell.ID]placement.CellLoad)
	for _, l := range p.cachedSnapshot().Loads() {
		out[l.Cell] = l
	}
	return out, nil
}
