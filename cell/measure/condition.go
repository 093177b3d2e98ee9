package measure

import (
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
)

const (
	// lostSpan is the time constant of the average of lost slot time. Lost attempts count as a
	// failure when the lost fraction exceeds lostMax.
	lostSpan = 30 * time.Second
	lostMax  = 0.15
	// lossesCalm is how long no slots must be lost for a fault to have ended.
	lossesCalm = 10 * time.Second
	// conditionHold is how long recovery and overload outlast their last sign, to avoid flapping. A
	// shorter SLO period replaces it.
	conditionHold = time.Minute
	// recoveryHolds limits a recovery, in multiples of the hold. If jobs are still late, it becomes
	// an overload.
	recoveryHolds = 10
)

// signs holds one round's evidence about the cell's condition.
type signs struct{ failing, short, moving bool }

// note records why a lane is late. Delays that a tenant causes itself are ignored.
func (s *signs) note(c cause.Reason, slots int64) {
	s.failing = s.failing || c == cause.Fault || (c == cause.NoWorker && slots == 0)
	s.short = s.short || c == cause.TooFewWorkers || c == cause.Neighbour
	s.moving = s.moving || c == cause.Move
}

// conditions follows the cell's condition from round to round.
type conditions struct {
	failed, short cell.Instant // time of the last failure and slot shortage; 0 once over
	losses        int64        // attempts since the last round
	lastLoss      cell.Instant // the last round in which slots were being lost
	slotTime      cell.SlotTime
	lostIn        map[cell.Operation]bool // the operations with recent lost attempts
	live, lost    float64                 // slot-seconds, with exponential decay
}

// losing reports whether slots are still being lost, which the average suggests for up to a minute
// longer. Call it before lostPart.
func (c *conditions) losing(now cell.Instant, s *CellSample) bool {
	const noise = lostMax / 3 // slots are briefly empty between jobs

	live, lost := s.SlotTime.Live-c.slotTime.Live, s.SlotTime.Lost-c.slotTime.Lost
	if s.Silent > 0 || lost > noise*live {
		c.lastLoss = now
	}
	return now.Sub(c.lastLoss) < lossesCalm
}

// lostPart returns the part of the recent slot time that was lost.
func (c *conditions) lostPart(total cell.SlotTime, elapsed float64) float64 {
	keep := math.Exp(-elapsed / lostSpan.Seconds())
	c.live = c.live*keep + total.Live - c.slotTime.Live
	c.lost = c.lost*keep + total.Lost - c.slotTime.Lost
	c.slotTime = total
	if c.live <= 0 {
		return 0
	}
	return min(1, c.lost/c.live)
}

func (c *conditions) next(now cell.Instant, period time.Duration, s signs, lost float64) Condition {
	failing := s.failing || (c.losses > 0 && lost > lostMax)
	hold := min(conditionHold, period)
	c.losses = 0
	if now.Sub(c.lastLoss) > 2*lostSpan {
		clear(c.lostIn)
	}
	if s.short {
		c.short = now
	}

	if failing {
		c.failed = now
		return Failure
	}

	short, since := c.short != 0 && now.Sub(c.short) < hold, now.Sub(c.failed)
	if c.failed != 0 && (since < hold || (short && since < recoveryHolds*hold)) {
		return Recovery
	}

	c.failed = 0
	switch {
	case short:
		return Overload
	case s.moving:
		return Migration
	default:
		return Normal
	}
}
