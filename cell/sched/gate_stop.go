package sched

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

// A stop is a pause that no operator asked for. The scheduler indexes the tenants' accounts that
// may have one, so that an operator can list and end them without a visit to every tenant.

// stopID names an entry of that index. Without a tenant, it names a shared budget.
type stopID struct {
	tenant  cell.TenantID
	account budget.Account
}

// noteStop indexes an account. op is the operation that caused its stop, or empty.
func (gk *gatekeeper) noteStop(t *tenant, a budget.Account, op cell.Operation) {
	if gk.stops == nil {
		gk.stops = map[stopID]cell.Operation{}
	}
	gk.stops[stopID{t.node.ID(), a}] = op
	if len(gk.stops) > 2*gk.stopsPruned {
		gk.pruneStops()
	}
}

func (gk *gatekeeper) pruneStops() {
	for x := range gk.stops { // order-free: entries are independent
		t, _ := gk.stateOf(x)
		if gk.stopOf(x).Reason == 0 && (t == nil || !t.Throttled(gk.now)) {
			delete(gk.stops, x)
		}
	}
	gk.stopsPruned = len(gk.stops)
}

// stateOf returns an account's throttle and meter, either of which may be nil.
func (gk *gatekeeper) stateOf(x stopID) (*throttle, *budget.Meter) {
	b, t := gk.budgets.find(x.account.Budget), gk.tenantOf(x.tenant)
	switch {
	case b == nil && x.account.Budget != "":
		return nil, nil
	case x.tenant == "":
		return &b.throttle, &b.meter
	case t == nil || t.gates() == nil:
		return nil, nil
	}
	return t.gates().throttle(x.account), t.gates().accounts.Get(x.account)
}

// stopOf describes an account's stop. The reason is 0 if it has none.
func (gk *gatekeeper) stopOf(x stopID) budget.Stop {
	stop := budget.Stop{Tenant: x.tenant, Operation: gk.stops[x]}
	if x.account.Budget != "" {
		stop.Account = x.account
	}
	owner := gk.tenantOf(x.tenant)
	switch t, m := gk.stateOf(x); {
	case owner != nil && owner.suspended(0) && owner.suspended(1): // it is in another cell
	case m != nil && m.DebtUntil() > gk.now:
		stop.Reason, stop.Until = budget.StopDebt, m.DebtUntil()
	case t != nil && t.Paused(gk.now):
		stop.Reason, stop.Until = budget.StopPaused, max(gk.now, t.ProbeDue(cell.JobID{}, false))
	case x.account.Key == "" && owner != nil && gk.lacksKeys(owner, x.account.Budget):
		stop.Reason, stop.Until = budget.StopKeysFull, owner.gates().sweepAt
	}
	return stop
}

// stopIDs returns the shared budgets and the indexed accounts, sorted.
func (gk *gatekeeper) stopIDs() (ids []stopID) {
	for _, b := range gk.budgets.all {
		if b.shared() {
			ids = append(ids, stopID{account: budget.Account{Budget: b.ID}})
		}
	}
	for x := range gk.stops { // order-free: sorted below
		ids = append(ids, x)
	}
	slices.SortFunc(ids, func(a, b stopID) int {
		return cmp.Or(cmp.Compare(a.tenant, b.tenant),
			cmp.Compare(a.account.Budget, b.account.Budget), cmp.Compare(a.account.Key, b.account.Key))
	})
	return ids
}

// Stops returns the current stops, ordered by tenant and budget. It changes nothing.
func (ts Throttles) Stops() (stops []budget.Stop) {
	for _, x := range ts.s.gates.stopIDs() {
		if stop := ts.s.gates.stopOf(x); stop.Reason != 0 {
			stops = append(stops, stop)
		}
	}
	return stops
}

// slowestPace returns the lowest percentage of a budget's rate that one of its throttles allows.
func (gk *gatekeeper) slowestPace(b *localBudget) int {
	percent := b.throttle.pacePercent(gk.now, b)
	for x := range gk.stops { // order-free: a minimum
		if x.account.Budget != b.ID {
			continue
		}
		if t, _ := gk.stateOf(x); t != nil {
			percent = min(percent, t.pacePercent(gk.now, b))
		}
	}
	return percent
}

// EndStops ends the pauses, ramps and debts of a budget, or of an operation and its budgets. Either
// may be empty. It returns what it ended.
func (ts Throttles) EndStops(id cell.BudgetID, op cell.Operation) (ended []budget.Stop) {
	s := ts.s
	for _, x := range s.gates.stopIDs() {
		t, m := s.gates.stateOf(x)
		b, stop := s.budgets.find(x.account.Budget), s.gates.stopOf(x)
		ofBudget := b != nil && (b.ID == id || b.Operations.Of(string(op)) > 0)
		ofOperation := op != "" && (stop.Operation == op || t != nil && t.operation == op)
		throttled := t != nil && t.Throttled(s.now)
		if !ofBudget && !ofOperation || !throttled && stop.Reason != budget.StopDebt {
			continue
		}
		if throttled {
			*t = throttle{}
		}
		if stop.Reason == budget.StopDebt {
			m.Advance(s.now)
			m.Forgive()
		}
		ended = append(ended, stop)
	}
	s.upkeep.beginCall()
	s.queues.reopenAllGates()
	return ended
}
