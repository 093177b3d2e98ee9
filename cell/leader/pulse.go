package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// silenceMin is the shortest silence of a busy worker that means anything. The SDKs report every
// three seconds.
const silenceMin = 5 * time.Second

// pulse is how regularly a worker is heard of, as the rounds of the measures see it. It only
// explains waits: leases end by their own clock.
type pulse struct {
	quiet time.Duration // at the last round
	usual time.Duration // the longest silence that the worker has ended
}

// quiet returns for how long a worker that holds jobs has not been heard of. One that does not
// number its calls is no SDK's, and may well say nothing until its job has ended.
func (s *session) quiet(now cell.Instant) time.Duration {
	if s.poll != nil || len(s.held) == 0 || !s.polled || s.pollSeq == 0 {
		return 0
	}
	return now.Sub(s.seen)
}

// silent reports whether a worker seems to have died with its jobs, whose leases have yet to end.
func (s *session) silent(now cell.Instant) bool {
	return s.quiet(now) > min(s.duration/2, max(silenceMin, 2*s.pulse.usual))
}

// silentSlots takes every worker's pulse, and returns the slots of those that are silent.
func (l *Leader) silentSlots(now cell.Instant) (slots int64) {
	for _, s := range l.sessions { // order-free: a sum
		quiet := s.quiet(now)
		if quiet < s.pulse.quiet {
			s.pulse.usual = max(s.pulse.usual, s.pulse.quiet)
		}
		if s.pulse.quiet = quiet; !s.private() && s.silent(now) {
			slots += s.slots
		}
	}
	return slots
}
