package sched

import (
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

// A gate is a rate that only one tenant's jobs use: a budget that applies per tenant or per key, or
// a throttle (see throttle.go). No turns are needed, so a gate has no waitlist. It closes
// until a known time, and blocks a whole queue until then.
//
// A budget key must not block the jobs with other keys. A job with budget keys therefore carries an
// extra concurrency key without a limit, and that key is closed instead of the queue. Gates do not
// apply under FIFO.

// gates holds a tenant's gates.
type gates struct {
	accounts  budget.Ledger[budget.Meter]
	throttles budget.Ledger[throttle]
	sweepAt   cell.Instant // see gate_keys.go
}

func (t *tenant) gates() *gates {
	if t.caps == nil {
		return nil
	}
	return t.caps.gates
}

func (t *tenant) ensureGates() *gates {
	if t.caps == nil {
		t.caps = &caps{owner: t}
	}
	if t.caps.gates == nil {
		t.caps.gates = &gates{}
	}
	return t.caps.gates
}

// throttle returns the throttle of a destination, or nil. g may be nil.
func (g *gates) throttle(a budget.Account) *throttle {
	if g == nil {
		return nil
	}
	return g.throttles.Get(a)
}

// alarm is the time at which a closed queue or key is checked again.
type alarm struct {
	at     cell.Instant
	reason cell.WaitPart
	shared bool   // the gate is the pause of a budget for all tenants
	queue  *queue // nil for a key
	key    *key
	index  int32
}

type alarmOrder struct{}

func (alarmOrder) Before(a, b *alarm) bool { return a.at < b.at }
func (alarmOrder) Index(a *alarm) *int32   { return &a.index }

func (s *Scheduler) stopAlarm(a **alarm) {
	if *a != nil {
		s.alarms.Remove(*a)
		*a = nil
	}
}

// gateKeyPrefix starts the name of the concurrency key that stands for a job's budget keys. No
// submitter's key contains it.
const gateKeyPrefix = "\n"

func (k *key) isGate() bool { return strings.HasPrefix(k.name, gateKeyPrefix) }

// gate returns the key that stands for budget keys, or nil.
func (ks *keySet) gate() *key {
	for _, k := range ks.all() {
		if k.isGate() {
			return k
		}
	}
	return nil
}

// queueKeys returns the concurrency keys of a waiting job. Jobs that share the extra key have the
// same operation, budgets and budget keys.
func (j *job) queueKeys() []cell.ConcurrencyKey {
	x := j.extras
	if x == nil {
		return nil
	}
	if !strings.Contains(string(x.Budgets), "/") {
		return x.Keys
	}
	name := gateKeyPrefix + string(j.operation.name) + " " + string(x.Budgets)
	if j.retried {
		name += " retried"
	}
	return append(slices.Clip(x.Keys), cell.ConcurrencyKey{Key: name, Max: math.MaxInt32})
}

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
func (s *Scheduler) syncMeter(t *tenant, b *localBudget, m *budget.Meter) {
	share := b.Limit.Units
	if t.suspended(0) || t.suspended(1) {
		share = max(1, share/2)
	}
	m.Advance(s.now)
	m.Set(b.Limit, share)
}

// openAccount returns the meter of a job's account, creating it if needed, or nil under FIFO.
func (s *Scheduler) openAccount(j *job, b *localBudget) *budget.Meter {
	if s.fifoTenant != nil {
		return nil
	}
	idle := func(a budget.Account, m *budget.Meter) bool { return s.accountIdle(j.owner, a, m) }
	m := j.owner.ensureGates().accounts.Open(accountOf(j, b), idle)
	s.syncMeter(j.owner, b, m)
	return m
}

// closedGate describes the gate that blocks a job. The zero value means none.
type closedGate struct {
	until cell.Instant
	need  // without a budget for a throttled operation
	// Either the meter of the budget's account is set, or a throttle, or neither for a full table.
	meter    *budget.Meter
	throttle *throttle
	keyed    bool // it blocks only the jobs with this job's budget key
}

// gateOf returns the gate that blocks a job, preferring one that blocks its whole queue.
func (s *Scheduler) gateOf(j *job) closedGate {
	closed := s.throttleGate(j)
	if j.owner.gates() == nil || !s.budgets.scoped {
		return closed
	}
	takes := s.budgets.takes(j)
	for _, n := range takes.all() {
		g := s.accountGate(j, n)
		if g.until > s.now && (closed.until == 0 || closed.keyed && !g.keyed) {
			closed = g
		}
	}
	return closed
}

// accountGate returns the gate of a job's account in one budget. Its time may be in the past.
func (s *Scheduler) accountGate(j *job, n need) closedGate {
	a := accountOf(j, n.budget)
	m := j.owner.gates().accounts.Get(a)
	switch {
	case m == nil && a.Key != "":
		return s.keyGate(j.owner, n)
	case m == nil || n.budget.shared():
		return closedGate{}
	}
	s.syncMeter(j.owner, n.budget, m)
	until := max(m.Room(min(n.units, m.Share())), m.Due())
	return closedGate{until: until, need: n, meter: m, keyed: a.Key != ""}
}

// closeGate checks the gates of a queue's first runnable group. If one blocks it, closeGate closes
// the queue or the group's extra key, and returns true.
func (s *Scheduler) closeGate(st *keyGroup) bool {
	q, g := st.queue, s.gateOf(st.head())
	was := q.closed
	s.stopAlarm(&q.closed)
	switch k := st.keys.gate(); {
	case g.until == 0:
	case g.keyed:
		k.closed = &alarm{at: g.until, reason: cell.WaitBudget, key: k}
		s.alarms.Push(k.closed)
		s.keyFilled(k)
	default:
		q.closed = &alarm{at: g.until, reason: cell.WaitBudget, queue: q}
		q.closed.shared = g.budget != nil && g.throttle == &g.budget.throttle
		s.alarms.Push(q.closed)
		if g.budget == nil {
			q.closed.reason = cell.WaitStartRate
		}
	}
	if was != q.closed {
		s.noteQueue(q)
	}
	return g.until != 0
}

// openGates checks the queues and keys again that were closed until the given time.
func (s *Scheduler) openGates(until cell.Instant) {
	for a := s.alarms.First(); a != nil && a.at <= until; a = s.alarms.First() {
		s.ring(a)
	}
}

func (s *Scheduler) ring(a *alarm) {
	if q := a.queue; q != nil {
		s.stopAlarm(&q.closed)
		s.noteQueue(q)
		s.updateTop(q)
		return
	}
	s.stopAlarm(&a.key.closed)
	s.keyFreed(a.key)
}

// openKeys checks a closed key among ks again, after units were returned to its account.
func (s *Scheduler) openKeys(ks *keySet) {
	if k := ks.gate(); k != nil && k.closed != nil {
		s.ring(k.closed)
	}
}

// updateGates checks the next job of each of a tenant's queues, after one of its gates changed.
func (s *Scheduler) updateGates(t *tenant) { s.eachQueue(t, s.updateTop) }

// reopenGates is updateGates for a change that may also open the tenant's keys.
func (s *Scheduler) reopenGates(t *tenant) {
	if t.gates() == nil {
		return
	}
	for _, a := range slices.Clone(s.alarms) {
		if a.key != nil && a.key.owner == t && a.key.closed == a {
			s.ring(a)
		}
	}
	s.updateGates(t)
}

// reopenAllGates checks everything that is closed again, after the budgets changed.
func (s *Scheduler) reopenAllGates() {
	for _, a := range slices.Clone(s.alarms) {
		if a.key != nil && a.key.closed == a || a.queue != nil && a.queue.closed == a {
			s.ring(a)
		}
	}
}

// passGates counts a starting job in its gates, and reports whether it has any.
func (s *Scheduler) passGates(j *job) (gated bool) {
	gated = s.passThrottles(j)
	if !s.budgets.scoped || s.fifoTenant != nil {
		return gated
	}
	takes := s.budgets.takes(j)
	for _, n := range takes.all() {
		if !n.budget.shared() {
			s.openAccount(j, n.budget).Start(n.units)
			gated = true
		}
	}
	return gated
}

// restoreSpending replaces a tenant's usage of the budgets that are not shared, and forgets its
// throttles. It is for a rebuild, a migration and a deletion.
func (s *Scheduler) restoreSpending(
	id cell.TenantID, accounts iter.Seq2[budget.Account, *budget.Window],
) {
	if t := s.tenantOf(id); t != nil && t.gates() != nil {
		*t.gates() = gates{}
	}
	for a, w := range accounts {
		if b := s.budgets.find(a.Budget); b != nil && s.fifoTenant == nil && s.tenant(id) != nil {
			m := s.tenant(id).ensureGates().accounts.Open(a, nil)
			s.syncMeter(s.tenant(id), b, m)
			m.Restore(w.Starts(), 0)
			if m.DebtUntil() != 0 {
				s.noteStop(s.tenant(id), a, "")
			}
		}
	}
	if t := s.tenantOf(id); t != nil {
		s.beginCall()
		s.reopenGates(t)
	}
}

// explainGate reports whether a queued job waits for a gate.
func (s *Scheduler) explainGate(w *Why, j *job) bool {
	g := s.gateOf(j)
	if q := j.group.queue; g.until == 0 && q.closed != nil && q.awake.First() != nil {
		g = s.gateOf(q.awake.First().head()) // a larger job ahead of it does not fit
	}
	if g.until == 0 {
		return false
	}
	w.Reason, w.Next = ReasonThrottled, g.until
	if g.budget == nil {
		return true
	}
	w.Reason, w.Key = ReasonBudget, accountOf(j, g.budget).Key
	w.Budget = BudgetWait{ID: g.budget.ID, Limit: g.budget.Limit, Units: g.units, PacePercent: 100}
	switch {
	case g.throttle != nil:
		w.Budget.Stop = budget.StopPaused
	case g.meter == nil:
		w.Budget.Stop = budget.StopKeysFull
	default:
		w.Value, w.Bound = g.meter.Used(), g.meter.Share()
	}
	return true
}
