package problem

import (
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// SlotsText formats the slots of the workers that serve a cell, and marks a figure that overlaps
// with those of other cells.
func SlotsText(c *pb.CellOverview) string {
	if c.GetWorkersShared() > 0 {
		return display.Number(c.GetSlotsConnected()) + " (shared)"
	}
	return display.Number(c.GetSlotsConnected())
}

// UsedSlots returns the slots in which a cell's jobs run.
func UsedSlots(c *pb.CellOverview) int64 { return c.GetUsedInteractive() + c.GetUsedBatch() }

// SetUsedSlots lowers the slots that a cell uses, and keeps the proportion of its classes.
func SetUsedSlots(c *pb.CellOverview, used int64) {
	c.UsedBatch = c.UsedBatch * used / max(1, UsedSlots(c))
	c.UsedInteractive = used - c.UsedBatch
}
