package placement

import "github.com/fairlead/fairlead/cell"

// Evacuate plans a move for every tenant of a cell, largest first, ignoring the budget and the
// cool-down. It preserves the failure reserve where it can. A tenant that fits nowhere gets a
// decision without a target. The snapshot is unchanged. It returns a *[cell.FieldError] for an
// unknown cell.
func (s *Snapshot) Evacuate(id cell.ID) (Plan, error) {
	source := s.cell(id)
	if source == none {
		return Plan{}, cell.Invalidf("cell",
			"give one of the cells in "+
				"fairlead cell list",
			"%.128q is not known", string(id))
	}
	plan := Plan{ImbalanceBefore: s.Imbalance()}
	var done undoLog
	s.closed = source
	defer func() {
		done.undo()
		s.closed = none
	}()
	for i := range s.tenants { // the cell can no longer be a backup
		if t := &s.tenants[i]; t.backup == source {
			s.setBackup(int32(i), s.backupFor(t, t.seat()))
			done = append(done, func() { s.setBackup(int32(i), source) })
		}
	}
	for _, i := range s.bySize(func(t *tenantState) bool { return t.home == source || t.going == source }) {
		switch t := &s.tenants[i]; {
		case t.going == source:
			plan.hold("%s is being migrated here: abort that migration or wait for it", t.ID)
			continue
		case t.going != none:
			plan.hold("%s is already being migrated to %s", t.ID, s.cells[t.going].ID)
			continue
		}
		a := s.leaving(source, 0)
		a.spare = s.cells[source].ClaimedBy == s.tenants[i].ID
		d, undo := s.move(i, ReasonEvacuate, a)
		if d.Target == "" && s.cfg.FailureReserve {
			a.reserve = false
			if waived, again := s.move(i, ReasonEvacuate, a); waived.Target != "" {
				d, undo = waived, again
				d.Text = "without the failure reserve, for which no capacity is left"
			}
		}
		done = append(done, undo)
		plan.Decisions = append(plan.Decisions, d)
	}
	plan.ImbalanceAfter = s.Imbalance()
	return plan, nil
}
