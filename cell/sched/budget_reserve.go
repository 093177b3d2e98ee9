package sched

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
)

// Units that running jobs have taken, and units of a rate with a long period, cannot be reclaimed.
// Such a budget therefore keeps the unused part of each local tenant's reservation free, and the
// meter offers it to no other tenant. A job that fits in its tenant's part skips the waitlist and
// the pace. A larger job waits only for the units beyond that part.

// budgetUser is one tenant's usage of a budget that keeps its reservations.
type budgetUser struct {
	tenant      cell.TenantID
	taken, jobs int64
	window      budget.Window // for a rate; a new leader starts with an empty window
	// reserved is its whole reservation, local the part that applies in this cell, and kept the
	// unused part of that.
	reserved, local, kept int64
	started               int64 // that of headroom.Tenant, in units
	unflooded             int64 // the units that it took while it was no flood
}

func (u *budgetUser) used() int64 { return u.taken + u.window.Units() }

// displaySteps is the number of steps per period for a tenant without a reservation. It is small
// because the window only serves to list the tenant as a holder, and there may be thousands of such
// tenants.
const displaySteps = 8

// newLocalBudget returns a budget that inherits the usage of old, which may be nil. The caller must
// still count the running jobs.
func (bm *budgetMeters) newLocalBudget(spec cell.Budget, old *localBudget) *localBudget {
	b := &localBudget{Budget: spec, slack: budgetSlack{at: bm.now}}
	b.resource, b.settled = spec.Limit.Resource()
	if old != nil && old.shared() == b.shared() {
		b.meter = old.meter
		b.contention = old.contention.Scaled(budget.Load(b.Limit, 1, time.Second) /
			budget.Load(old.Limit, 1, time.Second))
		b.largestUser = old.largestUser
		b.headroom = old.headroom
		b.headroom.flooded, b.headroom.others, b.headroom.skipped = 0, 0, fifoQueue[*member]{}
		if b.Limit.Per > 0 {
			b.throttle = old.throttle
		}

		b.meter.Hold(-bm.unitsTaken(old))
		b.meter.Keep(-b.meter.Kept())
	}

	if !spec.Limit.KeepsReservations() || bm.fifoTenant != nil {
		return b
	}

	b.users = map[cell.TenantID]*budgetUser{}
	if old != nil && spec.Limit.Per > 0 {
		for id, u := range old.users { // order-free: entries are independent
			b.user(id).window = budget.NewWindow(u.window.Starts())
		}
	}

	for id, units := range spec.Reservations.All() {
		u := b.user(cell.TenantID(id))
		u.reserved, b.reserved, b.reservers = units, b.reserved+units, append(b.reservers, u)
		bm.localize(b, u)
	}
	return b
}

// keeps reports whether the budget keeps unused reservations free and tracks its users.
func (b *localBudget) keeps() bool { return b.users != nil }

func (b *localBudget) user(id cell.TenantID) *budgetUser {
	u := b.users[id]
	if u == nil {
		u = &budgetUser{tenant: id}
		b.users[id] = u
	}
	return u
}

// refresh updates the units kept for a tenant, and drops a tenant with no usage or reservation.
func (b *localBudget) refresh(u *budgetUser) {
	kept := max(0, u.local-u.used())
	b.meter.Keep(kept - u.kept)
	u.kept = kept
	if u.reserved == 0 && u.used() == 0 {
		delete(b.users, u.tenant)
	}
}

// hold adds a tenant's running job, or removes it if jobs is -1.
func (b *localBudget) hold(id cell.TenantID, units, jobs int64) {
	b.meter.Hold(units * jobs)
	b.count(id, units, jobs)
}

// count is like hold, for a job that the meter has already counted.
func (b *localBudget) count(id cell.TenantID, units, jobs int64) {
	if b.keeps() {
		u := b.user(id)
		u.taken, u.jobs = u.taken+units*jobs, u.jobs+jobs
		b.refresh(u)
	}
}

// start counts a tenant's job that starts now.
func (b *localBudget) start(now cell.Instant, id cell.TenantID, units int64) {
	b.meter.Start(units)
	switch {
	case b.Limit.Per == 0:
		b.count(id, units, 1)
	case b.keeps():
		b.addUsage(now, id, units)
	}
}

// addUsage counts units of a rate for a tenant of a budget that keeps its reservations.
func (b *localBudget) addUsage(now cell.Instant, id cell.TenantID, units int64) {
	u := b.user(id)
	if u.reserved == 0 {
		now -= now % cell.Instant(b.Limit.Per/displaySteps)
	}
	u.window.Add(now, b.Limit.Per, units)
	b.refresh(u)
}

// localize computes how much of a reservation applies in this cell. While a tenant's classes are in
// two cells, each cell keeps half.
func (bm *budgetMeters) localize(b *localBudget, u *budgetUser) {
	u.local = 0
	open := 0
	for i, part := range [2]int64{u.reserved - u.reserved/2, u.reserved / 2} {
		if t := bm.tenantOf(u.tenant); bm.tree.Tenant(u.tenant) != nil &&
			(t == nil || !t.suspended(i)) {
			u.local, open = u.local+part, open+1
		}
	}
	if open == 0 {
		u.window = budget.Window{} // stop listing a tenant that left or was deleted
	}
	b.refresh(u)
}

// localizeTenant updates the reservations of a tenant that is new to the cell, or whose lane was
// suspended or resumed.
func (bm *budgetMeters) localizeTenant(id cell.TenantID) {
	for _, b := range bm.all {
		bm.forgetBudgetUse(b, id)
		if u := b.users[id]; u != nil {
			bm.localize(b, u)
		}
	}
}

// needs returns the free units that a waiting job requires: its units minus those kept for its
// tenant. It omits a budget whose kept units cover the job, and one that is not shared.
func (bm *budgetMeters) needs(j *job, now cell.Instant) needs {
	all, out := bm.takes(j), needs{}
	for _, n := range all.all() {
		b, most := n.budget, n.budget.Limit.Units-n.budget.reserved
		units := n.units
		if len(b.reservers) > 0 {
			if u := b.users[j.owner.node.ID()]; u != nil {
				most, units = most+u.reserved, units-u.kept
			}
		}
		if !b.shared() || (units <= 0 && b.meter.ReservedRoom(n.units) <= now) {
			continue
		}

		out.list[out.n] = need{budget: b, units: max(1, units), wide: n.units > most}
		out.n++
	}
	return out
}

// allHolders returns a budget's users, in no particular order.
func (bm *budgetMeters) allHolders(b *localBudget) (all []budget.Holder) {
	for _, u := range b.users { // order-free: documented as unordered
		u.window.Expire(bm.now, b.Limit.Per)
		b.refresh(u)
		all = append(all, budget.Holder{Tenant: u.tenant, Units: u.used(), Jobs: u.jobs, Kept: u.kept})
	}
	if b.keeps() || b.contention.Total() == 0 {
		return all
	}

	// A rate with a short period has no window for each tenant, so the period's units are divided
	// as the recent usage was.
	for _, id := range b.contention.Users() {
		units := float64(b.meter.Used()) * b.contention.Used(id) / b.contention.Total()
		all = append(all, budget.Holder{Tenant: id, Units: int64(units + 0.5)})
	}
	return all
}

// nameOldest fills in each holder's longest-running job, among the first leasesSeen leases.
func (bm *budgetMeters) nameOldest(b *localBudget, holders []budget.Holder) {
	if b.Limit.Per > 0 || b.meter.Used() == 0 {
		return
	}

	oldest := make([]*lease, len(holders))
	for _, le := range bm.leases.all[:min(len(bm.leases.all), leasesSeen)] {
		if !le.holds(b) {
			continue
		}
		i := slices.IndexFunc(holders, func(h budget.Holder) bool { return h.Tenant == le.job.owner.node.ID() })
		if i >= 0 && (oldest[i] == nil || compareYoung(le, oldest[i]) > 0) {
			oldest[i] = le
		}
	}

	for i, le := range oldest {
		if le != nil {
			holders[i].Oldest = le.job.ID.String()
		}
	}
}

func (le *lease) holds(b *localBudget) bool {
	return slices.ContainsFunc(le.budgetHolds, func(hold budgetHold) bool {
		return hold.budget == b
	})
}

// forgetBudgetUse removes the name of a tenant that has left or was deleted.
func (bm *budgetMeters) forgetBudgetUse(b *localBudget, id cell.TenantID) {
	if t := bm.tenantOf(id); t == nil || !t.departed() {
		return
	}
	b.contention.Forget(id)
	if b.headroom.lastUser == id {
		b.headroom.lastUser = ""
	}
	if b.largestUser == id {
		b.largestUser = ""
	}
}
