package sched

import (
	"math"

	"github.com/fairlead/fairlead/cell"
)

// fleetShare holds the arguments of [Scheduler.JoinFleet].
type fleetShare struct {
	slots     int64
	arriving  float64
	announced cell.Instant // when arriving was last set
}

// arrivalDecay is the time in which an announced load decays, as a multiple of the target wait.
const arrivalDecay = 60

// arrivalWindows is the number of those times after which an announced load is forgotten.
const arrivalWindows = 5

func (hs *headroomState) arrivalWindow() float64 { return arrivalDecay * float64(hs.startWithin()) }

// arrivingLoad returns the announced load. It decays after the switch, when the jobs are measured.
func (hs *headroomState) arrivingLoad() float64 {
	f := &hs.fleet
	return f.arriving * math.Exp(-float64(hs.now.Sub(f.announced))/hs.arrivalWindow())
}

// inFleet scales a part of the cell's slots to the same part of the fleet.
func (hs *headroomState) inFleet(slots int64) int64 {
	if hs.shared.sets&hs.offers.live != 0 {
		return slots // the cell sees the fleet already
	}
	return max(slots, slots*hs.fleet.slots/max(1, hs.bulkheads.slots))
}
