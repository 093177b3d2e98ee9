package costing

import "github.com/fairlead/fairlead/cell"

// FollowMoves corrects all cells' records of one hour for the attempts that moved between them.
//
// Suppose that an attempt runs for 40 minutes in cell-a, and then moves to cell-b. All of its time
// is cell-b's usage, so the 40 minutes of capacity move too. Otherwise cell-a would bill them again
// as idle time.
//
// Only what one cell has lost can another gain. A lease from a backup brings no capacity, and its
// time before the restore is not billed as running.
func FollowMoves(cells []*Hour) {
	arrivals := map[cell.Lane][]*arrival{}
	for _, h := range cells {
		for _, u := range h.Lanes {
			if u.Moved > 0 {
				arrivals[u.lane()] = append(arrivals[u.lane()], &arrival{h, u, u.Moved})
			}
		}
	}
	if len(arrivals) == 0 {
		return
	}

	for _, h := range cells {
		for _, u := range h.Lanes {
			if u.Moved < 0 {
				transfer(h, -u.Moved, arrivals[u.lane()])
			}
		}
	}

	// A source that was lost, or whose record is older, still has the attempts as running.
	for _, h := range cells {
		for _, u := range h.Lanes {
			if u.Running > 0 && u.Moved <= 0 {
				u.Running -= transfer(h, u.Running, arrivals[u.lane()])
			}
		}
	}

	for _, all := range arrivals { // order-free: each has its own row
		for _, a := range all {
			a.usage.Running = max(0, a.usage.Running-a.left)
		}
	}
}

// FollowDepartures is [FollowMoves] for a report on one cell, which lacks the other cells' records.
func FollowDepartures(h *Hour) {
	for _, u := range h.Lanes {
		h.Capacity += min(0, u.Moved)
	}
	FollowMoves([]*Hour{h})
}

// arrival is time that attempts brought into a cell.
type arrival struct {
	hour  *Hour
	usage *Usage
	left  SlotTime // not yet found in another cell
}

// transfer moves up to limit of a cell's capacity to the other cells' arrivals, and returns the
// amount.
func transfer(from *Hour, limit SlotTime, arrivals []*arrival) (moved SlotTime) {
	for _, a := range arrivals {
		if a.hour != from {
			part := min(a.left, limit-moved)
			a.left, a.hour.Capacity, moved = a.left-part, a.hour.Capacity+part, moved+part
		}
	}
	from.Capacity -= moved
	return moved
}

func (u *Usage) lane() cell.Lane { return cell.Lane{Tenant: u.Payer.Tenant, Class: u.Class} }
