package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sched/stall"
)

// crowdedOut reports whether a class's jobs are refused in an offer set only because a fan-out of
// the other class has borrowed its slots; see headroom/fanout.go. The class is not idle then.
func (hs *headroomState) crowdedOut(owner cell.Class, set drr.SetID) bool {
	pool := &hs.offers.sets[set].pools[bothClasses]
	if pool.refusedRanks == 0 || hs.turns.Waiting(owner, set) == 0 {
		return false
	}

	borrower := cell.Classes()[1-owner.Index()]
	highest := pool.highestByHeadroom()
	admitted := int64(hs.turns.Waiting(borrower, rotation(set, highest)))
	if !headroom.IsFanOut(admitted, pool.slots-pool.absent) {
		return false
	}

	afterReturn := hs.highestAfterReturn(borrower.Index(), set)
	if afterReturn <= highest {
		return false
	}

	hs.rotations.openRank(set, afterReturn)
	return hs.turns.Waiting(owner, rotation(set, afterReturn)) > 0
}

// highestAfterReturn returns the highest rank that an offer set's workers for both classes would
// admit if a class, which is given by its index, had no more than its share.
func (hs *headroomState) highestAfterReturn(borrower int, set drr.SetID) headroom.Rank {
	beyondShare := max(0, hs.bulkheads.taken(borrower)-hs.bulkheads.nominal[borrower])

	highest := headroom.Bulk
	for _, d := range hs.demands {
		if d.workers.both>>set&1 == 0 {
			continue
		}

		var leases, ofBorrower int64
		all := stall.Pool{Healthy: d.protected()}
		hs.eachWorkerPool(d.workers, func(_ drr.SetID, pool *workerPool) {
			leases += pool.taken()
			ofBorrower += pool.byClass[borrower] + pool.away.Leases[borrower]
			all.Slots += pool.slots - pool.absent
			all.Taken += pool.occupied.stalled + pool.away.Stalled
		})

		// Workers for other operations raise the class's share, but not its part of these slots.
		beyondPart := ofBorrower - hs.bulkheads.shareOf(borrower, all.Slots)
		borrowed := max(min(beyondShare, ofBorrower), beyondPart)

		use := hs.useOfWorkers(d.workers)
		highest = min(highest, d.Limits.Admits(use.AfterReturn(leases, borrowed)))
		if all.FanOutNearsLimit(ofBorrower, use) {
			highest = min(highest, headroom.Burst)
		}
	}
	return highest
}

// passesFanOut reports whether a class that must return slots may still start a job of rank Short.
// A reserved slot is not borrowed. Short jobs return theirs at once, unless they are the fan-out.
func (hs *headroomState) passesFanOut(borrower cell.Class, set drr.SetID) bool {
	i := borrower.Index()
	if !hs.lending.crowdedOut(1-i, set) || !hs.bulkheads.mayTake(i, true) {
		return false
	}

	hs.rotations.openRank(set, headroom.Short)
	if _, reserved := hs.reservedTurn(borrower, set); reserved {
		return true
	}

	pool := &hs.offers.sets[set].pools[bothClasses]
	short := int64(hs.turns.Waiting(borrower, rotation(set, headroom.Short)))
	return short > 0 && !headroom.IsFanOut(short, pool.slots-pool.absent)
}
