package copies

import (
	"cmp"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/history/hours"
)

// SharedPool is the key in [Usage.Pools] of the cells that had only shared workers.
const SharedPool cell.ID = ""

// Usage is the sum of all cells' records of a period.
type Usage struct {
	// Pools has a period for each set of tenants that divide idle time: those of [SharedPool], and
	// those of each other cell.
	Pools map[cell.ID]*costing.Period
	Cells map[cell.ID]*Coverage
}

// Coverage says what a report has of one cell.
type Coverage struct {
	// Copies are the best copies of all its hours, also outside the period, the oldest first.
	Copies []Copy

	// The other fields cover the period.
	First    cell.Instant // 0 without any recorded time
	Recorded time.Duration
	Slots    costing.SlotTime
	Pool     cell.ID // that of its last hour
	OwnPool  bool    // some hour was not in SharedPool
}

// End returns when the cell's records end, or 0 if it has none.
func (c *Coverage) End() cell.Instant {
	if len(c.Copies) == 0 {
		return 0
	}
	return c.Copies[len(c.Copies)-1].until()
}

// Lost returns the part of a period between the cell's last record and its abandonment, if there is
// one. [Missing] overlooks it while it is short, but jobs may have finished in it.
func (c *Coverage) Lost(life Life, period Span) (Span, bool) {
	var last cell.Instant
	if life.Created < life.Abandoned {
		last = life.Created
	}
	for _, held := range c.Copies {
		if held.Begin < life.Abandoned { // later ones are of a rebuilt cell
			last = max(last, held.until())
		}
	}

	lost := Span{max(last, period.From), min(life.Abandoned, period.To)}
	return lost, last != 0 && lost.From < lost.To
}

// until returns the end of the part of its hour that the copy covers.
func (c Copy) until() cell.Instant { return min(c.End, c.Hour.Add(time.Hour)) }

// Span is the time from From until To.
type Span struct{ From, To cell.Instant }

func (s Span) overlap(other Span) time.Duration {
	return max(0, min(s.To, other.To).Sub(max(s.From, other.From)))
}

// Life is what the control plane knows of a cell's past.
type Life struct {
	// Created is 0 for a deleted cell.
	Created cell.Instant
	// Restored is the time of the control plane's last restore, and Abandoned the time at which a
	// cell of this name was last given up as lost. Either may be 0.
	Restored, Abandoned cell.Instant
}

// Missing returns the ranges of whole hours in which more than [hours.GapMax] of the span's records
// are lost. The copies are those of [Coverage.Copies]. Time without records is not lost if a copy
// shows that the cell was down or had not started yet.
func Missing(all []Copy, life Life, span Span) (missing []Span) {
	known := map[cell.Instant]time.Duration{}
	for i, c := range all {
		known[c.Hour] += c.Recorded + c.Down

		var previous cell.Instant
		if i > 0 {
			previous = all[i-1].until()
		}
		idle := c.idleBefore(previous, life)
		idle = Span{max(idle.From, span.From), min(idle.To, span.To)}
		for hour := hours.Start(idle.From); hour < idle.To; hour = hour.Add(time.Hour) {
			known[hour] += idle.overlap(Span{hour, hour.Add(time.Hour)})
		}
	}

	for hour := hours.Start(span.From); hour < span.To; hour = hour.Add(time.Hour) {
		whole := Span{hour, hour.Add(time.Hour)}
		if span.overlap(whole)-known[hour] <= hours.GapMax {
			continue
		}

		if last := len(missing) - 1; last >= 0 && missing[last].To == hour {
			missing[last].To = whole.To
		} else {
			missing = append(missing, whole)
		}
	}
	return missing
}

// idleBefore returns the time before c in which the cell had nothing to record. previous is the end
// of the copy before c, or 0.
func (c Copy) idleBefore(previous cell.Instant, life Life) Span {
	// A log also begins when a cell has lost all its disks. Records since the cell's creation show
	// that. A deleted cell's creation is unknown, and its name may have been used several times.
	ranBefore := life.Created != 0 && previous > life.Created
	if c.Opens && !ranBefore {
		// An earlier cell of this name may have run until a restore or an abandonment, but no longer.
		existed, ended := cmp.Or(previous, life.Created), previous
		for _, at := range [...]cell.Instant{life.Restored, life.Abandoned} {
			if existed != 0 && existed < at && at <= c.End {
				ended = max(ended, at)
			}
		}
		return Span{ended, c.Begin}
	}

	switch {
	case c.Legacy: // an outage and a loss look the same, and outages are far more common
		return Span{previous, c.until()}
	case c.DownSince != 0:
		return Span{c.DownSince, c.Hour}
	}
	return Span{}
}
