package summary

import (
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Cells sample at different times. When workers go from one cell to another, as they do after a
// migration, both cells therefore count them for a moment.

// handoverTime is the longest that two cells count the same slot.
const handoverTime = 2 * time.Second

// cellSlots holds one cell's slots by the start of the step, in seconds.
type cellSlots map[int64]float64

// trimHandovers lowers each step that exceeds the fleet before and after it, by no more than the
// slots that changed cells explain.
func trimHandovers(sums map[int64]*pb.SlotPoint, cells []cellSlots, step time.Duration) {
	seconds := int64(step.Seconds())
	reach := 2 * seconds // a slot's handover may touch two steps

	totals := map[int64]float64{}
	for start, point := range sums { // order-free: it is a copy
		totals[start] = point.Slots
	}

	// Slots change cells one after another, so the step at the end of the reach may count some
	// twice too. The step beyond it then has the fleet's size.
	fleetAt := func(start, outward int64) float64 {
		if beyond, ok := totals[start+outward]; ok {
			return min(totals[start], beyond)
		}
		return totals[start]
	}

	for start, point := range sums { // order-free: each step is trimmed by the cells' own figures
		var lost, gained float64
		for _, slots := range cells {
			earlier, later := slots[start-reach], slots[start+reach]
			lost += max(0, earlier-later)
			gained += max(0, later-earlier)
		}

		countedTwice := min(lost, gained) * handoverTime.Seconds() / step.Seconds()
		if countedTwice > 0 {
			before, after := fleetAt(start-reach, -seconds), fleetAt(start+reach, seconds)
			trimStep(point, max(before, after), countedTwice)
		}
	}
}

// trimStep lowers a step's figures toward the size of the fleet, by at most the given slots.
func trimStep(point *pb.SlotPoint, fleet, most float64) {
	trimmed := func(slots float64) float64 { return min(slots, max(fleet, slots-most)) }

	point.Slots = trimmed(point.Slots)
	if used := trimmed(point.Used); used < point.Used {
		for tenant := range point.Tenants { // order-free: each is scaled
			point.Tenants[tenant] *= used / point.Used
		}
		point.Used = used
	}
	point.Held = min(point.Held, max(0, point.Slots-point.Used))
}
