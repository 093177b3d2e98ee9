package incidentview

import pb "github.com/fairlead/fairlead/proto/fairlead/v1"

// briefLinesMax is the height of a small terminal.
const briefLinesMax = 25

// Brief is like [Style.Health], but leaves out as much as is needed to fit a small terminal.
func (s Style) Brief(o *pb.GetOverviewResponse) string {
	shown := whole(o)
	for {
		if p := s.health(o, shown); len(p.lines) <= briefLinesMax || !shown.shrink() {
			return p.String()
		}
	}
}

// extent says how many of each part a status shows. Only the first detailed conditions have their
// details and commands.
type extent struct{ conditions, detailed, notes, late int }

func whole(o *pb.GetOverviewResponse) extent {
	n := len(o.GetConditions())
	return extent{conditions: n, detailed: n, notes: len(o.GetVerdict().GetNotes()), late: lateRowsMax}
}

// shrink leaves out the least important part, or returns false if none is left. The first condition
// always stays whole, because the operator acts on it.
func (e *extent) shrink() bool {
	switch {
	case e.late > 2:
		e.late--
	case e.detailed > 1:
		e.detailed--
	case e.late > 0:
		e.late--
	case e.notes > 0:
		e.notes--
	case e.conditions > 1:
		e.conditions--
	default:
		return false
	}
	return true
}
