package sched

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sharing"
)

// Status returns the scheduler's part of the cell's status.
func (x Sharing) Status() *sharing.Status {
	s := x.s
	s.observe()

	interactive, batch := s.cfg.Bulkheads[0].NominalParts, s.cfg.Bulkheads[1].NominalParts
	status := &sharing.Status{
		HasTenants: s.tree.Len() > 0, ReservedIdle: s.headroom.reservations.slots(),
		BatchShare:  float64(batch) / float64(interactive+batch),
		StartWithin: s.startWithin(), KeepFor: s.cfg.KeepFor,
		Organizations: s.largestOrganizations(),
	}

	for set, pool := range s.sharedPools {
		c := pool.workers
		if c.slots == 0 {
			continue
		}
		status.Uses = append(status.Uses, sharing.Use{
			Pool: pool.id, Slots: c.slots - pool.extra, Leases: pool.leases(),
			Long: pool.long(), Flooding: c.flooding, Backlogs: s.headroom.waiting[set],
		})
		for i, class := range cell.Classes() {
			if c.takes(i) && s.offers.opening>>set&1 == 0 {
				status.Bids = s.appendBids(status.Bids, set, class)
			}
		}
	}

	for _, d := range s.headroom.demands {
		status.Demands = mergeDemand(status.Demands, s.exportDemand(d))
	}
	return status
}

// largestOrganizations returns the organizations that hold the most slots.
func (s *Scheduler) largestOrganizations() (list []sharing.Organization) {
	for id, use := range s.headroom.organizations { // order-free: the list is sorted
		list = append(list, sharing.Organization{ID: id, Held: use.held, Floods: use.floods})
	}

	slices.SortFunc(list, func(a, b sharing.Organization) int {
		return cmp.Or(cmp.Compare(b.Held, a.Held), cmp.Compare(a.ID, b.ID))
	})
	return list[:min(len(list), sharing.OrganizationsMax)]
}

// long returns the slots with long jobs that other cells should count.
func (p *sharedPool) long() int64 { return max(0, p.workers.longs[quick]-p.extra) }

// leases returns the leases that other cells should count. The classes of the extra ones are unknown.
func (p *sharedPool) leases() [2]int64 {
	c := p.workers
	counted := max(0, c.held-p.extra)
	interactive := c.byClass[0] * counted / max(1, c.held)
	return [2]int64{interactive, counted - interactive}
}

// exportDemand describes the shared part of a demand. It has no pools if there is none.
func (s *Scheduler) exportDemand(d *demand) sharing.Demand {
	out := sharing.Demand{Load: s.loadOf(d), FloodReleases: d.floodReleases}
	var long int64
	for set, pool := range s.sharedPools {
		if (d.who.both|d.who.one)>>set&1 == 1 {
			out.Pools = append(out.Pools, pool.id)
			long += pool.long() + pool.workers.away.Long
		}
	}
	slices.Sort(out.Pools)

	out.LongMax[quick] = sharing.Unlimited
	for tier, closed := range d.closed() {
		out.LongMax[tier+1] = out.LongMax[tier]
		if closed > 0 {
			out.LongMax[tier+1] = min(out.LongMax[tier], long+d.free-closed)
		}
	}

	lasts := s.holdTime(d.held.Slots)
	for l := range d.needs {
		out.Tallies[l] = sharing.Tally{
			Tally: d.needs[l].Tally(), Need: d.fleet.Slots[l],
			Recent: d.at[l] != 0 && s.now < d.at[l].Add(lasts),
		}
	}
	return out
}

// mergeDemand adds a demand to a list. Demands that differ only in workers that are not shared count
// as one.
func mergeDemand(list []sharing.Demand, d sharing.Demand) []sharing.Demand {
	if len(d.Pools) == 0 {
		return list
	}
	at := slices.IndexFunc(list, func(x sharing.Demand) bool { return slices.Equal(x.Pools, d.Pools) })
	if at < 0 {
		return append(list, d)
	}

	sum := &list[at]
	sum.Load += d.Load
	sum.FloodReleases += d.FloodReleases
	for l, most := range d.LongMax {
		sum.LongMax[l] = min(sum.LongMax[l], most)
	}
	for l, t := range sum.Tallies {
		other := d.Tallies[l]
		sum.Tallies[l] = sharing.Tally{
			Tally: t.Plus(other.Tally), Need: max(t.Need, other.Need), Recent: t.Recent || other.Recent,
		}
	}
	return list
}
