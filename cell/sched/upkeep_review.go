package sched

import (
	"maps"
	"slices"

	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sched/stall"
)

// review recomputes the ranks that each worker pool receives, if anything has changed.
func (up *upkeep) review() {
	k := up.headroom
	up.updateCrowding()
	several := up.tree.Len() > 1 || up.shared.contested
	flooded := several && int64(up.waiting-k.paused-up.stalls.waiting) > up.bulkheads.slots
	if several != k.several || flooded != k.flooded {
		k.several, k.flooded, k.stale = several, flooded, true
	}
	if !k.stale && (k.falls == 0 || up.now < k.falls) || !up.headroomEnabled() {
		return
	}
	k.stale, k.falls = false, 0
	up.headroom.expireReservations()
	free, unclaimed := int64(0), up.bulkheads.used[0]+up.bulkheads.used[1]
	for c := range up.livePools {
		c.refuses, c.kept = 0, [heldRanks]int64{}
		c.bulkheadFull = false
		free += c.slots - c.absent - c.occupied.busy
		unclaimed -= c.held
	}
	for _, d := range k.demands {
		d.mean = d.load.Slots(up.now, d.began, up.headroomSettings())
		d.healthyMean = d.healthy.Slots(up.now, d.began, up.headroomSettings())
	}
	for _, d := range k.demands {
		up.headroom.reviewDemand(d)
		up.limiter.reviewBulkhead(d)
	}
	up.limiter.openUnlimited()
	if unclaimed > 0 && free == 1 && several {
		up.headroom.holdAfterElection()
	}
	up.updateCrowding() // again, because it depends on the new limits
}

// updateCrowding recomputes the crowding, including other cells' use of the same workers.
func (up *upkeep) updateCrowding() {
	k := up.headroom
	backlogs, large := k.backlogs+up.backlogsAway(), int64(0)
	if backlogs > 0 {
		for c := range up.livePools {
			large += c.occupied.large + c.away.Large
		}
	}

	now := headroom.CrowdingOf(backlogs, large, max(1, up.bulkheads.slots))
	if now != headroom.Uncrowded && up.headroom.refusesBulk() &&
		up.headroom.describeCrowd(backlogs).Starves() {
		now = headroom.Uncrowded
	}
	if now == k.crowding {
		return
	}

	k.crowding = now
	up.reclassifyOperations()
}

// reclassifyOperations reclassifies the queues of every operation.
func (up *upkeep) reclassifyOperations() {
	for _, name := range slices.Sorted(maps.Keys(up.offers.operations)) {
		up.ranks.reclassifyAll(up.offers.operations[name])
	}
	up.catchUp() // at once, because no poll would be woken for a job that a later call releases
}

// limitIfFull limits a stalled operation that has waiting jobs if a pool's bulkhead is full, and
// reports whether that is so.
func (up *upkeep) limitIfFull(op *operation, c *workerPool) bool {
	if op.stall.state == stall.Healthy || op.stall.queued == 0 || c == nil {
		return false
	}

	up.review()
	if !c.bulkheadFull {
		return false
	}
	op.stall.Limit(up.now)
	up.limiter.applyStall(op)
	return true
}
