package sched

import (
	"errors"
	"fmt"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/tree"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// SetOrganization adds an organization or changes its policy, which also applies to waiting jobs.
// It returns one or more *cell.FieldError if the policy is invalid, does not cover its tenants'
// reservations, or exceeds a class's capacity. It returns a *cell.LimitError if there are too many
// organizations. An error changes nothing.
func (s *Scheduler) SetOrganization(p tenancy.OrganizationPolicy) error {
	s.upkeep.beginCall()
	old, _ := s.tree.Organization(p.Organization)
	before := s.reserved.total
	_, reservation := p.Enforced()
	s.reserved.own(p.Organization, reservation)
	var err error
	if !p.Divided { // rejecting a share would also reject a lower limit that comes with it
		err = s.reserved.check(before, s.cfg)
	}
	if err == nil {
		err = s.tree.SetOrganization(p)
	}

	if err != nil {
		_, reservation = old.Enforced()
		s.reserved.own(p.Organization, reservation)
		return err
	}

	for _, b := range s.budgets.all {
		if b.waitlist.parents[p.Organization].tenants > 0 {
			b.waitlist.setParent(p)
		}
	}
	return nil
}

// SetTenant adds a tenant or changes its policy. It must be called before the tenant's first job. A
// change also applies to waiting jobs: a raised cap takes effect at the next dispatch, a lowered
// cap blocks starts until it is met, and a new shuffle shard replaces the old one.
//
// It returns one or more *cell.FieldError if the policy is invalid, its organization is unknown, or
// its reservations do not fit in the organization or in a class's capacity. It returns a
// *cell.LimitError if Config.LanesMax would be exceeded. An error changes nothing.
func (s *Scheduler) SetTenant(p tenancy.TenantPolicy) error {
	s.upkeep.beginCall()
	var old tenancy.TenantPolicy
	if n := s.tree.Tenant(p.Tenant); n != nil {
		old = n.Policy()
		if old != p {
			s.waitlists.sendAllBack(s.tenantOf(p.Tenant))
		}
	}

	before := s.reserved.total
	s.reserved.tenant(old, -1)
	s.reserved.tenant(p, 1)
	err := s.reserved.check(before, s.cfg)
	var node *tree.Tenant[*tenant]
	if err == nil {
		node, err = s.tree.SetTenant(p, func(cell.Class) *tenant { return nil })
	}

	if err != nil {
		s.reserved.tenant(p, -1)
		s.reserved.tenant(old, 1)
		return err
	}

	s.queues.dropSavings(node, old.Pauses)
	if p.Reservation != old.Reservation {
		s.headroom.renewReservation(node)
		s.headroom.recount(node)
	}

	s.headroom.invalidate()
	s.budgets.localizeTenant(p.Tenant)
	if t := s.tenantOf(p.Tenant); t != nil {
		s.ranks.reshard(t, old.Groups)
		s.queues.applyPauses(t, old.Pauses)
		t.applyCaps(p)
		s.ranks.updateCaps(t)
		s.ranks.takenChanged(t)
		s.stats.notePolicy(t, &old)
	}
	return nil
}

// BoundCapacity sets each class's Bulkhead.Capacity. Existing reservations above it remain. A
// rebuild calls it last, so that a cell that has shrunk still starts.
func (s *Scheduler) BoundCapacity(capacity [2]cell.Rate) {
	for i, c := range capacity {
		s.cfg.Bulkheads[i].Capacity = max(0, c)
	}
}

// reserved sums the reservations of each class, by cell.Class.Index.
type reserved struct {
	organizations map[cell.OrganizationID]*orgReservation // those with a reservation of their own or of a tenant
	total         [2]cell.Rate
}

// orgReservation holds an organization's own reservation and the sum of its tenants'. The larger
// one counts.
type orgReservation struct{ own, tenants [2]cell.Rate }

// own sets an organization's own reservation.
func (res *reserved) own(id cell.OrganizationID, r [2]cell.Rate) {
	res.change(id, func(reservation *orgReservation) { reservation.own = r })
}

// tenant adds a tenant's reservations, or subtracts them if times is -1.
func (res *reserved) tenant(p tenancy.TenantPolicy, times cell.Rate) {
	switch {
	case p.Reservation == [2]cell.Rate{}:
	case p.Organization == "":
		for i, r := range p.Reservation {
			res.total[i] += times * r
		}
	default:
		res.change(p.Organization, func(o *orgReservation) {
			for i, r := range p.Reservation {
				o.tenants[i] += times * r
			}
		})
	}
}

func (res *reserved) change(id cell.OrganizationID, do func(*orgReservation)) {
	reservation := res.organizations[id]
	if reservation == nil {
		reservation = &orgReservation{}
		res.organizations[id] = reservation
	}

	for i := range res.total {
		res.total[i] -= max(reservation.own[i], reservation.tenants[i])
	}

	do(reservation)
	for i := range res.total {
		res.total[i] += max(reservation.own[i], reservation.tenants[i])
	}

	if *reservation == (orgReservation{}) {
		delete(res.organizations, id)
	}
}

// check returns a *cell.FieldError for each class whose reservations have grown and exceed its
// capacity.
func (res *reserved) check(before [2]cell.Rate, cfg Config) error {
	var errs []error
	for i, b := range cfg.Bulkheads {
		if total := res.total[i]; b.Capacity > 0 && total > b.Capacity && total > before[i] {
			errs = append(errs, cell.Invalidf("reservation_"+cell.Classes()[i].String(),
				fmt.Sprintf("reserve %v less, or give the class more slots", total-b.Capacity),
				"would bring the class's reservations to %v, but its "+
					"capacity is %v", total, b.Capacity))
		}
	}
	return errors.Join(errs...)
}
