package placement

// withoutDemandMin returns a draft in which tenants have only the demand that was measured or set
// aside for them. [Config.DemandMin] spreads idle tenants, but they need no workers: it would add
// up to three slots for 30,000 of them. The draft's failure reserve is not recomputed.
func (s *Snapshot) withoutDemandMin() *Snapshot {
	if s.cfg.DemandMin == (Load{}) {
		return s
	}

	draft := s.clone()
	for i := range draft.cells {
		draft.cells[i].load, draft.cells[i].settled = Day{}, Day{}
	}

	for i := range draft.tenants {
		t := &draft.tenants[i]
		if _, added := s.added[t.ID]; !added { // the snapshot has no profile of an added tenant
			demand := s.profile(t.ID).Day(t.occupied())
			t.day = draft.days.of(&demand)
			t.findPeaks()
		}

		for _, c := range [...]int{t.home, t.movingTo} {
			if c != none {
				draft.cells[c].load.add(t.day)
			}
		}
		if c := t.settledCell(); c != none {
			draft.cells[c].settled.add(t.day)
		}
	}
	return draft
}

// occupied returns the reserved compute and the stored bytes, which take up capacity even while the
// tenant is idle.
func (t *tenantFacts) occupied() Load {
	return Load{Compute: t.committed(), Bytes: t.Bytes}.bounded()
}
