package measure

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/tally"
	"github.com/fairlead/fairlead/cell/tenancy"
)

const (
	// PlansMax limits the plans that have their own statistics. Further ones count as Other.
	PlansMax = 32
	// RejectionWindow is the period that Rejections covers.
	RejectionWindow = 10 * time.Minute
)

// PlanSummary holds the counters of a plan's tenants, in both classes.
type PlanSummary struct {
	Name                      string
	Submitted, Rejected, Late int64
	Succeeded, Failed         int64 // Failed includes lost attempts
	Cost                      cell.Cost
	Wait                      Histogram
}

// plan holds the statistics of a plan's tenants.
type plan struct {
	PlanSummary

	history history // without operations
}

// plan returns the statistics that a plan's tenants count toward.
func (c *Cell) plan(id tenancy.PlanID) *plan {
	name := string(cmp.Or(id, tenancy.NoPlan))
	named := func(p *plan) bool { return p.Name == name }
	if len(c.plans) >= PlansMax && !slices.ContainsFunc(c.plans, named) {
		name = Other
	}
	if i := slices.IndexFunc(c.plans, named); i >= 0 {
		return c.plans[i]
	}
	p := &plan{Name: strings.Clone(name), history: history{at: c.all.at}}
	c.plans = append(c.plans, p)
	return p
}

// sums returns the plan's open sums. They are packed on first use in a new step, so an idle plan
// costs nothing.
func (p *plan) sums(now step) *vector {
	if h := &p.history; h.at != now {
		h.close(now, historyBytesMost)
		h.at = now
	}
	return &p.history.open
}

func (p *plan) end(attempt Attempt) {
	p.Cost = cell.Cost(plus(int64(p.Cost), int64(attempt.Cost)))
	switch attempt.Outcome { //nolint:exhaustive // the others are neither
	case Succeeded:
		p.Succeeded++
	case Failed, Lost:
		p.Failed++
	}
}

// PlanSnapshot is the history of a plan's tenants.
type PlanSnapshot struct {
	*Snapshot

	Name string
}

// OfPlans returns the history of every plan whose tenants have had jobs.
func (c *Cell) OfPlans() []PlanSnapshot {
	all := make([]PlanSnapshot, len(c.plans))
	for i, p := range c.plans {
		all[i] = PlanSnapshot{c.snapshot(&p.history), p.Name}
		all[i].ofCell = true
	}
	return all
}

// Rejections describes the rejected submissions of the last RejectionWindow.
type Rejections struct {
	Jobs   int64
	Last   cell.Instant
	Reason string // of the last one
}

// rejections counts rejected submissions. Only tenants that have any get one.
type rejections struct {
	count  tally.Count
	last   cell.Instant
	reason string
}

func (r *rejections) with(now cell.Instant, reason string, jobs int64) *rejections {
	if r == nil {
		r = &rejections{count: tally.Over(RejectionWindow)}
	}
	r.count.Add(now, jobs)
	r.last, r.reason = now, reason
	return r
}

// Rejections returns a tenant's recent rejections, or the whole cell's if id is empty.
func (c *Cell) Rejections(id cell.TenantID) Rejections {
	r := c.rejected
	if id != "" {
		r = nil
		if c.byID[id] != nil {
			r = c.byID[id].rejected
		}
	}
	if r == nil {
		return Rejections{}
	}
	return Rejections{r.count.Sum(c.now), r.last, r.reason}
}

// Standing returns a lane's SLO status, or false if it had no jobs lately.
func (c *Cell) Standing(id cell.Lane) (Standing, bool) {
	if l := c.activeLane(id); l != nil {
		return c.standing(l, id), true
	}
	return Standing{}, false
}

// Breached returns the number of lanes whose SLO is breached for a category, as of the last round.
func (c *Cell) Breached(why cause.Reason) (lanes int64) {
	for i := range c.summary.Classes {
		lanes += c.summary.Classes[i].TenantsBroken[why].Value
	}
	return lanes
}
