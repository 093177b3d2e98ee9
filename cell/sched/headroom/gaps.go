package headroom

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Gaps measures the time between recent events. The zero value has seen none.
type Gaps struct {
	last         cell.Instant
	sum, squares float64 // decaying sums, in seconds
}

// Observe records an event.
func (g *Gaps) Observe(now cell.Instant) {
	if g.last != 0 {
		gap := now.Sub(g.last).Seconds()
		g.sum += gap - g.sum/memory
		g.squares += gap*gap - g.squares/memory
	}
	g.last = now
}

// ObserveEnd records the end of a job. The first gap counts from that job's start. Otherwise equal
// jobs that finish together would pass for a fast and steady flow.
func (g *Gaps) ObserveEnd(started, now cell.Instant) {
	if g.last == 0 {
		g.last = started
	}
	g.Observe(now)
}

// usual returns the length of the gap that a random moment falls into, or 0 if it is unknown.
// Unlike the mean, it counts events that happen together as one.
func (g *Gaps) usual() time.Duration {
	if g.sum == 0 {
		return 0
	}
	return time.Duration(g.squares / g.sum * float64(time.Second))
}

// Within returns the number of events that one can count on within a time from now. For random
// events, that is a quarter of their mean number.
func (g *Gaps) Within(now cell.Instant, d time.Duration) float64 {
	usual := g.usual()
	if usual == 0 {
		return 0
	}
	return float64(d) / float64(2*max(usual, now.Sub(g.last)))
}
