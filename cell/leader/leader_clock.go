package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// ClockOffsets relates the cell's time to the machine's clocks. The cell's time jumps when the wall
// clock is set ahead, and runs slower after it is set back.
type ClockOffsets struct {
	// Origin is the cell's time minus the monotonic time.
	Origin cell.Instant
	// Ahead is the cell's time minus the wall clock's.
	Ahead time.Duration
}

// driftMax is how far leases may drift from monotonic time. Each correction visits all of them.
const driftMax = 100 * time.Millisecond

// SetClock keeps leases, execution timeouts and sessions on monotonic time, and quotas on the wall
// clock. Call it before passing now to Seal, SealAhead or Applied.
func (l *Leader) SetClock(now cell.Instant, c ClockOffsets) {
	drift := c.Origin.Sub(l.core.clock.Origin)
	switch {
	case l.core.clock.Origin == 0:
	case drift.Abs() < driftMax:
		c.Origin = l.core.clock.Origin
	default:
		l.workforce.shiftTimers(drift)
		l.core.last = min(now, l.core.last.Add(max(0, drift))) // a jump is not a stall
	}
	l.core.clock = c
}
