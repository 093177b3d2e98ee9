package placement

// Place chooses a cell for a tenant. A tenant that is already in the snapshot is evaluated as if it
// were removed, which shows whether it would be placed in the same cell again.
func (s *Snapshot) Place(t Tenant) Decision {
	tenant := s.newTenantState(&t, days{})
	s.prorate(&tenant)
	limits := constraints{except: none, reserve: true, keep: s.keep(), stay: tenant.home}
	tenant.home = none
	tenant.newMember = true

	others := s
	if i := s.tenant(t.ID); i != none {
		others, _ = s.without(int32(i))
		tenant.newMember = s.tenants[i].org != tenant.org
	}

	decision, _ := others.decidePlace(&tenant, limits)
	return decision
}

// PlaceAll places all unplaced tenants, largest first, each accounting for the earlier ones.
func (s *Snapshot) PlaceAll() Plan {
	unplaced := s.bySize(func(t *tenantState) bool { return t.seat() == none })
	limits := constraints{except: none, reserve: true, keep: s.keep(), stay: none}
	if limits.keep < CandidatesMax && len(unplaced) > CandidatesMax {
		limits.keep = candidatesOfMany
	}

	draft := s.clone()
	decisions := make([]Decision, 0, len(unplaced))
	for _, i := range unplaced {
		decision, chosen := draft.decidePlace(&draft.tenants[i], limits)
		if chosen.cell != none {
			draft.relocate(i, chosen.cell, none, chosen.backup)
		}
		decisions = append(decisions, decision)
	}

	return Plan{
		Decisions: decisions, ImbalanceBefore: s.Imbalance(), ImbalanceAfter: draft.Imbalance(),
	}
}

// decide returns the best cell for a tenant that is not counted in any cell, and the decision that
// explains it. The choice's cell is none if no cell can take the tenant.
func (s *Snapshot) decide(t *tenantState, why Reason, limits constraints) (Decision, choice) {
	ranked := s.rankRelaxing(t, limits)

	d := Decision{Tenant: t.ID, Reason: why, Demand: t.top, Bytes: s.bytesToCopy(t)}
	d.JobRate = s.cfg.Hour.PerSecond(t.started.peak())
	if !t.unknown {
		d.Source = t.Home
	}
	d.Candidates, d.Others = s.scoreTable(t, &ranked)

	if len(ranked.best) == 0 {
		d.TooLarge = s.tooLarge(t)
		return d, choice{cell: none, backup: none}
	}

	chosen := ranked.best[0]
	target := &s.cells[chosen.cell]
	d.Target = target.ID
	d.Generation = target.Generation
	d.Groups = Deal(HandSeed(t.ID, target.ID), target.Groups, target.Hand)
	return d, chosen
}

// decideMove is decide for a tenant that leaves its cell. A spare is the last resort, because a
// cell that is already the tenant's own comes first.
func (s *Snapshot) decideMove(t *tenantState, why Reason, limits constraints) (Decision, choice) {
	withoutSpares := limits
	withoutSpares.spare = false
	decision, chosen := s.decide(t, why, withoutSpares)

	if chosen.cell == none && limits.spare {
		return s.decide(t, why, limits)
	}
	return decision, chosen
}

// tooLarge reports whether the tenant would fit in no pooled cell, and no dedicated cell of its
// own, even if they were empty.
func (s *Snapshot) tooLarge(t *tenantState) (tooLarge bool) {
	for i := range s.cells {
		if c := &s.cells[i]; c.Kind == KindPooled || named(t, c) {
			tooLarge = !within(t.top, c.bound)
			if !tooLarge {
				break
			}
		}
	}
	return tooLarge
}
