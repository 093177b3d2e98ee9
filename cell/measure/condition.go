package measure

import (
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
)

const (
	// lostSpan is about how far the average of lost slot time reaches back. Attempts that are lost
	// are a failure when over lostMax of it was.
	lostSpan = 30 * time.Second
	lostMax  = 0.15
	// conditionHold is how long recovery and overload outlast their last sign, so that they do not
	// flicker. It is one period where that is shorter.
	conditionHold = time.Minute
	// recoveryHolds bounds a recovery in which jobs go on being late: then it is an overload.
	recoveryHolds = 10
)

// signs is what one round saw of the cell's condition.
type signs struct{ failing, short, moving bool }

// note takes in why a lane is late. What tenants do to themselves says nothing of the cell.
func (s *signs) note(c cause.Cause, slots int64) {
	s.failing = s.failing || c == cause.Fault || c == cause.NoWorker && slots == 0
	s.short = s.short || c == cause.TooFewWorkers || c == cause.Neighbour
	s.moving = s.moving || c == cause.Move
}

// conditions follows the cell's condition from round to round.
type conditions struct {
	failed, short cell.Instant // when it last failed, or was short of slots; 0 once that is over
	losses        int64        // attempts since the last round
	slotTime      cell.SlotTime
	live, lost    float64 // slot-seconds, fading
}

// lostPart returns the part of the recent slot time that was lost.
func (w *conditions) lostPart(total cell.SlotTime, elapsed float64) float64 {
	keep := math.Exp(-elapsed / lostSpan.Seconds())
	w.live = w.live*keep + total.Live - w.slotTime.Live
	w.lost = w.lost*keep + total.Lost - w.slotTime.Lost
	if w.slotTime = total; w.live <= 0 {
		return 0
	}
	return min(1, w.lost/w.live)
}

func (w *conditions) next(now cell.Instant, period time.Duration, s signs, lost float64) Condition {
	failing := s.failing || w.losses > 0 && lost > lostMax
	hold := min(conditionHold, period)
	if w.losses = 0; s.short {
		w.short = now
	}
	if failing {
		w.failed = now
		return Failure
	}
	short, since := w.short != 0 && now.Sub(w.short) < hold, now.Sub(w.failed)
	if w.failed != 0 && (since < hold || short && since < recoveryHolds*hold) {
		return Recovery
	}
	switch w.failed = 0; {
	case short:
		return Overload
	case s.moving:
		return Migration
	default:
		return Normal
	}
}
