package incidentview

import (
	"cmp"
	"slices"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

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

// extent says how many of each part a status shows. Only as many conditions as detailed have their
// details and commands.
type extent struct{ conditions, detailed, notes, late int }

func whole(o *pb.GetOverviewResponse) extent {
	n := len(o.GetConditions())
	return extent{conditions: n, detailed: n, notes: len(o.GetVerdict().GetNotes()), late: lateRowsMax}
}

// detailedAmong returns the conditions that keep their details: the first, because the operator acts on
// it, and then the most severe.
func (e *extent) detailedAmong(shown []*pb.Problem) []*pb.Problem {
	ranked := slices.Clone(shown)
	if len(ranked) > 0 {
		slices.SortStableFunc(ranked[1:], func(a, b *pb.Problem) int {
			return cmp.Compare(b.GetSeverity(), a.GetSeverity())
		})
	}
	return ranked[:min(e.detailed, len(ranked))]
}

// shrink leaves out the least important part, or returns false if none is left.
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
