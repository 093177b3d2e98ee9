package main

import (
	"cmp"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/output"
)

// costUnit is what a cell's costs are shown in.
type costUnit struct{ name string }

// unitOf returns the unit that an answer names. An earlier release names none: its costs are slot time.
func unitOf(name string) costUnit {
	if name == "" {
		name = cell.UnitSlotSeconds
	}
	return costUnit{output.Safe(name)}
}

// text shows micro-units of cost: slot time as a duration, anything else as a number.
func (u costUnit) text(micro int64) string {
	if u.name == cell.UnitSlotSeconds {
		return output.Duration(time.Duration(micro) * time.Microsecond)
	}
	return cell.FormatUnits(micro)
}

// slots reports whether the unit is slot time: then a rate is a number of slots.
func (u costUnit) slots() bool { return u.name == cell.UnitSlotSeconds }

// rate shows what something is promised or may have a second; 0 is none.
func (u costUnit) rate(f float64) string {
	switch {
	case !u.slots() || f == 0:
		return rateText(f)
	case f == 1:
		return "1 slot"
	default:
		return numberText(f) + " slots"
	}
}

// reservation shows what the classes protect.
func (u costUnit) reservation(interactive, batch float64) string {
	var parts []string
	if interactive != 0 {
		parts = append(parts, "interactive "+u.rate(interactive))
	}
	if batch != 0 {
		parts = append(parts, "batch "+u.rate(batch))
	}
	return cmp.Or(strings.Join(parts, ", "), "none")
}

// reservationText shows a reservation where the cell's unit is not known.
func reservationText(interactive, batch float64) string {
	return costUnit{}.reservation(interactive, batch)
}

// aheadText shows how far something is ahead of what it was promised.
func aheadText(d *durationpb.Duration) string {
	if d.AsDuration() < 0 {
		return output.Duration(-d.AsDuration()) + " behind"
	}
	return output.ProtoDuration(d)
}
