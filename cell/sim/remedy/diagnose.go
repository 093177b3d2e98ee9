package remedy

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/sim/replay"
)

// The thresholds of a diagnosis, in parts of the slots that can run a lane's jobs.
const (
	lostMax  = 0.15 // more is a fault
	fullMin  = 0.7  // used; a quarter may be kept for short jobs
	largeMin = 0.25 // held by a neighbour that is named
)

// Diagnosis names the affected lanes and the cause.
type Diagnosis struct {
	cause.Diagnosis

	Affected []*replay.Lane // the most late jobs first
	// Own holds the lanes that caused their own lateness. They do not count when mitigations are
	// compared.
	Own map[cell.Lane]bool
}

// Witness is the leader's view of an incident, which has more detail than the recording. It may be
// empty.
type Witness struct {
	cause.Diagnosis

	Affected map[cell.Lane]bool // false for a lane that caused its own lateness
	Now      bool               // they are affected now, even if the recording does not show it
	All      bool               // no other lane was affected
}

// Diagnose finds a period's affected lanes and the cause.
func Diagnose(o *replay.Observed, w Witness) Diagnosis {
	d, crowds := Diagnosis{Own: map[cell.Lane]bool{}}, map[uint64]*crowd{}
	var tally cause.Tally
	for _, l := range o.Lanes {
		affected, seen := w.Affected[l.ID]
		if !seen && !broken(l) {
			continue
		}
		if !seen {
			if crowds[l.Workers] == nil {
				crowds[l.Workers] = newCrowd(o.Around(l))
			}
			v := crowds[l.Workers].judge(l)
			affected = !v.Cause.Own() && !w.All
			if affected {
				tally.Add(v, l.Late)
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

// crowd aggregates the lanes that compete for the same workers.
type crowd struct {
	*replay.Observed

	used, empty replay.Series
	largest     [replay.Steps]*replay.Lane
	asked       []float64 // sorted
}

func newCrowd(o *replay.Observed) *crowd {
	c := &crowd{Observed: o}
	for _, l := range o.Lanes {
		for i, held := range l.Held {
			c.used[i] += held
			if c.largest[i] == nil || held > c.largest[i].Held[i] {
				c.largest[i] = l
			}
		}
		if l.Asked > 0 {
			c.asked = append(c.asked, l.Asked)
		}
	}
	for i, slots := range o.Slots {
		c.empty[i] = max(0, 1-slots)
	}
	slices.Sort(c.asked)
	return c
}

// holder returns the lane that held the most slots while jobs of l were overdue. The worst moment
// alone would mislead: by then the affected lanes often have the slots back and are draining their
// backlog.
func (c *crowd) holder(l *replay.Lane) *replay.Lane {
	return slices.MaxFunc(slices.Compact(slices.Clone(c.largest[:])), func(a, b *replay.Lane) int {
		return cmp.Compare(While(l, &a.Held), While(l, &b.Held))
	})
}

// judge finds the cause of a lane's lateness. The recording has no wait breakdowns, so it looks at
// which lanes held the slots.
func (c *crowd) judge(l *replay.Lane) cause.Diagnosis {
	top := c.holder(l)
	slots, own, most := While(l, &c.Slots), While(l, &l.Held), While(l, &top.Held)
	floods := len(c.asked) < 2 || l.Asked > 2*c.asked[(len(c.asked)-2)/2]
	switch {
	case While(l, &c.empty) > 0.5:
		return cause.Diagnosis{Cause: cause.NoWorker}
	case While(l, &c.Lost) > lostMax*slots:
		return cause.Diagnosis{Cause: cause.Fault}
	case While(l, &c.used) < fullMin*slots:
		return cause.Diagnosis{Cause: cause.OwnLimit}
	case top.ID.Tenant != l.ID.Tenant && most > largeMin*slots &&
		(most > 2*own || top.Asked > 2*l.Asked):
		return cause.Diagnosis{Cause: cause.Neighbour, Neighbour: top.ID.Tenant}
	case floods:
		return cause.Diagnosis{Cause: cause.OwnVolume}
	default:
		return cause.Diagnosis{Cause: cause.TooFewWorkers}
	}
}
