package remedy

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/sim/replay"
)

// Diagnosis names the affected lanes and the cause.
type Diagnosis struct {
	cause.Diagnosis

	Affected []*replay.Lane // the most late jobs first
	// Own holds the lanes that caused their own lateness. A mitigation need not help them.
	Own map[cell.Lane]bool
}

// Witness holds what the cell's leaders found at the time. The recording shows only which jobs were
// late, and never why.
type Witness struct {
	// Diagnosis and Affected describe an incident that the present leader remembers, if any.
	cause.Diagnosis

	Affected map[cell.Lane]bool // false for a lane that caused its own lateness
	Now      bool               // they are affected now, even if the recording does not show it
	All      bool               // no other lane was affected
	// Recorded holds the causes that the SLO reports give for the hours of the period.
	Recorded map[cell.Lane]cause.Diagnosis
}

// Diagnose finds a period's affected lanes and the cause.
func Diagnose(o *replay.Observed, w Witness) Diagnosis {
	d := Diagnosis{Own: map[cell.Lane]bool{}}
	var tally cause.Tally
	for _, l := range o.Lanes {
		affected, seen := w.Affected[l.ID]
		if !seen && !broken(l) {
			continue
		}

		if !seen {
			// A lane without a recorded cause counts only if no leader remembers the incident.
			diagnosis := w.Recorded[l.ID]
			affected = !diagnosis.Cause.Own() && !w.All &&
				(diagnosis.Cause != cause.Unknown || w.Cause == cause.Unknown)
			if affected && diagnosis.Cause != cause.Unknown {
				tally.Add(diagnosis, l.Late)
			}
		}

		d.Own[l.ID] = !affected
		if affected && (l.Late > 0 || w.Now) {
			d.Affected = append(d.Affected, l)
		}
	}

	d.Diagnosis = cmp.Or(w.Diagnosis, tally.Diagnosis())
	d.Affected = slices.DeleteFunc(d.Affected, func(l *replay.Lane) bool {
		return l.ID.Tenant == d.Neighbour
	})
	slices.SortStableFunc(d.Affected, func(a, b *replay.Lane) int { return cmp.Compare(b.Late, a.Late) })
	return d
}

// broken evaluates an SLO over only the steps with late jobs, so that a long quiet time does not
// offset them.
func broken(l *replay.Lane) bool {
	if l.Overdue == nil {
		return false
	}
	onTime := int64(0)
	for i, overdue := range l.Overdue {
		if overdue > 0 {
			onTime += int64(l.OnTime[i])
		}
	}
	return !l.Objective.Kept(onTime, l.Late)
}

// While returns the average of a series while jobs of a lane were overdue.
func While(l *replay.Lane, s *replay.Series) float64 {
	if l.Overdue == nil {
		return 0
	}
	var sum, weight float64
	for i, overdue := range l.Overdue {
		sum, weight = sum+float64(overdue*s[i]), weight+float64(overdue)
	}
	return sum / cmp.Or(weight, 1)
}
