package sched

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell/budget"
)

// A queue waits at only one budget, but its cell needs a share of each to start the job. A report on
// a budget therefore tells the control plane what else the waiting jobs need.

const (
	// claimsSeen limits the queues that one report examines.
	claimsSeen = 32
	// jointNeedsMax limits the sets of budgets in one report.
	jointNeedsMax = 8
)

// noteNeeds adds the needs of a job that waits for b to the next report.
func (b *localBudget) noteNeeds(needs *needs) {
	use := &b.peak
	if needs.n <= 1 {
		units := max(1, needs.of(b))
		use.AloneUnits = min(units, cmp.Or(use.AloneUnits, units))
		return
	}

	at := slices.IndexFunc(use.Joint, needs.sameBudgets)
	if at < 0 {
		if len(use.Joint) == jointNeedsMax {
			return
		}
		at, use.Joint = len(use.Joint), append(use.Joint, budget.Needs{})
	}
	for _, n := range needs.all() {
		id := string(n.budget.ID)
		use.Joint[at][id] = max(use.Joint[at][id], n.units)
	}
}

func (nd *needs) sameBudgets(other budget.Needs) bool {
	return len(other) == nd.n &&
		!slices.ContainsFunc(nd.all(), func(n need) bool { return other[string(n.budget.ID)] == 0 })
}

// noteClaim calls noteNeeds if c waits in a waitlist or gathers. c may be nil.
func (bm *budgetMeters) noteClaim(b *localBudget, c *claim) {
	if c != nil && (c.state == inWaitlist || c.state == gathering) {
		b.noteNeeds(new(bm.needs(c.job(), bm.now)))
	}
}

// noteClaims calls noteClaim for the jobs that still wait for b, which may have begun to wait
// before the last report.
func (bm *budgetMeters) noteClaims(b *localBudget) {
	bm.noteClaim(b, b.gatherer)
	bm.noteClaim(b, b.first)
	for _, claims := range b.claims {
		for _, c := range claims[:min(len(claims), claimsSeen)] {
			bm.noteClaim(b, c)
		}
	}
}
