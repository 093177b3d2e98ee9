package sched

import (
	"cmp"
	"iter"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

// Budgets applies the cell's shares of the downstream resources that all tenants share. A job waits
// for its slot turn first and for its budget second. See waitlist_turn.go for the rules and
// waitlist.go for the waitlists.
type Budgets struct{ s *Scheduler }

// Budgets returns the interface that enforces budgets.
func (s *Scheduler) Budgets() Budgets { return Budgets{s} }

// Set replaces the budgets and the cell's shares of them. Past usage still counts, and
// running jobs immediately hold their units of a new budget. Changing anything but the share
// returns the budget's waitlist to the slot order.
func (bs Budgets) Set(shares []budget.Share) {
	s := bs.s
	all := make([]*localBudget, len(shares))
	var fresh []*localBudget
	for i, share := range shares {
		b := s.budgets.find(share.ID)
		if b == nil || b.Budget != share.Budget {
			b = s.budgets.newLocalBudget(share.Budget, b)
			fresh = append(fresh, b)
		}

		if !b.shared() {
			share.Units = share.Limit.Units
		}

		b.meter.Advance(s.now)
		b.meter.Set(share.Limit, share.Units)
		all[i] = b
	}

	for _, b := range s.budgets.all {
		if !slices.Contains(all, b) {
			s.waitlists.retired = append(s.waitlists.retired, b)
		}
	}

	regate := false
	if !slices.Equal(all, s.budgets.all) {
		scoped := slices.ContainsFunc(all, func(b *localBudget) bool { return !b.shared() })
		regate = true
		s.budgets.all, s.budgets.table, s.budgets.scoped = all, budget.NewTable(shares), scoped
	}

	if slices.ContainsFunc(fresh, func(b *localBudget) bool { return b.Limit.Per == 0 }) {
		for _, le := range s.leases.all {
			s.budgets.holdUnits(le, fresh)
		}
	}

	s.waitlists.ready, s.waitlists.wake = [2]uint64{}, 0
	s.upkeep.beginCall()
	if regate {
		s.gates.expireSweeps()
		s.queues.reopenAllGates()
	}
}

// Restore restores the starts of a rate budget's last period, and the time until which it is
// stopped, during a rebuild.
func (bs Budgets) Restore(id cell.BudgetID, starts []budget.Start, stop cell.Instant) {
	if b := bs.s.budgets.find(id); b != nil {
		b.meter.Restore(starts, stop)
	}
}

// Use returns a budget's usage and demand, and starts the next reporting interval.
func (bs Budgets) Use(now cell.Instant, id cell.BudgetID) budget.Use {
	s := bs.s
	s.Advance(now)
	b := s.budgets.find(id)
	if b == nil {
		return budget.Use{}
	}

	s.budgets.noteClaims(b)
	use := b.peak
	use.Holders, use.PacePercent = bs.Holders(id, ""), s.gates.slowestPace(b)
	use.Used, use.Kept = b.meter.Used()+b.meter.Kept(), b.meter.Kept()

	if b.keeps() { // kept reservations count even when their tenants are idle
		use.Reserved = 0
		for _, u := range b.reservers {
			use.Reserved += u.local
		}
	}

	if !b.shared() {
		use.Jobs = b.jobs
	}

	// The jobs that wait now are demand in the next interval too, even if they leave before its end.
	b.peak = budget.Use{}
	s.budgets.noteClaims(b)
	return use
}

// Holders returns the tenants that use a budget or have units kept, largest first: at most
// HoldersMax and the tenant named by also, and then the total of the rest.
func (bs Budgets) Holders(id cell.BudgetID, also cell.TenantID) []budget.Holder {
	s := bs.s
	b := s.budgets.find(id)
	if b == nil {
		return nil
	}

	larger := func(x, y budget.Holder) int {
		return cmp.Or(cmp.Compare(y.Units, x.Units), cmp.Compare(y.Kept, x.Kept), cmp.Compare(x.Tenant, y.Tenant))
	}
	var top, own []budget.Holder
	rest := budget.Holder{Units: b.meter.Used(), Kept: b.meter.Kept()}
	for _, h := range s.budgets.allHolders(b) {
		rest.Jobs += h.Jobs
		switch {
		case h.Units+h.Kept == 0:
		case h.Tenant == also:
			own = append(own, h)
		default:
			at, _ := slices.BinarySearchFunc(top, h, larger)
			top = slices.Insert(top, at, h)
			top = top[:min(len(top), HoldersMax)]
		}
	}

	top = append(top, own...)
	slices.SortFunc(top, larger)
	s.budgets.nameOldest(b, top)

	for _, h := range top {
		rest.Units, rest.Jobs, rest.Kept = rest.Units-h.Units, rest.Jobs-h.Jobs, rest.Kept-h.Kept
	}

	if rest.Units > 0 || rest.Kept > 0 {
		top = append(top, rest)
	}
	return top
}

// Backlog returns a budget's units in use and the jobs that wait for it. Unlike Use, it
// changes nothing.
func (bs Budgets) Backlog(id cell.BudgetID) (used, jobs int64) {
	b := bs.s.budgets.find(id)
	if b == nil {
		return 0, 0
	}
	if b.exhausted || b.tight(bs.s.now) || !b.shared() {
		jobs = b.jobs
	}
	return b.meter.Used(), jobs
}

// HaveCapacity reports whether a job's concurrency budgets have capacity for it.
func (bs Budgets) HaveCapacity(op cell.Operation, named cell.Units) bool {
	needs := bs.s.budgets.needsOf(op, named, nil)
	return !slices.ContainsFunc(needs.all(), func(n need) bool {
		return n.budget.Limit.Per == 0 && n.budget.meter.Room(n.units) > bs.s.now
	})
}

// HeldUnits yields the units that a job holds while it runs, by budget.
func (bs Budgets) HeldUnits(op cell.Operation, named cell.Units) iter.Seq2[cell.BudgetID, int64] {
	return func(yield func(cell.BudgetID, int64) bool) {
		needs := bs.s.budgets.needsOf(op, named, nil)
		for _, n := range needs.all() {
			if n.budget.Limit.Per == 0 && !yield(n.budget.ID, n.units) {
				return
			}
		}
	}
}

// Explain sets a budget as the reason in w if the job waits for one. It is for jobs that run
// only on their tenant's own workers, for which Explain only reports that no worker offers them.
func (bs Budgets) Explain(id cell.JobID, w *Why) {
	s := bs.s
	if j := s.store.job(id); j != nil && j.group != nil && !s.gates.explainGate(w, j) {
		s.Query().explainBudget(w, j)
	}
}
