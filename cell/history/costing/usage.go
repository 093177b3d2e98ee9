// Package costing divides the cost of a cell's slots among its tenants. Start with [Period].
//
// It owns the arithmetic and has no storage. Amounts are integers, and under every rule the
// tenants' parts add up to the total exactly. The rule affects only the shared part.
package costing

import (
	"cmp"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/arith"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// SlotTime is slots multiplied by time, in microseconds.
type SlotTime int64

// SlotHour is one slot for one hour.
const SlotHour = SlotTime(time.Hour / time.Microsecond)

// Hours returns t in slot hours.
func (t SlotTime) Hours() float64 { return float64(t) / float64(SlotHour) }

// Reserve returns the slot time that a reservation provides in d.
func Reserve(rate cell.Rate, d time.Duration) SlotTime {
	return SlotTime(arith.MulDiv(int64(rate), int64(d), int64(time.Second)))
}

// Payer is a tenant with the organization and the plan that it had at the time. The zero value
// stands for cost that no tenant can be given. Field names are stored.
type Payer struct {
	Tenant       cell.TenantID
	Organization cell.OrganizationID
	// Plan is [tenancy.NoPlan] for a tenant without one. It is empty in a record of release 0.18 or
	// earlier, which has no generation either.
	Plan tenancy.PlanID
	// Generation tells the tenants of one id apart, and is higher for each later one. It is
	// [tenancy.TenantPolicy.PredecessorEpoch].
	Generation cell.Epoch
}

// Compare orders payers by tenant, generation, plan and organization.
func (p Payer) Compare(q Payer) int {
	if p.Tenant != q.Tenant {
		return cmp.Compare(p.Tenant, q.Tenant)
	}
	return cmp.Or(cmp.Compare(p.Generation, q.Generation), cmp.Compare(p.Plan, q.Plan),
		cmp.Compare(p.Organization, q.Organization))
}

// Usage is one lane's usage in one hour under one payer. A lane can have several such rows, so add
// them up before comparing two columns. Only Moved can be negative. Field names are stored.
type Usage struct {
	Payer Payer
	Class cell.Class

	Direct      SlotTime // of attempts that ended their job
	Retried     SlotTime // of attempts after which the job had to run again
	Reservation SlotTime // used or not
	Jobs        int64    // that started for the first time
	OnTime      int64    // those of them that met the objective

	// Running is the time of attempts that had not ended when the record was written. Reports count
	// it as direct.
	Running SlotTime
	// Moved is the time that attempts had run elsewhere when they arrived, less the time that
	// attempts had run when they left. See [FollowMoves].
	Moved SlotTime
}

// Used returns the time of all attempts, ended or not.
func (u *Usage) Used() SlotTime { return u.Direct + u.Retried + u.Running }

// Settled reports whether the row has anything besides Running and Moved.
func (u *Usage) Settled() bool { return u.Direct+u.Retried+u.Reservation > 0 || u.Jobs > 0 }

// Hour is a cell's capacity and usage in one hour. Field names are stored.
type Hour struct {
	Capacity SlotTime      // of the workers that were connected
	Recorded time.Duration // for how much of the hour both jobs and slots are known
	Lanes    []*Usage
}

// Slots returns the slot time to price. Jobs can be known for a time in which slots are not.
func (h *Hour) Slots() SlotTime {
	var used SlotTime
	for _, u := range h.Lanes {
		used += u.Used()
	}
	return max(used, h.Capacity)
}

// Period adds up hours. The zero value is empty.
type Period struct {
	// ByUnit is set if reservations are not in slot time. They then only weigh RuleReservation.
	ByUnit bool

	Total    SlotTime
	Recorded time.Duration

	shared   SlotTime
	accounts map[Payer]*account
}

type account struct {
	direct, retried, reserved, reservation SlotTime
	jobs, onTime                           int64
}

// Add adds an hour. Its idle slot time is charged first to unused reservations, and the rest is
// shared. A reservation that others borrowed was not idle, so only the borrowers pay for it.
func (p *Period) Add(h *Hour) {
	var used, unusedSum SlotTime
	unused := make([]int64, len(h.Lanes))
	if !p.ByUnit {
		unused = unusedReservations(h.Lanes)
	}
	for i, u := range h.Lanes {
		used += u.Used()
		unusedSum += SlotTime(unused[i])
	}

	idle := max(0, h.Capacity-used) // jobs can be known for a time in which slots are not
	reserved := min(idle, unusedSum)
	for i, part := range split(int64(reserved), unused) {
		u := h.Lanes[i]
		if !u.Settled() && u.Running == 0 {
			continue
		}

		a := p.account(u.Payer)
		a.direct += u.Direct + u.Running
		a.retried += u.Retried
		a.reserved += SlotTime(part)
		a.reservation += u.Reservation
		a.jobs += u.Jobs
		a.onTime += u.OnTime
	}

	p.shared += idle - reserved
	p.Total += used + idle
	p.Recorded += h.Recorded
}

// unusedReservations returns each row's part of its lane's unused reservation. A lane has a row for
// each plan, organization and cell that it had in the hour, and an attempt in one of them may have
// used the reservation in another.
func unusedReservations(rows []*Usage) []int64 {
	type holder struct {
		lane       cell.Lane
		generation cell.Epoch
	}
	unused := make([]int64, len(rows))
	spare := map[holder][]int{} // the rows that reserved more than they used
	for i, u := range rows {
		if u.Reservation > u.Used() {
			key := holder{u.lane(), u.Payer.Generation}
			unused[i], spare[key] = int64(u.Reservation-u.Used()), append(spare[key], i)
		}
	}

	excess := map[holder]int64{}
	for _, u := range rows {
		key := holder{u.lane(), u.Payer.Generation}
		if u.Used() > u.Reservation && spare[key] != nil {
			excess[key] += int64(u.Used() - u.Reservation)
		}
	}

	for key, used := range excess { // order-free: each has its own rows
		var weights []int64
		left := -used
		for _, i := range spare[key] {
			weights, left = append(weights, unused[i]), left+unused[i]
		}
		for n, part := range split(max(0, left), weights) {
			unused[spare[key][n]] = part
		}
	}
	return unused
}

func (p *Period) account(payer Payer) *account {
	a := p.accounts[payer]
	if a == nil {
		if p.accounts == nil {
			p.accounts = map[Payer]*account{}
		}
		a = &account{}
		// The names may be parts of a large string, which the period must not keep alive.
		payer.Tenant = cell.TenantID(strings.Clone(string(payer.Tenant)))
		payer.Organization = cell.OrganizationID(strings.Clone(string(payer.Organization)))
		payer.Plan = tenancy.PlanID(strings.Clone(string(payer.Plan)))
		p.accounts[payer] = a
	}
	return a
}
