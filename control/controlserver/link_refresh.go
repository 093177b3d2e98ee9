package controlserver

import (
	"context"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// This file sends a cell all of its tenants' policies again, which is called a refresh. That can
// take a minute, so it takes the link's lock for one call at a time: a sign-up, a pause or a
// migration waits only for the call in progress. A refresh holds only names, and reads each policy
// under that lock, so it cannot undo a change that has passed it.

// refreshYield is the pause between a refresh's calls while the placer builds its snapshot. A new
// leader's first sign-up waits for that, and the refreshes of all cells would take most of the CPU.
const refreshYield = time.Second

// policyRefresh is the status of a refresh. It is guarded by cellLink.mu.
type policyRefresh struct {
	wanted bool // every tenant must be queued again
	active bool // the cell has not confirmed all policies yet
	urgent bool // the policies are known to have changed
}

// refresh makes the cell's goroutine send every tenant's policy, after a change that affects all.
func (l *cellLink) refresh() {
	l.mu.Lock()
	l.refreshing = policyRefresh{wanted: true, active: true, urgent: true}
	l.mu.Unlock()
	l.retry()
}

// reset is like refresh, for a cell that may have missed anything: its budgets, its organizations
// and whether it is draining too.
func (l *cellLink) reset() {
	l.mu.Lock()
	l.unknown, l.refreshing.wanted, l.refreshing.active = true, true, true
	l.mu.Unlock()
	l.retry()
}

// configureAll resets the link and sends everything, without the cell's goroutine.
func (l *cellLink) configureAll(ctx context.Context) error {
	for l.reset(); l.isRefreshing(); {
		if err := l.flushAndRefresh(ctx); err != nil {
			return &behindError{[]cell.ID{l.cell}, err}
		}
	}
	return nil
}

// flushAndRefresh sends the pending policies together with the next part of a refresh.
func (l *cellLink) flushAndRefresh(ctx context.Context) error {
	if l.lock.Acquire(ctx, 1) != nil {
		return context.Cause(ctx)
	}
	defer l.lock.Release(1)

	// A failed part is still pending. Adding to it throughout an outage would make the first
	// sign-up afterward wait for all tenants.
	l.queueRefresh()
	if !l.hasFailed() {
		l.advanceRefresh(policiesPerCall)
	}
	if err := l.flush(ctx); err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.refreshing.wanted || len(l.queued) > 0 {
		l.retry()
	} else {
		l.refreshing, l.queued = policyRefresh{}, nil
	}
	return nil
}

// queueRefresh queues every tenant if a refresh is wanted. The caller holds l.lock.
//
// Tenants that are still queued keep their places, so that repeated elections cannot starve the
// last ones. Only an urgent change lets those that had jobs at the last measurement pass them.
func (l *cellLink) queueRefresh() {
	l.mu.Lock()
	r, busy := l.refreshing, l.busy
	l.refreshing.wanted = false
	l.mu.Unlock()
	if !r.wanted {
		return
	}

	first := slices.Concat(l.queued, busy)
	if r.urgent {
		first = slices.Concat(busy, l.queued)
	}

	tenants := l.machine.View().TenantsIn(l.cell)
	taken := make([]bool, len(tenants))
	l.queued = make([]cell.TenantID, 0, len(tenants))
	for _, id := range append(first, tenants...) {
		if i, hosted := slices.BinarySearch(tenants, id); hosted && !taken[i] {
			taken[i] = true
			l.queued = append(l.queued, id)
		}
	}
}

// advanceRefresh makes up to n queued tenants pending. The caller holds l.lock.
func (l *cellLink) advanceRefresh(n int) {
	n = min(n, len(l.queued))
	for _, id := range l.queued[:n] {
		l.add(policyRef{tenant: id})
	}
	l.queued = l.queued[n:]
}

// flush sends all pending policies. The caller holds l.lock.
//
// A rejected policy may fit only together with one that a refresh has yet to send, as when two
// tenants have swapped reservations. The rest of the refresh then goes out with it at once.
func (l *cellLink) flush(ctx context.Context) error {
	err := l.sendPending(ctx)
	if !is[*cell.FieldError](err) {
		return err
	}

	l.queueRefresh()
	if len(l.queued) == 0 {
		return err
	}
	l.advanceRefresh(len(l.queued))
	return l.sendPending(ctx)
}

// yieldsLocked reports whether the link's only work is the rest of a refresh that should pause for
// refreshYield.
func (l *cellLink) yieldsLocked() bool {
	r := l.refreshing
	canWait := r.active && !r.wanted && !r.urgent && len(l.pending) == 0
	return canWait && l.client.leadership.placer.building.Load()
}

func (l *cellLink) hasFailed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failure != nil
}

// isRefreshing reports whether a refresh or a reset is incomplete.
func (l *cellLink) isRefreshing() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.refreshing.active
}
