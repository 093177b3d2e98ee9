package auction

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sharing"
)

// A cell shows a new bid to one gateway first. Suppose that two gateways have 8 idle slots each, of
// which 2 in all are reserved, and a fan-out begins in two cells at once. Each gateway would give
// its 8 slots to one cell, because it takes the other's for idle. Each therefore keeps its part of
// the reserved slots until the cells have reported what the other has done.

// newsSpreads is how long a new bid waits for those reports.
const newsSpreads = 2 * TickEvery

// risksReservation reports whether a long job would take this gateway's part of the reserved slots,
// on figures that may be outdated. [Board.spare] has a margin for the jobs of floods.
func (d *division) risksReservation(want request) bool {
	b, t := want.bid, d.total
	if b.Short || b.Priority == sharing.Reserved || want.rank == headroom.Bulk {
		return false
	}

	isNew := d.now.Sub(b.since) < newsSpreads
	mayRace := len(t.tenanted) > 1 && d.pool.listed < t.Slots
	if !isNew || !mayRace {
		return false
	}

	held := min(t.reservedIdle-t.ReservedIdleApart, t.Slots/2) // as in [headroom.Headroom.Review]
	part := (held*d.pool.listed + t.Slots - 1) / t.Slots
	return t.vacant > 0 && t.vacant <= part
}

// reportedFree returns how many slots of its pool a bid may take before the cells report again.
//
// When a reserved job ends, its worker can offer the slot before the job's cell has reported the
// slot as reserved and idle. Another cell's long job would then keep it. While other cells have
// reservations, such a job therefore takes only a slot that the statuses show as free.
func (b *Board) reportedFree(now cell.Instant, x *bid) int64 {
	t := x.total
	if t.Long == 0 || x.Short || x.Priority == sharing.Reserved {
		return headroom.Unlimited
	}

	silently := func(other *source) bool { return other.reservesSilently(now, x.source, x.Pool) }
	own := x.source.status.Reserved - x.source.status.Use(x.Pool).ReservedApart
	reservedElsewhere := t.reserved-t.ReservedApart > own || slices.ContainsFunc(b.sources, silently)
	if !reservedElsewhere {
		return headroom.Unlimited
	}
	return t.Slots - t.Long - t.flights.starting(now, nil).Busy
}
