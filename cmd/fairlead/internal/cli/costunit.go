package cli

import (
	"cmp"
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// CostUnit is the unit in which a cell's costs are displayed.
type CostUnit struct{ Name string }

// UnitOf returns the unit named in a response. Without a response, it is slot time, the default.
func UnitOf(name string) CostUnit {
	return CostUnit{output.Safe(cmp.Or(name, cell.UnitSlotSeconds))}
}

// Text formats a cost in micro-units: slot time as a duration, and any other unit as a number.
func (u CostUnit) Text(micro int64) string {
	if u.Name == cell.UnitSlotSeconds {
		return output.Duration(time.Duration(micro) * time.Microsecond)
	}
	return cell.FormatUnits(micro)
}

// Slots reports whether the unit is slot time, in which case a rate is a number of slots.
func (u CostUnit) Slots() bool { return u.Name == cell.UnitSlotSeconds }

// Rate formats a reservation or a limit in units per second. 0 means none.
func (u CostUnit) Rate(f float64) string {
	switch {
	case !u.Slots() || f == 0:
		return RateText(f)
	case f == 1:
		return "1 slot"
	default:
		return NumberText(f) + " slots"
	}
}

// Reservation formats the reservations of both classes.
func (u CostUnit) Reservation(interactive, batch float64) string {
	var parts []string
	if interactive != 0 {
		parts = append(parts, "interactive "+u.Rate(interactive))
	}
	if batch != 0 {
		parts = append(parts, "batch "+u.Rate(batch))
	}
	return cmp.Or(strings.Join(parts, ", "), "none")
}

// cellStatuses returns a function that looks up the status of a cell, once per cell. The empty name
// means the only cell. If the lookup fails, the function returns nil.
func (s *Session) cellStatuses(ctx context.Context) func(string) *pb.GetStatusResponse {
	known := map[string]*pb.GetStatusResponse{}
	return func(name string) *pb.GetStatusResponse {
		if _, ok := known[name]; !ok {
			ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
			defer cancel()
			known[name], _ = s.Status.GetStatus(ForCell(ctx, name),
				&pb.GetStatusRequest{LanesMax: 1})
		}
		return known[name]
	}
}

// fairShare is a tenant or an organization.
type fairShare interface {
	GetReservationInteractive() float64
	GetReservationBatch() float64
	GetLimit() float64
}

// ShareUnit returns the unit in which to show a reservation and a limit. It asks the cell only if
// there is an amount to show.
func (a *App) ShareUnit(cellName string, of fairShare) CostUnit {
	if a.CellStatus == nil || of.GetReservationInteractive()+of.GetReservationBatch()+of.GetLimit() == 0 {
		return UnitOf("")
	}
	return UnitOf(a.CellStatus(cellName).GetCostUnit())
}

// AheadText formats how far usage is ahead of, or behind, its guaranteed share.
func AheadText(d *durationpb.Duration) string {
	if d.AsDuration() < 0 {
		return output.Duration(-d.AsDuration()) + " behind"
	}
	return output.ProtoDuration(d)
}
