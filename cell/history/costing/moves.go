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
	stays := staysOf(cells)
	arrivals := map[cell.Lane][]*stay{}
	for _, s := range stays {
		if s.moved > 0 {
			s.left = s.moved
			arrivals[s.lane] = append(arrivals[s.lane], s)
		}
	}

	for _, s := range stays {
		if s.moved < 0 {
			transfer(s.hour, -s.moved, arrivals[s.lane])
		}
	}

	// A source that was lost, or whose record is older, still has the attempts as running.
	for _, s := range stays {
		if s.moved <= 0 {
			s.reduceRunning(transfer(s.hour, s.running, arrivals[s.lane]))
		}
	}

	for _, s := range stays {
		s.reduceRunning(s.left)
	}
}

// FollowDepartures is [FollowMoves] for a report on one cell, which lacks the other cells' records.
func FollowDepartures(h *Hour) {
	for _, s := range staysOf([]*Hour{h}) {
		h.Capacity += min(0, s.moved)
	}
	FollowMoves([]*Hour{h})
}

// stay adds up a lane's rows in one cell. An attempt may arrive, run and leave in different rows.
type stay struct {
	hour           *Hour
	lane           cell.Lane
	rows           []*Usage
	moved, running SlotTime
	left           SlotTime // time that attempts brought, and that is not yet found in another cell
}

// staysOf returns the stays of the lanes whose attempts have moved.
func staysOf(cells []*Hour) (stays []*stay) {
	moved := map[cell.Lane]bool{}
	for _, h := range cells {
		for _, u := range h.Lanes {
			if u.Moved != 0 {
				moved[u.lane()] = true
			}
		}
	}

	for _, h := range cells {
		byLane := map[cell.Lane]*stay{}
		for _, u := range h.Lanes {
			if !moved[u.lane()] {
				continue
			}

			s := byLane[u.lane()]
			if s == nil {
				s = &stay{hour: h, lane: u.lane()}
				byLane[s.lane], stays = s, append(stays, s)
			}
			s.rows, s.moved, s.running = append(s.rows, u), s.moved+u.Moved, s.running+u.Running
		}
	}
	return stays
}

// reduceRunning takes up to limit from the rows' running time.
func (s *stay) reduceRunning(limit SlotTime) {
	for _, u := range s.rows {
		part := min(u.Running, limit)
		u.Running, s.running, limit = u.Running-part, s.running-part, limit-part
	}
}

// transfer moves up to limit of a cell's capacity to the other cells' arrivals, and returns the
// amount.
func transfer(from *Hour, limit SlotTime, arrivals []*stay) (moved SlotTime) {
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
