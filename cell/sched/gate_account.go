package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

// accountOf returns the account that a job uses in a budget that is not shared.
func accountOf(j *job, b *localBudget) budget.Account {
	for name := range j.extra().Budgets.All() {
		if id, key := cell.SplitBudgetKey(name); id == string(b.ID) {
			return budget.AccountOf(&b.Budget, key)
		}
	}
	return budget.AccountOf(&b.Budget, "")
}

// syncMeter brings one of a tenant's meters up to date. While its classes are in two cells, each
// cell has half of the limit.
func (gk *gatekeeper) syncMeter(t *tenant, b *localBudget, m *budget.Meter) {
	share := b.Limit.Units
	if t.suspended(0) || t.suspended(1) {
		share = max(1, share/2)
	}
	m.Advance(gk.now)
	m.Set(b.Limit, share)
}

// openAccount returns the meter of a job's account, creating it if needed, or nil under FIFO.
func (gk *gatekeeper) openAccount(j *job, b *localBudget) *budget.Meter {
	if gk.fifoTenant != nil {
		return nil
	}

	idle := func(a budget.Account, m *budget.Meter) bool { return gk.accountIdle(j.owner, a, m) }
	m := j.owner.ensureGates().accounts.Open(accountOf(j, b), idle)
	gk.syncMeter(j.owner, b, m)
	return m
}

// accountGate returns the gate of a job's account in one budget. Its time may be in the past.
func (gk *gatekeeper) accountGate(j *job, n need) closedGate {
	a := accountOf(j, n.budget)
	m := j.owner.gates().accounts.Get(a)
	switch {
	case m == nil && a.Key != "":
		return gk.keyGate(j.owner, n)
	case m == nil || n.budget.shared():
		return closedGate{}
	}

	gk.syncMeter(j.owner, n.budget, m)
	until := max(m.Room(min(n.units, m.Share())), m.Due())
	return closedGate{until: until, need: n, meter: m, keyed: a.Key != ""}
}

// restoreAccount restores one account's meter, unless its budget or its tenant is unknown.
func (gk *gatekeeper) restoreAccount(id cell.TenantID, a budget.Account, w *budget.Window) {
	b := gk.budgets.find(a.Budget)
	if b == nil || gk.fifoTenant != nil {
		return
	}
	t := gk.tenant(id)
	if t == nil {
		return
	}

	m := t.ensureGates().accounts.Open(a, nil)
	gk.syncMeter(t, b, m)
	m.Restore(w.Starts(), 0)
	if m.DebtUntil() != 0 {
		gk.noteStop(t, a, "")
	}
}

// continuesAt returns when a budget has another unit for a running job. The time may be past.
func (gk *gatekeeper) continuesAt(j *job, b *localBudget) cell.Instant {
	m := &b.meter
	if !b.shared() {
		m = gk.openAccount(j, b)
		if m == nil {
			return 0
		}
	} else if u := b.users[j.owner.node.ID()]; u != nil && u.kept > 0 {
		return m.ReservedRoom(1)
	}

	// Usage counts when it is reported, which puts even a slow job one report ahead of the pace.
	ahead := float64(b.Limit.Per) * float64(b.reportEvery()) / float64(b.Limit.Units)
	return max(m.Room(1), m.Due().Add(-time.Duration(ahead)))
}
