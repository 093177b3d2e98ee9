package measure

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Standing is a lane's SLO status.
type Standing struct {
	Lane      cell.Lane
	Objective tenancy.Objective
	Plan      tenancy.PlanID // set only by a Search and in a Snapshot
	// Now is the last five minutes, or one period's length if that is less. Period is the present
	// period so far.
	Now, Period                Attainment
	PeriodsKept, PeriodsMissed int64
	// Longest is the longest wait in the time of Now, ended or not.
	Longest time.Duration

	// As of the last round.
	Ready, Overdue  int64
	Oldest          time.Duration
	Noisy           bool
	Slots, Entitled float64
}

// Attainment is an SLO's result over a time range.
type Attainment struct {
	From, To     cell.Instant
	OnTime, Late int64 // Late includes the jobs that are overdue at its end
	// Diagnosis and Condition are those of most late jobs, if there are any.
	cause.Diagnosis
	Condition Condition
	Broken    bool
}

// Views counts SLO results by job and by tenant.
type Views struct{ JobsOnTime, JobsLate, TenantsKept, TenantsBroken int64 }

func (v *Views) add(a *Attainment) {
	v.JobsOnTime += a.OnTime
	v.JobsLate += a.Late
	switch {
	case a.Broken:
		v.TenantsBroken++
	case a.OnTime > 0:
		v.TenantsKept++
	}
}

func (c *Cell) standing(l *lane, id cell.Lane) Standing {
	s := Standing{Lane: id, PeriodsKept: int64(l.kept)}
	slice, start := c.sliceLength(), cell.Instant(l.period)*cell.Instant(c.cfg.Period)
	s.Now = Attainment{From: max(c.summary.Since, (c.now/slice-recentSlices+1)*slice), To: c.now}
	if l.activity != nil {
		c.slide(l)
		c.describeActivity(l, &s)
	} else {
		s.Objective = c.source.Objective(id)
	}
	s.Period = Attainment{
		From: max(c.summary.Since, start), To: start.Add(c.cfg.Period),
		OnTime: l.onTime, Late: l.late + s.Overdue,
	}
	s.Now.Broken = !s.Objective.Kept(s.Now.OnTime, s.Now.Late)
	s.Period.Broken = !s.Objective.Kept(s.Period.OnTime, s.Period.Late)
	if x := l.lateness; x != nil {
		s.PeriodsMissed = int64(x.periodsMissed)
		if most := slices.Max(x.conditions[:]); most > 0 {
			s.Period.Diagnosis = x.period.Diagnosis()
			s.Period.Condition = Condition(slices.Index(x.conditions[:], most))
		} else { // no round has judged this period yet
			s.Period.Diagnosis, s.Period.Condition = s.Now.Diagnosis, s.Now.Condition
		}
	}
	return s
}

func (c *Cell) describeActivity(l *lane, s *Standing) {
	a := l.activity
	s.Objective, s.Ready, s.Overdue, s.Oldest = a.objective, a.ready, a.overdue, a.oldest
	s.Noisy, s.Slots, s.Entitled = a.noisy, float64(a.slots), float64(a.entitled)
	s.Now.Late, s.Longest = a.overdue, a.oldest
	var worst slice
	for _, x := range a.recent {
		s.Now.OnTime += int64(x.onTime)
		s.Now.Late += int64(x.late)
		s.Longest = max(s.Longest, time.Duration(float64(x.longest)*float64(time.Second)))
		if x.late > worst.late {
			worst = x
		}
	}
	if s.Now.Late == 0 {
		return
	}
	latest := l.troubled().latest
	s.Now.Cause, s.Now.Condition = worst.cause, worst.condition
	if a.overdue > 0 { // the lateness continues, so report the current cause
		s.Now.Cause, s.Now.Condition = latest.Cause, c.conditionOf(a)
	}
	if s.Now.Cause == cause.Neighbour {
		s.Now.Neighbour = latest.Neighbour
	}
}

// Rank is the sort key that orders lanes from worst to best.
type Rank struct {
	// Badness is compared in order: broken now, late jobs now, late jobs in the period, and the
	// longest wait in percent of the objective.
	Badness [4]int64
	Lane    cell.Lane
}

// Rank returns the lane's sort key.
func (s *Standing) Rank() Rank {
	nearness := int64(s.Longest / max(1, s.Objective.Within/100))
	r := Rank{Badness: [...]int64{0, s.Now.Late, s.Period.Late, nearness}, Lane: s.Lane}
	if s.Now.Broken {
		r.Badness[0] = 1
	}
	return r
}

// Compare orders ranks, the worst first.
func (r Rank) Compare(o Rank) int {
	return cmp.Or(slices.Compare(o.Badness[:], r.Badness[:]),
		cmp.Compare(r.Lane.Tenant, o.Lane.Tenant), cmp.Compare(r.Lane.Class, o.Lane.Class))
}

// Search looks for one page of the worst lanes.
type Search struct {
	Class  cell.Class // 0 for both
	Broken bool       // only lanes whose SLO is breached now
	After  *Rank      // the last of the page before
	Size   int

	Found []*Standing // the worst first
	Total int64       // that match, on all pages
	More  bool        // there is another page

	next int
}

// Step looks at a few more tenants, and reports whether there are more.
func (x *Search) Step(c *Cell) bool {
	for end := min(len(c.tenants), x.next+pieceTenants); x.next < end; x.next++ {
		t := c.tenants[x.next]
		for i, class := range cell.Classes() {
			if l := &t.lanes[i]; l.hadJobs() && (x.Class == 0 || x.Class == class) {
				s := c.standing(l, cell.Lane{Tenant: t.id, Class: class})
				s.Plan = c.source.Plan(t.id)
				x.consider(s)
			}
		}
	}
	return x.next < len(c.tenants)
}

func (l *lane) hadJobs() bool {
	return l.onTime > 0 || l.kept > 0 || l.lateness != nil || l.activity != nil && l.activity.ready > 0
}

func (x *Search) consider(s Standing) {
	if x.Broken && !s.Now.Broken {
		return
	}
	x.Total++
	rank := s.Rank()
	if x.After != nil && rank.Compare(*x.After) <= 0 {
		return
	}
	if last := x.Size - 1; len(x.Found) > last {
		x.More = true
		if rank.Compare(x.Found[last].Rank()) > 0 {
			return
		}
		x.Found = x.Found[:last]
	}
	i, _ := slices.BinarySearchFunc(x.Found, rank, func(s *Standing, r Rank) int {
		return s.Rank().Compare(r)
	})
	x.Found = slices.Insert(x.Found, i, new(s))
}
