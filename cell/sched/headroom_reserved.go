package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/tree"
)

// activeReservations sums the slots that recently active or configured tenants have reserved and
// do not hold.
type activeReservations struct {
	byTenant map[*tree.Tenant[*tenant]]*activeReservation
	expiry   cell.Heap[*activeReservation, expiryOrder]
	unheld   cell.Rate
}

type activeReservation struct {
	node   *tree.Tenant[*tenant]
	unheld cell.Rate
	// active is the tenant's last activity. filed is an earlier value of it that orders the heap,
	// so that a submission does not move the entry.
	active, filed cell.Instant
	at            int32
}

type expiryOrder struct{}

func (expiryOrder) Before(a, b *activeReservation) bool { return a.filed < b.filed }
func (expiryOrder) Index(r *activeReservation) *int32   { return &r.at }

// slots returns the sum in whole slots.
func (x *activeReservations) slots() int64 { return int64((x.unheld + slotRate - 1) / slotRate) }

// unheld returns the part of a tenant's reservation that it does not hold. It is 0 if cost is not
// slot time, because a reservation is then not a number of slots. It is also 0 for a suspended
// lane, such as the copy that a migration leaves in the source for a day.
func (s *Scheduler) unheld(n *tree.Tenant[*tenant], class int) cell.Rate {
	if s.cfg.OverrunMin == 0 {
		return 0
	}
	r := n.Reservation()[class]
	if t := n.Lane(cell.ClassInteractive).Value; t != nil {
		if t.suspended(class) {
			return 0
		}
		r -= cell.Rate(t.taken()[class]) * slotRate
	}
	return max(0, r)
}

// renewReservation records that a tenant has submitted a job or received a new reservation.
func (s *Scheduler) renewReservation(n *tree.Tenant[*tenant]) {
	if n.Reservation() == [2]cell.Rate{} || !s.headroomEnabled() {
		return
	}
	x := &s.headroom.reservations
	r := x.byTenant[n]
	if r == nil {
		r = &activeReservation{node: n, filed: s.now}
		x.byTenant[n], s.headroom.stale = r, true
		x.expiry.Push(r)
		s.recount(r)
	}
	r.active = s.now
}

// updateReservation records that a tenant has taken or freed a slot.
func (s *Scheduler) updateReservation(n *tree.Tenant[*tenant]) {
	if n.Reservation() != [2]cell.Rate{} {
		s.renewReservation(n)
		s.recount(s.headroom.reservations.byTenant[n])
	}
}

// recount updates the sum for one tenant. It does nothing if r is nil.
func (s *Scheduler) recount(r *activeReservation) {
	if r == nil {
		return
	}
	x := &s.headroom.reservations
	before, unheld := x.slots(), s.unheld(r.node, 0)+s.unheld(r.node, 1)
	x.unheld += unheld - r.unheld
	r.unheld = unheld
	s.headroom.stale = s.headroom.stale || x.slots() != before
}

// expireReservations forgets the tenants that have been inactive for too long.
func (s *Scheduler) expireReservations() {
	x, lasts := &s.headroom.reservations, s.holdTime(s.inFleet(s.bulkheads.slots))
	for r := x.expiry.First(); r != nil && lasts > 0; r = x.expiry.First() {
		if end := r.filed.Add(lasts); end > s.now {
			s.headroom.falls = sooner(s.headroom.falls, end)
			return
		}
		// Waiting jobs are no sign of activity, because they may never be able to run.
		if t := r.node.Lane(cell.ClassInteractive).Value; t != nil && t.held > 0 {
			r.active = s.now
		}
		if r.active > r.filed {
			r.filed = r.active
			x.expiry.Fix(r)
			continue
		}
		x.expiry.Remove(r)
		x.unheld -= r.unheld
		delete(x.byTenant, r.node)
	}
}
