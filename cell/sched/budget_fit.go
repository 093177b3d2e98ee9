package sched

import "github.com/fairlead/fairlead/cell"

func (bm *budgetMeters) unitsOf(c *claim, b *localBudget) int64 {
	needs := bm.needs(c.job(), bm.now)
	return needs.of(b)
}

// gathered returns the units that a budget keeps free for a job other than c's.
func (bm *budgetMeters) gathered(b *localBudget, c *claim) int64 {
	if b.gatherer == nil || b.gatherer == c || b.gathererLoan.active(bm.now) {
		return 0
	}
	return b.kept(bm.unitsOf(b.gatherer, b))
}

// capacityAt returns when a budget can supply the given units to c, which may be nil.
func (bm *budgetMeters) capacityAt(b *localBudget, c *claim, units int64) cell.Instant {
	at := b.meter.Room(units + bm.gathered(b, c))
	if c != nil && c.overtaken {
		return at
	}
	return max(at, b.due())
}

// obstacle returns the first budget that requires a job to go through its waitlist, or nil.
func (bm *budgetMeters) obstacle(needs *needs, j *job) *need {
	for i, n := range needs.all() {
		b := n.budget
		if n.wide || b.tight(bm.now) || bm.capacityAt(b, nil, n.units+b.firstUnits) > bm.now ||
			bm.intrudes(b, j, n.units) {
			return &needs.list[i]
		}
	}
	return nil
}
