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
	reach := 2 * int64(step.Seconds()) // a handover may touch two steps

	for start, point := range sums { // order-free: each step is trimmed by the cells' own figures
		var before, after, lost, gained float64
		for _, slots := range cells {
			earlier, later := slots[start-reach], slots[start+reach]
			before += earlier
			after += later
			lost += max(0, earlier-later)
			gained += max(0, later-earlier)
		}

		countedTwice := min(lost, gained) * handoverTime.Seconds() / step.Seconds()
		if countedTwice > 0 {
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
