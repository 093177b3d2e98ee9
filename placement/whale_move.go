package placement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// Being a whale (whale.go) does not yet move a tenant. It needs a dedicated cell, which is either
// one that an operator has labeled for it, or a spare: an empty cell that any whale may claim.
//
// Suppose that there is one spare. acme has overloaded its cell for six hours, and globex has
// started a quarter of its cell's jobs for days. acme gets the spare, because its neighbors are at
// risk. globex stays, with "there is no spare cell" in [Whale.Held], and advice.go suggests the
// command that creates one.

// Spares returns the spare cells that a whale could claim now, in the order of their names.
func (s *Snapshot) Spares() (ids []cell.ID) {
	for i := range s.cells {
		if s.cells[i].isFreeSpare() {
			ids = append(ids, s.cells[i].ID)
		}
	}
	return ids
}

// moveWhales moves whales to dedicated cells, and tenants that no longer need one to the pool.
func (s *Snapshot) moveWhales(plan *Plan, left *budget) {
	var due []*Whale
	for i := range plan.Whales {
		if plan.Whales[i].Verdict != VerdictWatch {
			due = append(due, &plan.Whales[i])
		}
	}

	slices.SortStableFunc(due, s.neediestFirst)
	for _, whale := range due {
		s.moveWhale(plan, left, whale)
	}
}

// neediestFirst orders the whales, because there may be too few spares. The urgent ones go first,
// and then those that burden their cells the most.
func (s *Snapshot) neediestFirst(a, b *Whale) int {
	switch {
	case a.Urgent() && !b.Urgent():
		return -1
	case b.Urgent() && !a.Urgent():
		return 1
	}

	tenantA, tenantB := &s.tenants[s.tenant(a.Tenant)], &s.tenants[s.tenant(b.Tenant)]
	return cmp.Or(
		cmp.Compare(s.burden(tenantB), s.burden(tenantA)),
		cmp.Compare(tenantB.size, tenantA.size),
	)
}

// moveWhale adds a whale's move to the plan, or sets its Held.
func (s *Snapshot) moveWhale(plan *Plan, left *budget, whale *Whale) {
	index := int32(s.tenant(whale.Tenant))
	tenant := &s.tenants[index]

	reason := ReasonReturn
	limits := s.leaving(tenant.home, KindPooled)
	if whale.Verdict == VerdictPropose {
		reason = ReasonWhale
		limits.only = KindDedicated
		limits.spare = !whale.Small

		whale.Held, whale.lacksCell = s.whyNoCandidate(tenant, whale)
		if whale.Held != "" {
			return // it is up to an operator, so the plan does not list it as deferred
		}
	}

	// The target is sought even if the whale must wait, so that a missing cell is reported early.
	others, unplaced := s.without(index)
	if reason == ReasonReturn {
		limits.replicasMin = others.replicasForReturn(unplaced, limits)
	}
	decision, chosen := others.decideMove(unplaced, reason, limits)

	wait := s.whyWhaleWaits(tenant, left)
	if wait == "" && decision.Target != "" {
		decision.Text = whale.Text
		s.relocate(index, tenant.home, chosen.cell, chosen.backup)
		plan.Decisions = append(plan.Decisions, decision)
		left.spend(s.costOf(tenant))
		return
	}

	whale.Held = cmp.Or(wait, fmt.Sprintf("no %s cell can take it", limits.only))
	whale.lacksCell = limits.spare && decision.Target == ""
	plan.hold("%s (%s): %s", tenant.ID, reason, whale.Held)
}

// whyWhaleWaits says why a cool-down or the budget delays a whale's move, or returns "".
func (s *Snapshot) whyWhaleWaits(tenant *tenantState, left *budget) string {
	end := s.coolDownEnd(tenant)

	switch {
	case end != 0 && end == s.deferred[tenant.ID]:
		return "its last migration was undone, so it stays until " + formatInstant(end)
	case end != 0:
		return fmt.Sprintf("it arrived less than %s ago and stays until %s",
			cell.FormatDuration(s.cfg.CoolDown), formatInstant(end))
	case !left.covers(s.costOf(tenant)):
		return s.overspent(left, tenant)
	default:
		return ""
	}
}

// whyNoCandidate explains why no dedicated cell is worth trying for a whale, or returns "".
// lacksCell is set only if a cell is all that is missing, and not for a whale that should stay.
func (s *Snapshot) whyNoCandidate(tenant *tenantState, whale *Whale) (why string, lacksCell bool) {
	switch {
	case tenant.home == none: // only a migration can claim a spare
		return "no cell can take it: label a dedicated cell for it", true
	case s.hasDedicatedCell(tenant):
		return "", false
	case tenant.Rules.Cell != "":
		return "it is pinned to " + string(tenant.Rules.Cell), false
	case whale.Signal == SignalWorkers:
		return "only workers of its own would help, so it needs a cell that is labeled for it",
			false
	case whale.Small:
		return "it is too small for a spare cell", false
	case s.keepsPinnedWorkers(tenant, whale):
		return string(whale.Cell) + " may have pinned workers, which it would lose in a spare",
			false
	case len(s.Spares()) == 0:
		return "there is no spare cell", true
	default:
		return "", false
	}
}

// keepsPinnedWorkers reports whether a tenant is a whale only by its number of jobs, in a cell that
// may have pinned workers. Many jobs are no reason to take a tenant away from those.
func (s *Snapshot) keepsPinnedWorkers(tenant *tenantState, whale *Whale) bool {
	if tenant.home == none || !s.cells[tenant.home].MayBePinned {
		return false
	}

	// Would it have the same verdict if its jobs did not count?
	otherwise := s.recentShare(tenant, withoutJobRate)
	hoursMin := WhaleHours
	if whale.Verdict == VerdictWatch {
		hoursMin = watchHours
	}

	shareByJobs := whale.Signal == SignalShare && otherwise.hours < hoursMin
	largeByJobs := whale.Signal == SignalLimits && otherwise.peak < whaleShare
	return whale.Signal == SignalJobs || shareByJobs || largeByJobs
}

// hasDedicatedCell reports whether an open dedicated cell is the tenant's.
func (s *Snapshot) hasDedicatedCell(tenant *tenantState) bool {
	return slices.ContainsFunc(s.cells, func(c cellState) bool {
		return c.Kind == KindDedicated && c.Phase == PhaseOpen && named(tenant, &c)
	})
}
