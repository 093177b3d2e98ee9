package sched

import "github.com/fairlead/fairlead/cell/sched/drr"

// sharedPools yields the pools of shared workers with their offer sets.
func (co *core) sharedPools(yield func(drr.SetID, *sharedPool) bool) {
	for sets := co.shared.sets; sets != 0; sets &= sets - 1 {
		if !yield(first(sets), &co.offers.sets[first(sets)].shared) {
			return
		}
	}
}

// backlogsAway returns the number of other cells' backlogs. A backlog may wait for several pools,
// so their counts are not added up.
func (co *core) backlogsAway() (backlogs int64) {
	for _, pool := range co.sharedPools {
		away := &pool.workers.away.Backlogs
		backlogs = max(backlogs, away.Bursts+away.Floods)
	}
	return backlogs
}

func (co *core) slotsAway() int64 { return co.bulkheads.away[0] + co.bulkheads.away[1] }

func (co *core) slotsAwayIn(sets uint64) (slots int64) {
	for sets &= co.shared.sets; sets != 0; sets &= sets - 1 {
		away := &co.offers.sets[first(sets)].shared.workers.away
		slots += away.Leases[0] + away.Leases[1]
	}
	return slots
}

// auctioned reports whether a gateway has chosen the class for a request's slot.
func (co *core) auctioned(ask Ask) bool {
	return co.shared.contested && co.shared.sets>>ask.Offer&1 == 1 && !ask.Prefetch
}
