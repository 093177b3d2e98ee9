package replica

import (
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/clock"
	"github.com/fairlead/fairlead/cell/leader"
)

// logClock is the cell's time: the machine's clock, but never behind the log's time.
type logClock struct {
	sync.Mutex
	clock  clock.Clock
	warned bool // the clock was logged as being ahead; owned by the run loop
}

// Now returns the cell's time, which never goes back once the replica has led. While the log is ahead
// of the machine's clock, the cell's time runs slower until they meet.
func (r *Replica) Now() cell.Instant { return r.advanceClock(0) }

// advanceClock advances the cell's time to at least log, and returns it.
func (r *Replica) advanceClock(log cell.Instant) cell.Instant {
	r.time.Lock()
	defer r.time.Unlock()
	return r.advanceClockLocked(log)
}

// rewindClock forgets a fast machine clock that has since been corrected. It is for a replica that
// has never led, whose time is therefore in no entry.
func (r *Replica) rewindClock() {
	r.time.Lock()
	defer r.time.Unlock()
	r.advanceClockLocked(0)
	r.time.clock.Rewind()
}

// syncLeaderClock tells the leader how the cell's time has drifted, and returns that time. The
// caller holds the cell's lock.
func (r *Replica) syncLeaderClock() cell.Instant {
	r.time.Lock()
	now := r.advanceClockLocked(0)
	offsets := leader.ClockOffsets{Origin: r.time.clock.Origin(), Ahead: r.time.clock.Ahead()}
	r.time.Unlock()
	r.lead.SetClock(now, offsets)
	return now
}

func (r *Replica) advanceClockLocked(log cell.Instant) cell.Instant {
	reading := clock.Reading{Wall: cell.InstantOf(r.cfg.Wall()), Steady: time.Since(r.start)}
	if r.cfg.DoubtsClock != nil && r.time.clock.Leaps(reading) {
		reading.Doubted = r.cfg.DoubtsClock()
	}
	now := r.time.clock.Now(reading)
	if log <= now {
		return now
	}
	r.time.clock.Reach(log)
	return log
}

// Ahead returns how far the cell's time is ahead of the machine's clock.
func (r *Replica) Ahead() time.Duration {
	r.time.Lock()
	defer r.time.Unlock()
	return r.time.clock.Ahead()
}

// watchClock logs when the log's time and the machine's clock diverge, and when they meet again.
func (r *Replica) watchClock() {
	r.Now()
	ahead := r.Ahead()
	switch far := ahead > clock.SkewMax; {
	case far && !r.time.warned:
		r.cfg.Logger.Warn("log time is ahead of this machine's clock; it runs a tenth slower until they meet",
			"ahead", ahead.Round(time.Second))
		r.time.warned = true
	case ahead == 0 && r.time.warned:
		r.cfg.Logger.Info("clock has caught up with log time")
		r.time.warned = false
	}
}

// LogTime converts a wall-clock time that a caller gave to the cell's time.
func (r *Replica) LogTime(wall cell.Instant) cell.Instant {
	r.time.Lock()
	defer r.time.Unlock()
	return r.time.clock.Of(wall)
}
