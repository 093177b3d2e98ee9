package sched

import (
	"cmp"
	"slices"
)

// An operation's first job counts as short, and so may take any slot. Each cell has its own first
// job, though. A fan-out of a new operation in four cells would take three reserved slots after
// the first cell had filled the others. Cells that share workers therefore withhold that rank while
// only reserved slots are free on workers that offer the operation.

// reviewUntried must be called after the demands have been reviewed.
func (up *upkeep) reviewUntried() {
	var barred uint64
	for _, d := range up.headroom.demands {
		if up.shared.contested && d.onlyReservedFree {
			barred |= d.workers.both | d.workers.one
		}
	}

	changed := barred != up.ranks.untriedBarred
	up.ranks.untriedBarred = barred
	if !changed || !up.ranks.untriedQueued {
		return
	}

	var untried []*operation
	for _, op := range up.offers.operations { // order-free: the list is sorted
		if !op.tried && len(op.queues) > 0 {
			untried = append(untried, op)
		}
	}
	slices.SortFunc(untried, func(a, b *operation) int { return cmp.Compare(a.name, b.name) })
	up.ranks.untriedQueued = len(untried) > 0

	for _, op := range untried {
		up.ranks.reclassifyAll(op)
	}
	up.catchUp()
}
