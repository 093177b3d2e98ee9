package stall

import (
	"math"

	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// loadMin is the load below which the other operations count as gone. One job of a millisecond
// stays above it for about five minutes.
const loadMin = 1e-6

// Bulkhead limits the stalled operations on one set of workers. The zero value is ready to use.
type Bulkhead struct {
	// A job that hangs would keep any slot that it gained in a passing dip of the load.
	left headroom.Floor
}

// SlotsMax returns how many of the slots the stalled operations may hold together. worst is the most
// serious of their states, and load is the mean load of the healthy operations.
func (b *Bulkhead) SlotsMax(s headroom.Settings, worst State, slots int64, load float64) int64 {
	if worst != Hangs {
		*b = Bulkhead{}
	}
	if worst == Healthy || load < loadMin || s.IdleMax(slots) == 0 {
		return math.MaxInt64
	}

	left := min(b.left.Follow(load), s.FloorMax(slots, load))
	if worst == Floods {
		return max(slots-left, floodSlotsMin(slots))
	}
	return max(slots-left, 1)
}
