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
	drift := c.Origin.Sub(l.clock.Origin)
	switch {
	case l.clock.Origin == 0:
	case drift.Abs() < driftMax:
		c.Origin = l.clock.Origin
	default:
		l.shiftTimers(drift)
		l.last = min(now, l.last.Add(max(0, drift))) // a jump is not a stall
	}
	l.clock = c
}

// shiftTimers moves the instants from which leases and sessions are timed. That keeps the order of
// the leases' heap.
func (l *Leader) shiftTimers(d time.Duration) {
	shift := func(instants ...*cell.Instant) {
		for _, at := range instants {
			if *at != 0 && *at != never {
				*at = at.Add(d)
			}
		}
	}
	shift(&l.massLoss, &l.probations.due, &l.probations.tolerance.until)
	for _, p := range l.probations.all {
		shift(&p.renewed, &p.firmAt)
		for i := range p.excused {
			shift(&p.excused[i].at)
		}
		for i := range p.casualties {
			shift(&p.casualties[i].at)
		}
	}
	for _, le := range l.leases.heap {
		shift(&le.granted, &le.adopted, &le.expires, &le.clock.from, &le.clock.failsAt)
	}
	for _, s := range l.sessions { // order-free: each is independent
		shift(&s.seen, &s.trialBegan, &s.born, &s.asked, &s.mourned)
		for i := range s.hung {
			shift(&s.hung[i].seen)
		}
	}
}
